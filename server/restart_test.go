package server

import (
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"zebu/internal/data/datadir"
	"zebu/proto"
	"zebu/replica"
	"zebu/server/internal/zktest"
	"zebu/storage"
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
	if err != nil {
		t.Fatal(err)
	}
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	store, err := storage.Open(datadir.StorageOptions(cfg, zap.NewNop()))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := store.WriteSnapshot(sessionless{img}); err != nil {
		t.Fatal(err)
	}
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}

	s, stop = startServer(t, cfg)
	if s.exists("/orphan") {
		t.Fatal("the orphan is there")
	}
	newClient(t, s).Must(1, proto.OpCreate, zktest.Create("/a", 0))
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	again, err := New(Options{Config: cfg, Log: zaptest.NewLogger(t)})
	if err != nil {
		t.Fatal(err)
	}
	defer again.Close()
	if again.exists("/orphan") || !again.exists("/a") || again.loop.replica.Counts().DigestMismatches != 0 {
		t.Errorf("/orphan %t, /a %t, %d digests do not agree", again.exists("/orphan"), again.exists("/a"), again.loop.replica.Counts().DigestMismatches)
	}
}
