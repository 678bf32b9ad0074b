package server

import (
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"zebu/proto"
	"zebu/replica"
	"zebu/storage"
	"zebu/storage/datadir"
	"zebu/test/harness/zktest"
)

// sessionless is a state without its sessions.
type sessionless struct{ *replica.Image }

func (sessionless) NumSessions() int                           { return 0 }
func (sessionless) Sessions(func(proto.SessionID, int32) bool) {}

// TestOrphanRemovalIsDurable checks that a start deletes ephemeral nodes without a session. There
// is no transaction for that. Therefore the new state must be written to disk before the log
// continues. Otherwise later digests would be wrong.
func TestOrphanRemovalIsDurable(t *testing.T) {
	cfg := zktest.Config(t)
	s, stop := startServer(t, cfg)
	newClient(t, s).Must(1, proto.OpCreate, zktest.Create("/orphan", proto.Ephemeral))
	img, err := s.image()
	require.NoError(t, err)
	require.NoError(t, stop())
	store, err := storage.Open(datadir.StorageOptions(cfg, zap.NewNop()))
	require.NoError(t, err)
	_, err = store.WriteSnapshot(sessionless{img})
	require.NoError(t, err)
	require.NoError(t, store.Close())

	s, stop = startServer(t, cfg)
	require.False(t, s.exists("/orphan"), "the orphan is there")
	newClient(t, s).Must(1, proto.OpCreate, zktest.Create("/a", 0))
	require.NoError(t, stop())
	again, err := New(Options{Config: cfg, Log: zaptest.NewLogger(t)})
	require.NoError(t, err)
	defer again.Close()
	if again.exists("/orphan") || !again.exists("/a") || again.loop.replica.Counts().DigestMismatches != 0 {
		t.Errorf("/orphan %t, /a %t, %d digests do not agree", again.exists("/orphan"), again.exists("/a"), again.loop.replica.Counts().DigestMismatches)
	}
}
