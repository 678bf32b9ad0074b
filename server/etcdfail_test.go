package server

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"zebu/internal/sys/vfs"
)

// TestEtcdSyncFails makes a sync of the etcd keys fail. The server must stop, because a later sync
// could succeed without writing the data. After a restart, all acknowledged data must be there.
func TestEtcdSyncFails(t *testing.T) {
	cfg := etcdConfig(t)
	s, failed := startFaulty(t, cfg, func(vfs.Op, string) *vfs.Fault { return nil })
	s.mustPut(t, "k", "v")
	want := s.etcdDump(t)
	blockingDir := filepath.Join(s.keys.Root(), "0", "STATE.new")
	if err := os.Mkdir(blockingDir, 0o750); err != nil {
		t.Fatal(err)
	}
	if err := s.keys.Sync(); err == nil {
		t.Error("the sync succeeds")
	}
	err := failed()
	if err == nil || !strings.Contains(err.Error(), "write etcd storage") || strings.Contains(err.Error(), "\n") {
		t.Errorf("the server ends with %v", err)
	}
	if err := os.Remove(blockingDir); err != nil {
		t.Fatal(err)
	}
	// This process still has the files open, so the next server needs another directory.
	next := etcdConfig(t)
	if err := os.CopyFS(next.DataDir, os.DirFS(cfg.DataDir)); err != nil {
		t.Fatal(err)
	}
	s, stop := startServer(t, next)
	if got := s.etcdDump(t); got != want {
		t.Errorf("%s, want %s", got, want)
	}
	if err := stop(); err != nil {
		t.Error(err)
	}
}
