package server

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/server/internal/inbox"
	"zebu/test/harness/level"
	"zebu/test/harness/memnet"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// gatedHandler takes for each call as long as its gate is closed.
type gatedHandler struct{ zktest.Gate }

func (h *gatedHandler) Submit(*replica.Conn, *replica.Request) {}
func (h *gatedHandler) Call(*replica.Call)                     { h.Pass() }

// beginHugeRequest makes the loop work on one request, until finish is called or the test ends.
func (s *Server) beginHugeRequest(t *testing.T) (finish func()) {
	var h gatedHandler
	finish = h.Close(t)
	go s.loop.do(func(loopState) { s.loop.plan([]inbox.Item{{Kind: inbox.Call}}, &h) })
	wait.Until(t, "the loop has the request", func() bool { return h.Waiting.Load() == 1 })
	return finish
}

// Every member needs about as long for a request, so neither an election nor another server helps.
func TestHugeRequestIsNoFailure(t *testing.T) {
	t.Parallel()
	for _, leads := range []bool{true, false} {
		memnet.Run(t, fmt.Sprint("leads ", leads), func(t *testing.T) {
			leader, busy, other := startHangingEnsemble(t)
			if leads {
				busy = leader
			}
			epoch, _ := other.Term()
			client := zktest.Dial(t, busy.Server)
			client.Connect(120_000)
			finish := busy.beginHugeRequest(t)
			wait.Until(t, "twice the time after which a server is stalled", func() bool {
				return busy.progress.Gap(busy.env.Now()) > 2*busy.progress.Limit
			})
			if busy.Stalled() {
				t.Errorf("the server is stalled: %s", busy.watchdog.stallReason())
			}
			finish()
			client.Must(1, proto.OpCreate, zktest.Create("/n", proto.Persistent))
			now, _ := other.Term()
			assert.Equal(t, epoch, now, "epoch")
		})
	}
}

func TestEndlessRequestIsAFailure(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		_, busy, _ := startHangingEnsemble(t)
		busy.beginHugeRequest(t)
		checkUnhealthy(t, busy.Server, "a request is stalled")
	})
}

// A watch gets the previous values of a huge deletion by catching up. Its client does nothing that
// would start that.
func TestWatchGetsPreviousValuesOfHugeDeletion(t *testing.T) {
	level.NeedAll(t)
	t.Parallel()
	s, _ := startServer(t, etcdConfig(t))
	const keys = 20
	value := func(i int) string { return fmt.Sprintf("%01000000d", i) }
	for i := range keys {
		s.mustPut(t, fmt.Sprintf("k%02d", i), value(i))
	}
	ctx, cancel := context.WithTimeout(t.Context(), zktest.Timeout)
	defer cancel()
	from, to := []byte("k"), []byte("l")
	w := s.OpenWatches()
	defer w.Close()
	w.Create(&pb.WatchCreateRequest{Key: from, RangeEnd: to, PrevKv: true})
	_, err := w.Next(ctx)
	require.NoError(t, err)

	deletion := mvcc.NewRecord(&pb.DeleteRangeRequest{Key: from, RangeEnd: to})
	_, err = propose(ctx, s, deletion)
	require.NoError(t, err)
	out, err := w.Next(ctx)
	require.NoError(t, err)
	require.Len(t, out[0].Events, keys, "events")
	for i, e := range out[0].Events {
		if e.PrevKv == nil || string(e.PrevKv.Value) != value(i) {
			t.Fatalf("event %d is %.200v, want it with its previous value", i, e)
		}
	}
}
