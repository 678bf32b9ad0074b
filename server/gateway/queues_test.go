package gateway_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/server/admission"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

// turnsNode has a scheduler, and notes for which of its clients a write is proposed.
type turnsNode struct {
	*gatewaytest.Node
	turns   *admission.Scheduler
	writers chan *admission.Client
}

func (n *turnsNode) Propose(
	ctx context.Context, r mvcc.Record,
) (mvcc.Result, *mvcc.Values, error) {
	n.writers <- admission.FromContext(ctx)
	return n.Node.Propose(ctx, r)
}

func startWithTurns(t *testing.T) (*server, *turnsNode) {
	clients := make(chan *admission.Client, 9)
	node := &turnsNode{newNode(t, gatewaytest.Options{}), admission.New(1), clients}
	return startInside(t, node, gateway.Options{Admission: node.turns}), node
}

// isAnswered makes a call in a goroutine. The channel has an element when it has succeeded.
func isAnswered(t *testing.T, call func() error) <-chan bool {
	answered := make(chan bool, 1)
	go func() {
		assert.NoError(t, call())
		answered <- true
	}()
	synctest.Wait()
	return answered
}

func TestConnectionIsNotReadWhileManyOfItsWritesWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, node := startWithTurns(t)
		kv, other := pb.NewKVClient(s.dial(t)), pb.NewKVClient(s.dial(t))
		key := []byte("k")
		must.Get(kv.Put(t.Context(), &pb.PutRequest{Key: key}))(t)
		client := <-node.writers
		require.NotNil(t, client, "the node does not learn whose write it is")
		get := func(kv pb.KVClient) <-chan bool {
			return isAnswered(t, func() error {
				return errorOf(kv.Range(t.Context(), &pb.RangeRequest{Key: key}))
			})
		}
		filler, _ := node.turns.TryWrite(new(admission.Client), 16<<20) // fills the window
		defer node.turns.EndWrite(filler, false)
		for _, waiting := range []int64{16 << 20, 16<<20 + 1, 16<<20 + 1} {
			ctx, cancel := context.WithCancel(t.Context())
			go func() { _, _ = node.turns.AwaitWrite(ctx, client, waiting) }()
			synctest.Wait()
			first, second := get(kv), get(kv) // a read of the socket may have begun before
			assert.Equal(t, waiting <= 16<<20, len(second) == 1,
				"with %d waiting bytes the connection is read", waiting)
			<-get(other)
			cancel()
			<-first
			<-second
		}
	})
}

func TestOnlyCostlyReadsWaitForAProcessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, node := startWithTurns(t)
		kv := pb.NewKVClient(s.dial(t))
		for key, size := range map[string]int{"small": 1, "large": 4 * admission.CheapRead} {
			put := &pb.PutRequest{Key: []byte(key), Value: make([]byte, size)}
			must.Get(kv.Put(t.Context(), put))(t)
		}
		get := func(key string) <-chan bool {
			return isAnswered(t, func() error {
				return errorOf(kv.Range(t.Context(), &pb.RangeRequest{Key: []byte(key)}))
			})
		}
		for range 2 {
			var readings [2]admission.Reading
			for i := range readings {
				readings[i] = node.turns.NewReading(new(admission.Client))
				require.NoError(t, readings[i].Continue(t.Context()))
			}
			small, large := get("small"), get("large")
			if len(small) != 1 || len(large) != 0 {
				t.Errorf("got %d small and %d large answers, want 1 and 0", len(small), len(large))
			}
			for i := range readings {
				readings[i].Pause()
			}
			synctest.Wait()
			require.Equal(t, 1, len(large),
				"the large answer still waits when the processors are free")
		}
	})
}
