package backend

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/backend/internal/badgerfiles"
	"zebu/internal/dev/need"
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
	if err != nil {
		t.Fatal(err)
	}
	// Badger reports such an error only in its log.
	b.db.Opts().Logger.Errorf("error flushing memtable to disk: %v, retrying", &os.PathError{Op: "sync", Path: "MANIFEST", Err: syscall.EIO})
	if _, err := b.Sync(); err == nil || !strings.Contains(err.Error(), "sync MANIFEST") {
		t.Errorf("sync: %v", err)
	}
	if err := b.Commit(put(t, s, "k", nil)); err == nil {
		t.Error("a commit succeeds")
	}
	if err := b.Close(); err != nil {
		t.Error(err)
	}
	after, err := os.ReadFile(filepath.Join(dir, stateName))
	if err != nil || string(after) != string(before) {
		t.Errorf("file %s has changed: %v", stateName, err)
	}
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
	if err := b.Close(); err != nil {
		t.Error(err)
	}
	left, err := badgerfiles.List(dir, "*.mem", "MANIFEST")
	if err != nil || len(left) < 2 {
		t.Fatal(left, err)
	}
	var old []*os.File
	for _, path := range left {
		f, err := os.Open(path) // keeps its inode number in use
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		old = append(old, f)
	}
	if b.state, err = prepare(dir, b.log); err != nil {
		t.Fatal(err)
	}
	for _, f := range old {
		was, err := f.Stat()
		if err != nil {
			t.Fatal(err)
		}
		now, err := os.Stat(f.Name())
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			t.Fatal(err)
		}
		if err == nil && os.SameFile(was, now) {
			t.Errorf("%s is still the same file", f.Name())
		}
	}
	b, s = mustOpen(t, dir, memTableSize)
	if s.Revision() != 2 {
		t.Errorf("revision %d, want 2", s.Revision())
	}
	if err := b.Close(); err != nil {
		t.Error(err)
	}
}

// TestFailedFillIsFinal lets Badger fail to create a memtable. It would end the process at the
// next write.
func TestFailedFillIsFinal(t *testing.T) {
	b, s := mustOpen(t, memoryDir(t), smallMemTable)
	defer mustClose(t, b)
	if err := b.Commit(put(t, s, "k", nil)); err != nil {
		t.Fatal(err)
	}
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
