package gateway

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/internal/monitor/status"
	"zebu/proto"
	"zebu/server/gateway/internal/budget"
)

// idleNode is a node that gets no requests.
type idleNode struct {
	Node
	leader atomic.Int64
}

func (*idleNode) Stalled() bool       { return false }
func (*idleNode) Status() status.Etcd { return status.Etcd{ServerID: 1} }

func (n *idleNode) Term() (proto.Epoch, proto.ServerID) {
	return 1, proto.ServerID(n.leader.Load())
}

// startIdle starts a server without a port, which can run on the clock of synctest.
func startIdle(t *testing.T) (*Server, *idleNode) {
	t.Helper()
	node := &idleNode{}
	s, err := New(Options{
		Node:            node,
		Log:             zap.NewNop(),
		Routes:          http.NotFoundHandler(),
		ElectionTimeout: time.Second,
	})
	require.NoError(t, err)
	t.Cleanup(func() { s.Stop(context.Background()) })
	return s, node
}

func TestEachAbsenceOfALeaderEndsStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, node := startIdle(t)
		for round := range 2 {
			ctx, cancel := context.WithCancelCause(t.Context())
			defer cancel(nil)
			require.NoError(t, s.streams.add(&openStream{needsLeader: true, cancel: cancel}))
			for _, leader := range []proto.ServerID{1, proto.NoServer} {
				node.leader.Store(int64(leader))
				time.Sleep((maxWithoutLeader + 1) * s.ElectionTimeout)
				if ended, want := ctx.Err() != nil, leader == proto.NoServer; ended != want {
					t.Fatalf("round %d, leader %d: ended %t, want %t", round, leader, ended, want)
				}
			}
		}
	})
}

func TestShortElectionsDoNotAddUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, node := startIdle(t)
		ctx, cancel := context.WithCancelCause(t.Context())
		defer cancel(nil)
		require.NoError(t, s.streams.add(&openStream{needsLeader: true, cancel: cancel}))
		for range maxWithoutLeader {
			for _, leader := range []proto.ServerID{1, proto.NoServer} {
				node.leader.Store(int64(leader))
				time.Sleep((maxWithoutLeader - 1) * s.ElectionTimeout)
				synctest.Wait()
			}
		}
		require.NoError(t, context.Cause(ctx))
	})
}

func TestEachSlowClientIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := startIdle(t)
		open := func() *budget.Conn {
			c, _ := net.Pipe()
			return s.unread.Open(c)
		}
		for round := range 2 {
			slow, waiting := open(), open()
			ctx, cancel := context.WithTimeout(t.Context(), 6*time.Second)
			defer cancel()
			for _, c := range []*budget.Conn{slow, waiting} { // only one of the answers fits
				r := c.NewReservation()
				if err := r.Take(ctx, s.MaxUnread*3/4); err != nil {
					t.Fatalf("round %d: got %v, want memory for an answer", round, err)
				}
				defer r.Attach(nil).Free()
			}
			waiting.Close()
		}
	})
}
