package treecopy

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/client"
	"zebu/server/servertest"
	"zebu/test/harness/tcpproxy"
	"zebu/test/harness/wait"
)

func openStore(t *testing.T, addr string) *zkStore {
	z, err := openZK(t.Context(), Location{Servers: []string{addr}, Root: "/"}, nil, time.Minute)
	require.NoError(t, err)
	t.Cleanup(z.close)
	return z
}

// changeNodes creates each node of a list, and deletes those that begin with a minus.
func changeNodes(t *testing.T, z *zkStore, paths string) {
	for path := range strings.FieldsSeq(paths) {
		var err error
		if path[0] == '-' {
			err = z.session().Delete(t.Context(), path[1:], client.AnyVersion)
		} else {
			_, _, err = z.session().Create(t.Context(), client.Create{Path: path, ACL: client.OpenACL()})
		}
		require.NoError(t, err, path)
	}
}

// TestRestoredEnsembleIsRefused has a parent whose only deletion is older than the lost node.
func TestRestoredEnsembleIsRefused(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	z, restored := openStore(t, servertest.Start(t)), openStore(t, servertest.Start(t))
	changeNodes(t, z, "/p /p/old -/p/old /p/lost")
	changeNodes(t, restored, "/p /p/old -/p/old /p/x /p/y")
	require.NoError(t, z.watch(ctx, newChangeQueue()))
	_, err := z.read(ctx, "/p/lost", false)
	require.NoError(t, err)
	total, err := z.begin(ctx)
	require.NoError(t, err)
	assert.Positive(t, total)

	z.servers = restored.servers
	assert.ErrorIs(t, z.renew(ctx, z.session()), ErrWentBack, "a new session")
	defer z.c.Store(z.c.Swap(restored.session())) // as if the backup had the session
	assert.ErrorIs(t, z.check(ctx), ErrWentBack, "a check")
	_, err = z.begin(ctx)
	assert.ErrorIs(t, err, ErrWentBack, "a pass")
}

func TestRequestSurvivesReplacementOfItsSession(t *testing.T) {
	t.Parallel()
	z := openStore(t, servertest.Start(t))
	old := z.session()
	assert.NoError(t, z.do(t.Context(), func(c *client.Client) error {
		require.NoError(t, z.renew(t.Context(), old))
		return c.Sync(t.Context(), "/")
	}))
}

// TestReconnectRequestsPass has an outage that is too short for the monitor to notice.
func TestReconnectRequestsPass(t *testing.T) {
	t.Parallel()
	addr := servertest.Start(t)
	proxy := tcpproxy.Start(t, func(ctx context.Context, c net.Conn) { _ = tcpproxy.Forward(ctx, c, addr) })
	z, unwatched, q := openStore(t, proxy.Addr()), openStore(t, proxy.Addr()), newChangeQueue()
	require.NoError(t, z.watch(t.Context(), q))
	proxy.Disconnect()
	wait.Until(t, "the request", func() bool {
		_, all := q.take()
		return all
	})
	assert.NoError(t, unwatched.flush(t.Context()))
}

func TestFlushWaitsUntilEventsAreQueued(t *testing.T) {
	t.Parallel()
	z, q := openStore(t, servertest.Start(t)), newChangeQueue()
	require.NoError(t, z.watch(t.Context(), q))
	func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		changeNodes(t, z, "/a")
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		defer cancel()
		assert.ErrorIs(t, z.flush(ctx), context.DeadlineExceeded)
	}()
	require.NoError(t, z.flush(t.Context()))
	paths, _ := q.take()
	assert.Equal(t, []string{"/a"}, paths)
}

func TestACLRoundReadsEachNodeOnce(t *testing.T) {
	t.Parallel()
	z, m := openStore(t, servertest.Start(t)), newMirror(Options{ACL: ACLCopy, Concurrency: 2})
	changeNodes(t, z, "/a /b /c")
	m.src, m.known = z, map[string]bool{"/a": true, "/b": true, "/c": true}
	m.acls.versions = map[string]int32{"/a": 1, "/b": 1, "/c": 1} // of deleted predecessors
	for _, changed := range [][]string{{"/a", "/b", "/c"}, nil} {
		for _, continues := range []bool{true, false} {
			m.startACLCheck()
			m.checkACLs(t.Context())
			require.Equal(t, continues, m.acls.due != nil)
		}
		paths, _ := m.queue.take()
		assert.ElementsMatch(t, changed, paths)
	}
}
