package server

import (
	"crypto/rand"
	"fmt"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/internal/dev/wait"
	"zebu/internal/sys/vfs"
	"zebu/mvcc"
)

// TestEtcdSize writes 40 MB and then compacts most of it. The reported size must always be that of
// the files. Defragmentation directly after the compaction must free the space.
func TestEtcdSize(t *testing.T) {
	t.Parallel()
	s, stop := startServer(t, etcdConfig(t))
	value := make([]byte, 100_000)
	for i := range 400 {
		rand.Read(value)
		s.mustPut(t, fmt.Sprint(i%4), string(value))
	}
	full := s.Status()
	if full.InUse < 40_000_000 || full.Size < full.InUse {
		t.Errorf("%d bytes, %d in use", full.Size, full.InUse)
	}
	compaction := &pb.CompactionRequest{Revision: 401}
	if res, err := s.Propose(t.Context(), mvcc.NewRecord(compaction)); err != nil || res.Err != nil {
		t.Fatal(err, res.Err)
	}
	if err := s.Defragment(t.Context()); err != nil {
		t.Fatal(err)
	}
	if n := s.Status().InUse; n > 500_000 {
		t.Errorf("%d bytes are in use after defragmentation", n)
	}
	// Badger removes files in the background.
	wait.Until(t, "the size is that of the files, and at most 20 MB", func() bool {
		size := s.Status().Size
		return size <= 20_000_000 && size == vfs.DiskUsage(s.keys.Root())
	})
	if err := stop(); err != nil {
		t.Error(err)
	}
}
