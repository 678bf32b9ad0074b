package gateway

import (
	"cmp"
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"zebu/mvcc"
)

const (
	// selectionShare is the part of [Options.MaxUnread] that selected keys may use in addition.
	selectionShare = 2
	// selectedKeyBytes is the memory for a selected key whose value has not been read yet.
	selectedKeyBytes = 16
	// smallSelection is the size up to which a request does not wait.
	smallSelection = 64 << 10
)

// reserveSelections waits until there is memory for the keys that a request will select. A write
// cannot wait once it is proposed. Unless there is an error, the caller must call release.
func (s *Server) reserveSelections(
	ctx context.Context, r mvcc.Message,
) (release func(), err error) {
	size := min(s.countSelected(r)*selectedKeyBytes, s.MaxUnread/selectionShare)
	if size <= smallSelection {
		return func() {}, nil
	}
	bounded, cancel := context.WithTimeout(ctx, s.RequestTimeout)
	defer cancel()
	if s.selections.Acquire(bounded, size) != nil {
		return nil, cmp.Or(ctx.Err(), rpctypes.ErrGRPCRequestTooManyRequests)
	}
	return func() { s.selections.Release(size) }, nil
}

// countSelected returns about how many keys the ranges of a request select.
func (s *Server) countSelected(request mvcc.Message) (n int64) {
	switch r := request.(type) {
	case *pb.RangeRequest:
		if len(r.GetRangeEnd()) == 0 || r.CountOnly {
			return 0
		}
		count := &pb.RangeRequest{Key: r.Key, RangeEnd: r.RangeEnd, CountOnly: true}
		s.Node.Read(func(state *mvcc.Store) {
			all, _ := state.Range(count)
			n = all.GetCount()
		})
		if r.Limit > 0 && mvcc.InParts(r) {
			n = min(n, r.Limit)
		}
	case *pb.TxnRequest:
		for _, branch := range [...][]*pb.RequestOp{r.GetSuccess(), r.GetFailure()} {
			sum := int64(0)
			for _, op := range branch {
				sum += s.countSelected(op.GetRequestRange()) + s.countSelected(op.GetRequestTxn())
			}
			n = max(n, sum)
		}
	}
	return n
}
