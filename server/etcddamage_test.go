package server

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
)

// TestDamagedValueStopsServer changes a value on the disk of a server that gets no writes. The
// server must stop when it reads the value, and must not start again.
func TestDamagedValueStopsServer(t *testing.T) {
	cfg := etcdConfig(t)
	s, failed := startFaulty(t, cfg, func(vfs.Op, string) *vfs.Fault { return nil })
	s.mustPut(t, "k", strings.Repeat("v", 1000))
	v, err := s.Snapshot(t.Context()) // waits until the storage has the key
	if err != nil {
		t.Fatal(err)
	}
	const name = "000001.segment"
	if err := os.WriteFile(filepath.Join(EtcdDir(cfg), name), make([]byte, 2000), 0); err != nil {
		t.Error(err)
	}
	if err := mvcc.WriteImage(io.Discard, v); !errors.Is(err, mvcc.ErrDamaged) {
		t.Errorf("image: %v", err)
	}
	v.Close()
	stopped := failed()
	// This process still has the files open, so the next server needs another directory.
	next := etcdConfig(t)
	if err := os.CopyFS(next.DataDir, os.DirFS(cfg.DataDir)); err != nil {
		t.Fatal(err)
	}
	_, refused := New(Options{Config: next, Log: zap.NewNop()})
	for _, err := range []error{stopped, refused} {
		if err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%v, want an error about %s", err, name)
		}
	}
}
