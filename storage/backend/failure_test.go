package backend

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/storage/backend/internal/badgerfiles"
	"zebu/test/harness/need"
)

// TestFailedSyncIsFinal makes a sync fail. The next sync would succeed although the data is not on
// disk. So there must be no further sync, and no report that the data is on disk.
func TestFailedSyncIsFinal(t *testing.T) {
	need.Unix(t, "the removal of mapped files")
	dir := t.TempDir()
	b, s := mustOpen(t, dir, memTableSize)
	do(t, s, &pb.PutRequest{Key: []byte("k")})
	commitAll(t, b, s)
	before, err := os.ReadFile(filepath.Join(dir, stateName))
	require.NoError(t, err)
	// Badger reports such an error only in its log.
	b.db.Opts().Logger.Errorf("error flushing memtable to disk: %v, retrying", &os.PathError{Op: "sync", Path: "MANIFEST", Err: syscall.EIO})
	_, err = b.Sync()
	assert.ErrorContains(t, err, "sync MANIFEST", "sync")
	assert.Error(t, b.Commit(put(t, s, "k", nil)), "a commit succeeds")
	assert.NoError(t, b.Close())
	after, err := os.ReadFile(filepath.Join(dir, stateName))
	require.NoError(t, err, "file %s has changed", stateName)
	assert.Equal(t, string(before), string(after), "file %s has changed", stateName)
}

// TestOpenRewritesFiles opens a directory that another process has left. The contents of its files
// may exist only in the system's cache, and a sync of these files might not write them. So Open
// must write new files.
func TestOpenRewritesFiles(t *testing.T) {
	need.Unix(t, "a rename over an open file")
	b, s := mustOpen(t, t.TempDir(), memTableSize)
	do(t, s, &pb.PutRequest{Key: []byte("k")})
	commitAll(t, b, s)
	dir := t.TempDir()
	readFiles(t, b.dir).write(t, dir)
	assert.NoError(t, b.Close())
	left, err := badgerfiles.List(dir, "*.mem", "MANIFEST")
	require.NoError(t, err, "%v", left)
	require.GreaterOrEqual(t, len(left), 2, "%v", left)
	var old []*os.File
	for _, path := range left {
		f, err := os.Open(path) // keeps its inode number in use
		require.NoError(t, err)
		defer f.Close()
		old = append(old, f)
	}
	b.state, err = prepare(dir, b.log)
	require.NoError(t, err)
	for _, f := range old {
		was, err := f.Stat()
		require.NoError(t, err)
		now, err := os.Stat(f.Name())
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			t.Fatalf("got %v, want nil or os.ErrNotExist", err)
		}
		if err == nil && os.SameFile(was, now) {
			t.Errorf("%s is still the same file", f.Name())
		}
	}
	b, s = mustOpen(t, dir, memTableSize)
	if s.Revision() != 2 {
		t.Errorf("revision %d, want 2", s.Revision())
	}
	assert.NoError(t, b.Close())
}

// TestFailedFillIsFinal lets Badger fail to create a memtable. It would end the process at the
// next write.
func TestFailedFillIsFinal(t *testing.T) {
	b, s := mustOpen(t, memoryDir(t), smallMemTable)
	defer mustClose(t, b)
	require.NoError(t, b.Commit(put(t, s, "k", nil)))
	blockMemTable(t, b, 1)
	for err := error(nil); err == nil; {
		_, err = b.fill(make([]byte, 40_000))
	}
	if err := b.Commit(put(t, s, "later", nil)); err == nil {
		t.Error("got no error, want that of the memtable")
	}
}

func TestSpaceErrorWithFreeBytes(t *testing.T) {
	err := &SpaceError{Dir: "d", Free: 2 * minSpace, Needed: minSpace}
	if !strings.Contains(err.Error(), "inodes") {
		t.Errorf("got %q, want a hint at inodes", err)
	}
}
