package gateway_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"zebu/gateway"
	"zebu/gateway/gatewaytest"
	"zebu/internal/dev/must"
	"zebu/mvcc"
)

// deferringNode applies writes to a store of its own, and leaves their values to the gateway.
type deferringNode struct {
	*gatewaytest.Node
	store *mvcc.Store
}

func (n *deferringNode) StartPropose(_ context.Context, r mvcc.Record) (mvcc.Result, *mvcc.Values, error) {
	record, err := r.Encode()
	if err != nil {
		return mvcc.Result{}, nil, err
	}
	return n.store.StartApply(n.store.Applied()+1, record)
}

func TestResponseOfAWriteHasTheLimitOfOthers(t *testing.T) {
	const limit, keys = 1 << 20, 12
	for name, c := range map[string]struct {
		deleted  int // keys of 100 kB
		occupied int64
		cause    string
	}{
		"nearly the limit":  {deleted: 10},
		"beside other ones": {deleted: 7, occupied: limit / 4},
		"too large":         {deleted: keys, cause: "the response is larger than 1 MiB"},
		"no memory is free": {deleted: 7, occupied: limit / 2, cause: "too many requests"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store := must.Get(mvcc.Open(&mvcc.Memory{}, mvcc.Options{}))(t)
				node := &deferringNode{newNode(t, gatewaytest.Options{}), store}
				s := startInside(t, node, gateway.Options{MaxUnread: limit})
				kv := pb.NewKVClient(s.dial(t))
				key := func(i int) []byte { return fmt.Appendf(nil, "k%02d", i) }
				for i := range keys {
					must.Get(kv.Put(t.Context(), &pb.PutRequest{Key: key(i), Value: make([]byte, 100_000)}))(t)
				}
				release := s.OccupyMemory(c.occupied)
				got, err := kv.DeleteRange(t.Context(),
					&pb.DeleteRangeRequest{Key: key(0), RangeEnd: key(c.deleted), PrevKv: true})
				release()
				synctest.Wait()
				assert.Zero(t, s.Unread(), "bytes that are still reserved")
				assert.EqualValues(t, keys+2, store.Revision())
				if c.cause == "" {
					require.NoError(t, err)
					assert.Len(t, got.PrevKvs, c.deleted)
					return
				}
				assert.Equal(t, codes.FailedPrecondition, status.Code(err))
				assert.ErrorContains(t, err, "the write was applied at revision 14")
				assert.ErrorContains(t, err, c.cause)
			})
		})
	}
}
