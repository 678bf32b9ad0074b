package server

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/monitor/journal"
	"zebu/storage/datadir"
	"zebu/test/harness/zktest"
)

// Without the repair, a standalone server would not start again.
func TestRunningServerRepairsItsLog(t *testing.T) {
	cfg := zktest.Config(t)
	s, stop := startServer(t, cfg)
	c := dial(t, s)
	create := func(path string) {
		t.Helper()
		_, err := c.Create(path, nil, 0, open)
		require.NoError(t, err)
		s.loop.ask(t.Context(), func(loopState) bool { return true })
		s.snapshots.mu.Lock() // waits for a snapshot that the write has started
		defer s.snapshots.mu.Unlock()
	}
	v := &verifier{env: s.env, store: s.store, snapshots: s.snapshots}
	pass := func(wantPending bool, problems, events int) {
		t.Helper()
		pending, list := v.pass(), s.env.Problems.List()
		recorded := s.env.Metrics.DamageFound.Count() + s.env.Metrics.DamageRepaired.Count()
		if pending != wantPending || len(list) != problems || recorded != int64(events) {
			t.Fatalf("pending: %t, %d events, and the problems %q; want %t, %d and %d",
				pending, recorded, list, wantPending, events, problems)
		}
	}
	create("/a")
	pass(false, 0, 0)

	log, err := os.OpenFile(filepath.Join(datadir.VersionDir(cfg.DataDir), "log.1"), os.O_WRONLY, 0)
	require.NoError(t, err)
	_, err = log.WriteAt([]byte("junk"), 50)
	require.NoError(t, errors.Join(err, log.Close()))
	pass(true, 0, 0)
	pass(true, 1, 1)
	create("/b")
	create("/c")
	pass(false, 0, 2)
	pass(false, 0, 2)
	require.NoError(t, stop())

	s, _ = startServer(t, cfg)
	found, _, err := dial(t, s).Exists("/a")
	assert.True(t, found, "/a exists")
	assert.NoError(t, err, "/a exists")
	events, err := journal.ReadFile(cfg.DataDir, journal.Query{Kinds: []journal.Kind{journal.Damage}})
	assert.Len(t, events, 2)
	assert.NoError(t, err)
}
