package server

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/proto"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

func copyDir(t *testing.T, from, to string) {
	t.Helper()
	require.NoError(t, os.CopyFS(to, os.DirFS(from)))
	if err := os.Remove(filepath.Join(to, "zebu.lock")); err != nil && !os.IsNotExist(err) {
		t.Fatalf("got %v, want nil or a missing file", err)
	}
}

// TestStopUnderLoad stops a server under load. No acknowledged write may be lost, and no goroutine
// may remain.
func TestStopUnderLoad(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.Snapshot.Count = 100
	before := runtime.NumGoroutine()
	s, stop := startWith(t, Options{Config: cfg, Log: zap.NewNop()})
	stopped := make(chan error, 1)
	acked := writeUntilFailure(t, s, func() { go func() { stopped <- stop() }() })
	require.NoError(t, <-stopped)
	if len(acked) < 500 {
		t.Fatalf("only %d creates were acknowledged", len(acked))
	}
	wait.Until(t, "all goroutines end", func() bool { return runtime.NumGoroutine() <= before+1 })
	inMethod := regexp.MustCompile(`zebu/server[a-z/]*\.\(\*`)
	for _, stack := range strings.Split(stacks(), "\n\n") {
		if !inMethod.MatchString(stack) || strings.Contains(stack, "StopUnderLoad") {
			continue
		}
		// A goroutine may have passed on its result and not have ended yet.
		id, _, _ := strings.Cut(stack, "[")
		t.Logf("waiting for %s", stack)
		wait.Until(t, "the end of "+id, func() bool { return !strings.Contains(stacks(), id) })
	}

	s, _ = startServer(t, cfg)
	for path := range acked {
		require.True(t, s.exists(path), "%s was acknowledged and is missing", path)
	}
	assert.Zero(t, s.loop.replica.Counts().DigestMismatches, "digests do not agree")
}

func stacks() string {
	b := make([]byte, 1<<20)
	return string(b[:runtime.Stack(b, true)])
}

// TestConnectionsDoNotLeak checks that closed connections leave no goroutines, watches or
// requests in flight.
func TestConnectionsDoNotLeak(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.Limits.MaxClientCnxns = 0
	s, _ := startServer(t, cfg)
	a := newClient(t, s)
	before := runtime.NumGoroutine()
	for i := range int32(100) {
		r := newClient(t, s)
		r.Must(1, proto.OpCreate, zktest.Create(fmt.Sprintf("/e%d", i), proto.Ephemeral))
		r.Must(2, proto.OpGetChildren, zktest.Read("/", true))
		r.Must(3, proto.OpAddWatch, &proto.AddWatchRequest{Path: "/", Mode: int32(i % 2)})
		switch i % 3 {
		case 0:
			r.Must(4, proto.OpCloseSession, nil)
			r.Closed()
		case 1:
			r.Conn.Close()
		default:
			r.Send([]byte{1})
			for _, _, ok := r.Next(); ok; _, _, ok = r.Next() {
			}
		}
	}
	wait.Until(t, "all connections are removed", func() bool { return s.Server().Connections == 1 && runtime.NumGoroutine() <= before })
	w := s.WatchSummary()
	assert.Zero(t, w.Watches)
	assert.Zero(t, s.inFlight())
	s.state.RLock()
	st := s.loop.replica.Watches().Stats()
	s.state.RUnlock()
	assert.Zero(t, st.Data.Watches)
	assert.Zero(t, st.Child.Watches)
	a.Must(2, proto.OpSetData, zktest.Set("/", nil))
}
