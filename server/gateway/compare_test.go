package gateway_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"zebu/mvcc"
	"zebu/server/admission"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

func compare(ctx context.Context, kv pb.KVClient, target pb.Compare_CompareTarget) error {
	txn := &pb.TxnRequest{Compare: []*pb.Compare{{Key: []byte("k"), Target: target}}}
	return errorOf(kv.Txn(ctx, txn))
}

func TestValueComparesOfABusyClientDoNotDelayOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, node := startWithTurns(t)
		busy, other := pb.NewKVClient(s.dial(t)), pb.NewKVClient(s.dial(t))
		must.Get(busy.Put(t.Context(), &pb.PutRequest{Key: []byte("k")}))(t)
		node.turns.MarkBusy(<-node.writers)
		var readings [2]admission.Reading
		for i := range readings {
			readings[i] = node.turns.NewReading(new(admission.Client))
			require.NoError(t, readings[i].Continue(t.Context()))
		}
		start := func(kv pb.KVClient) <-chan bool {
			return isAnswered(t, func() error { return compare(t.Context(), kv, pb.Compare_VALUE) })
		}
		var waiting []<-chan bool
		for range 40 {
			waiting = append(waiting, start(busy))
		}
		assert.Len(t, start(other), 1, "responses to the other client")
		assert.Empty(t, waiting[0], "responses to the busy client")
		for i := range readings {
			readings[i].Pause()
		}
		for _, answered := range waiting {
			<-answered
		}
	})
}

// coldNode lets reads hang until it is released, as a cold disk does.
type coldNode struct {
	*gatewaytest.Node
	reading  atomic.Int32
	released chan struct{}
}

func (n *coldNode) Read(f func(*mvcc.Store)) bool {
	n.reading.Add(1)
	<-n.released
	return n.Node.Read(f)
}

// Each read of a cold disk occupies a thread, and a process dies at 10,000 of them.
func TestValueComparesOccupyFewThreads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &coldNode{Node: newNode(t, gatewaytest.Options{}), released: make(chan struct{})}
		kv := pb.NewKVClient(startInside(t, node, gateway.Options{}).dial(t))
		defer close(node.released)
		results := make(chan error, 34)
		for range 33 {
			go func() { results <- compare(t.Context(), kv, pb.Compare_VALUE) }()
		}
		synctest.Wait()
		assert.EqualValues(t, 32, node.reading.Load())
		go func() { results <- compare(t.Context(), kv, pb.Compare_VERSION) }()
		synctest.Wait()
		assert.EqualValues(t, 33, node.reading.Load(), "with a compare that reads no value")
		began := time.Now()
		assert.ErrorIs(t, <-results, rpctypes.ErrGRPCTimeout)
		assert.Equal(t, gateway.DefaultRequestTimeout, time.Since(began))
	})
}
