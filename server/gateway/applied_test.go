package gateway_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"zebu/mvcc"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

// deferringNode applies writes to a store of its own, and leaves their values to the gateway.
type deferringNode struct {
	*gatewaytest.Node
	store *mvcc.Store
}

func (n *deferringNode) Propose(
	_ context.Context, r mvcc.Record,
) (mvcc.Result, *mvcc.Values, error) {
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
		"it is refused":     {deleted: 7, occupied: limit / 2, cause: "too many requests"},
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
				defer time.AfterFunc(time.Minute, s.RefuseWaiting).Stop()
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

func TestJSONResponseOfAWriteMayHaveHalfTheLimit(t *testing.T) {
	for size, want := range map[int]string{500_000: `"prev_kv":`, 550_000: "the write was applied"} {
		synctest.Test(t, func(t *testing.T) {
			store := must.Get(mvcc.Open(&mvcc.Memory{}, mvcc.Options{}))(t)
			node := &deferringNode{newNode(t, gatewaytest.Options{}), store}
			s := startInside(t, node, gateway.Options{MaxUnread: 1 << 20})
			put := &pb.PutRequest{Key: []byte("k"), Value: make([]byte, size)}
			must.Get(pb.NewKVClient(s.dial(t)).Put(t.Context(), put))(t)
			request := strings.NewReader(`{"key": "aw==", "prev_kv": true}`)
			resp, err := s.web(t).Post("http://"+s.addr+"/v3/kv/put", "application/json", request)
			require.NoError(t, err)
			defer resp.Body.Close()
			body := must.Get(readAll(resp.Body))(t)
			assert.Contains(t, body[:min(len(body), 300)], want)
		})
	}
}

// pausingNode holds back transactions until it gets a token.
type pausingNode struct {
	*gatewaytest.Node
	resume chan struct{}
	paused atomic.Int32
}

func (n *pausingNode) Propose(
	ctx context.Context, r mvcc.Record,
) (mvcc.Result, *mvcc.Values, error) {
	if _, ok := r.Request.(*pb.TxnRequest); ok {
		n.paused.Add(1)
		<-n.resume
		n.paused.Add(-1)
	}
	return n.Node.Propose(ctx, r)
}

func TestRequestsWaitForMemoryBeforeTheySelectKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &pausingNode{Node: newNode(t, gatewaytest.Options{}), resume: make(chan struct{})}
		kv := pb.NewKVClient(startInside(t, node, gateway.Options{MaxUnread: 256 << 10}).dial(t))
		for i := range 50 {
			must.Get(kv.Put(t.Context(), &pb.PutRequest{Key: fmt.Append(nil, "k", i)}))(t)
		}
		get := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{
			RequestRange: &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l"), MinModRevision: 99},
		}}
		put := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("a")}}}
		txn := &pb.TxnRequest{Success: append(slices.Repeat([]*pb.RequestOp{get}, 100), put)}
		for range 2 {
			first := isAnswered(t, func() error { return errorOf(kv.Txn(t.Context(), txn)) })
			second := isAnswered(t, func() error { return errorOf(kv.Txn(t.Context(), txn)) })
			time.Sleep(time.Minute)
			require.EqualValues(t, 1, node.paused.Load(), "proposed transactions")
			require.NoError(t, errorOf(kv.Range(t.Context(), get.GetRequestRange())), "a small range")
			node.resume <- struct{}{}
			node.resume <- struct{}{}
			<-first
			<-second
		}
	})
}
