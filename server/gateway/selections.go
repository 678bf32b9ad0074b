package gateway

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/server/gateway/internal/budget"
)

// smallSelection is the size up to which a request does not wait.
const smallSelection = 64 << 10

// reserveSelections waits until there is memory for the keys that a request will select. A write
// cannot wait once it is proposed. The caller must release the result.
//
// A request holds its selection while it waits for the memory of its response, so the two cannot
// share a budget.
func (s *Server) reserveSelections(
	ctx context.Context, r mvcc.Message,
) (*budget.Reservation, error) {
	size, err := s.selectionSize(ctx, r)
	if err != nil {
		return nil, err
	}
	call, ok := ctx.Value(reservationKey{}).(*budget.Reservation)
	if size <= smallSelection {
		call.AddWeight(size)
		return nil, nil
	}
	if !ok { // for a lock or an election
		call = s.newReservation(ctx)
	}
	selected := call.Another(budget.Selections)
	return selected, selected.Take(ctx, size)
}

// selectionSize returns about how many bytes the keys need that the ranges of a request select.
func (s *Server) selectionSize(ctx context.Context, request mvcc.Message) (n int64, err error) {
	switch r := request.(type) {
	case *pb.RangeRequest:
		// A stalled node refuses the request later.
		if len(r.GetRangeEnd()) == 0 || r.CountOnly || s.Node.Stalled() {
			return 0, nil
		}
		count := &pb.RangeRequest{Key: r.Key, RangeEnd: r.RangeEnd, CountOnly: true}
		err = s.readIfAny(ctx, func(state *mvcc.Store) {
			all, _ := state.Range(count)
			n = all.GetCount()
		})
		if r.Limit > 0 && mvcc.CanStream(r) {
			n = min(n, r.Limit)
		}
		n *= mvcc.SelectedKeyBytes(r)
	case *pb.TxnRequest:
		for _, branch := range [...][]*pb.RequestOp{r.GetSuccess(), r.GetFailure()} {
			sum := int64(0)
			for _, op := range branch {
				var part mvcc.Message = op.GetRequestRange()
				if txn := op.GetRequestTxn(); txn != nil {
					part = txn
				}
				size, err := s.selectionSize(ctx, part)
				if err != nil {
					return 0, err
				}
				sum += size
			}
			n = max(n, sum)
		}
	}
	return n, err
}
