package gateway_test

import (
	"bytes"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	electionpb "go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	lockpb "go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"

	"zebu/mvcc"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

// A client whose write is in progress at a shutdown learns its result. Otherwise it could hold a
// lock without knowing it.
func TestStopAwaitsWritesInProgress(t *testing.T) {
	for _, c := range []call{
		{kvAPI + "Txn", &pb.TxnRequest{Success: []*pb.RequestOp{putOp("k")}}},
		{"/v3lockpb.Lock/Lock", &lockpb.LockRequest{Name: []byte("l"), Lease: 1}},
		{electionAPI + "Campaign", &electionpb.CampaignRequest{Name: []byte("e"), Lease: 1}},
	} {
		synctest.Test(t, func(t *testing.T) {
			node := &pausingNode{Node: newNode(t, gatewaytest.Options{})}
			node.resume = make(chan struct{})
			grant := &pb.LeaseGrantRequest{ID: 1, TTL: longTTL}
			must.Get(propose(t.Context(), node, mvcc.NewRecord(grant)))(t)
			s := startInside(t, node, gateway.Options{})
			conn := s.dial(t)
			time.AfterFunc(time.Second, func() { s.Stop(t.Context()) })
			time.AfterFunc(2*time.Second, func() { close(node.resume) })
			assert.NoError(t, c.run(t, conn), c.method)
			assert.EqualValues(t, 1, countKeys(t, node), c.method)
		})
	}
}

// Clients take "too many requests" for a write without effect, but this one has got the lock.
func TestLockWithoutMemoryForItsResponseHasAnUnknownResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 1 << 20
		o := gateway.Options{MaxUnread: limit, MaxRequestBytes: 4 * limit}
		s := startInside(t, newNode(t, gatewaytest.Options{}), o)
		defer s.OccupyMemory(limit)()
		time.AfterFunc(time.Second, s.RefuseWaiting)
		lock := &lockpb.LockRequest{Name: bytes.Repeat([]byte("l"), limit/4)}
		_, err := lockpb.NewLockClient(s.dial(t)).Lock(t.Context(), lock)
		assert.ErrorIs(t, err, rpctypes.ErrGRPCTimeout)
		assert.EqualValues(t, 1, countKeys(t, s.node))
	})
}

// A stream that ended without an error would pass for the whole range.
func TestStopFailsAnUnfinishedRangeStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := gateway.Options{MaxRequestBytes: 1 << 10}
		s := startInside(t, newNode(t, gatewaytest.Options{}), o)
		s.fill(t, "k", 100, 10_000)
		stream := must.Get(open(t.Context(), s.dialSlow(t, slowRate), "KV/RangeStream",
			prefixOf("k")))(t)
		time.AfterFunc(time.Second, func() { s.Stop(t.Context()) })
		assert.ErrorIs(t, receive(stream, math.MaxInt), rpctypes.ErrGRPCStopped)
	})
}
