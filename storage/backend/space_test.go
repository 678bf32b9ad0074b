package backend

import (
	"errors"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/storage/backend/internal/badgerfiles"
	"zebu/test/harness/level"
)

// put changes a key and returns the batch to commit.
func put(t *testing.T, s *mvcc.Store, key string, value []byte) *mvcc.Batch {
	t.Helper()
	do(t, s, &pb.PutRequest{Key: []byte(key), Value: value})
	return s.TakeBatch()
}

func requireNoSpace(t *testing.T, err error) {
	t.Helper()
	var noSpace *SpaceError
	if !errors.As(err, &noSpace) || !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("%v, want a SpaceError", err)
	}
}

// TestCommitWithoutSpace commits with hardly any free space, which would kill the process if Badger
// tried to write. When there is space again, the same batch can be committed.
func TestCommitWithoutSpace(t *testing.T) {
	dir := t.TempDir()
	b, s := mustOpen(t, dir, memTableSize)
	left := int64(minSpace + 1000)
	b.free = func(string) int64 { return left }
	do(t, s, &pb.PutRequest{Key: []byte("k")})
	commitAll(t, b, s)

	left = minSpace - 1
	batch := put(t, s, "k", nil)
	err := b.Commit(batch)
	requireNoSpace(t, err)
	if err != nil && !strings.Contains(err.Error(), dir) {
		t.Errorf("%q does not name the directory", err)
	}
	left = minSpace + 1000
	assert.NoError(t, b.Commit(batch))
	assert.NoError(t, b.Close())
	b, s = mustOpen(t, dir, memTableSize)
	if s.Revision() != 3 {
		t.Errorf("revision %d, want 3", s.Revision())
	}
	assert.NoError(t, b.Close())
}

// TestSpaceForMerging creates tables that Badger may merge. For that there must be space for all of
// them again.
func TestSpaceForMerging(t *testing.T) {
	values := 80
	if level.Short() {
		values = 24
	}
	b, s := mustOpen(t, t.TempDir(), memTableSize)
	value := make([]byte, 500_000)
	for range values {
		do(t, s, &pb.PutRequest{Key: []byte("k"), Value: value})
		commitAll(t, b, s)
	}
	require.NoError(t, b.flush())
	b.free = func(string) int64 { return minSpace + 8<<20 }
	requireNoSpace(t, b.CheckSpace(0))
	b.free = func(string) int64 { return maxSpace }
	assert.NoError(t, b.CheckSpace(0))
	requireNoSpace(t, b.CheckSpace(SpareSpace))
	b.free = func(string) int64 { return AmpleSpace }
	assert.NoError(t, b.CheckSpace(SpareSpace))
	assert.NoError(t, b.Close())
}

// TestCloseWithoutSpace checks that Close then leaves the directory as a crash would.
func TestCloseWithoutSpace(t *testing.T) {
	dir := t.TempDir()
	b, s := mustOpen(t, dir, memTableSize)
	do(t, s, &pb.PutRequest{Key: []byte("k")})
	commitAll(t, b, s)
	b.free = func(string) int64 { return minSpace - 1 }
	assert.NoError(t, b.Close())
	// Badger still has its files open in this process.
	left := t.TempDir()
	readFiles(t, dir).write(t, left)
	b, s = mustOpen(t, left, memTableSize)
	if s.Revision() != 2 {
		t.Errorf("revision %d, want 2", s.Revision())
	}
	assert.NoError(t, b.Close())
}

// TestLogsAreAllocated fills many memtables, sometimes several with one batch.
func TestLogsAreAllocated(t *testing.T) {
	rounds := 60
	if level.Short() {
		rounds = 21
	}
	if vfs.FreeBytes(t.TempDir()) < 0 {
		t.Skip("not on this system")
	}
	b, s := mustOpen(t, t.TempDir(), smallMemTable)
	value := make([]byte, 100_000)
	for i := range rounds {
		n := 1
		if i%20 == 19 {
			n = 50
		}
		for range n {
			do(t, s, &pb.PutRequest{Key: []byte("k"), Value: value})
		}
		commitAll(t, b, s)
		do(t, s, &pb.PutRequest{Key: []byte("k")})
		commitAll(t, b, s)
		paths, err := badgerfiles.Logs(b.dir)
		require.NoError(t, err)
		require.NotEmpty(t, paths)
		newest := paths[len(paths)-1]
		if badgerfiles.LogPath(b.dir, b.logID) != newest {
			// The last batch may have started another one.
			if err := b.allocateLog(); err != nil || badgerfiles.LogPath(b.dir, b.logID) != newest {
				t.Fatalf("log %d is allocated, and the newest is %s: %v", b.logID, filepath.Base(newest), err)
			}
		}
		if n := vfs.DiskUsage(newest); n < smallMemTable {
			t.Fatalf("%s has %d bytes on disk", newest, n)
		}
	}
	assert.NoError(t, b.Close())
}
