package backend

import (
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/storage/backend/internal/badgerfiles"
	"zebu/test/harness/level"
)

// largeSize is the size of a value that is large for smallMemTable.
const largeSize = 200_000

func largeValue(i int) []byte { return bytes.Repeat([]byte{byte(i)}, largeSize) }

func putLarge(t *testing.T, b *Backend, s *mvcc.Store, key string, i int) {
	t.Helper()
	do(t, s, &pb.PutRequest{Key: []byte(key), Value: largeValue(i)})
	commitAll(t, b, s)
}

func requireLarge(t *testing.T, s *mvcc.Store, key string, i int) {
	t.Helper()
	got, err := s.Range(&pb.RangeRequest{Key: []byte(key)})
	if err != nil || len(got.Kvs) != 1 || !bytes.Equal(got.Kvs[0].Value, largeValue(i)) {
		t.Fatalf("%s does not have value %d: %v", key, i, err)
	}
}

func compactAll(t *testing.T, b *Backend, s *mvcc.Store) {
	t.Helper()
	do(t, s, &pb.CompactionRequest{Revision: s.Revision()})
	for s.CompactStep(100) {
	}
	commitAll(t, b, s)
}

func listValueFiles(t *testing.T, dir string) []string {
	t.Helper()
	paths, err := badgerfiles.List(dir, "*"+valueSuffix)
	require.NoError(t, err)
	return paths
}

// requireValueFiles removes the obsolete files, and counts the others.
func requireValueFiles(t *testing.T, b *Backend, want int) {
	t.Helper()
	b.removeObsoleteFiles()
	if got := listValueFiles(t, b.dir); len(got) != want {
		t.Fatalf("files %v, want %d", got, want)
	}
}

func mustSync(t *testing.T, b *Backend) {
	t.Helper()
	_, err := b.Sync()
	require.NoError(t, err)
}

func mustClose(t *testing.T, b *Backend) {
	t.Helper()
	require.NoError(t, b.Close())
}

// TestLargeValues checks that the file of a deleted value stays until the deletion is on disk and
// no view can read the value.
func TestLargeValues(t *testing.T) {
	b, s := mustOpen(t, memoryDir(t), smallMemTable)
	putLarge(t, b, s, "k", 1)
	do(t, s, &pb.PutRequest{Key: []byte("k"), Value: largeValue(2)}) // deleted in its own batch
	do(t, s, &pb.PutRequest{Key: []byte("k"), Value: largeValue(3)})
	compactAll(t, b, s)
	requireValueFiles(t, b, 3)
	mustSync(t, b)
	requireValueFiles(t, b, 1)

	read, err := s.StartRange(&pb.RangeRequest{Key: []byte("k")})
	require.NoError(t, err)
	putLarge(t, b, s, "k", 4)
	compactAll(t, b, s)
	mustSync(t, b)
	requireValueFiles(t, b, 2)
	if got, err := read.Finish(); err != nil || !bytes.Equal(got.Kvs[0].Value, largeValue(3)) {
		t.Fatal("the old view has lost its value:", err)
	}
	requireValueFiles(t, b, 1)

	putLarge(t, b, s, "k", 5)
	compactAll(t, b, s)
	killed := copyOpenDir(t, b.dir)
	mustClose(t, b)
	for _, dir := range []string{b.dir, killed} {
		b, s := mustOpen(t, dir, smallMemTable)
		requireLarge(t, s, "k", 5)
		requireValueFiles(t, b, 1)
		mustClose(t, b)
	}
}

// TestLargeRecordIsOverwritten changes a record that keeps its key, like that of a user.
func TestLargeRecordIsOverwritten(t *testing.T) {
	b, _ := mustOpen(t, memoryDir(t), smallMemTable)
	defer mustClose(t, b)
	key := []byte("user")
	for i, size := range []int{largeSize, 10, largeSize, largeSize - 1, 0} {
		value := largeValue(i)[:size]
		batch := &mvcc.Batch{Ops: []mvcc.Op{{Key: key, Value: value, Delete: size == 0}}}
		require.NoError(t, b.Commit(batch))
		view := b.View()
		found, err := view.Get(key, func(got []byte) error {
			if !bytes.Equal(got, value) {
				t.Errorf("value %d has %d bytes of %d", i, len(got), size)
			}
			return nil
		})
		view.Close()
		require.NoError(t, err)
		require.Equal(t, size > 0, found)
		mustSync(t, b)
		requireValueFiles(t, b, size/(largeSize-1))
	}
}

// TestObsoleteFilesCauseSync checks that deleted values do not fill the disk between snapshots.
func TestObsoleteFilesCauseSync(t *testing.T) {
	const limit = maxObsoleteBytes / largeSize
	b, s := mustOpen(t, memoryDir(t), smallMemTable)
	defer mustClose(t, b)
	stopTasks(b) // they may fall behind
	for i := range limit + 20 {
		putLarge(t, b, s, "k", i)
		compactAll(t, b, s)
	}
	b.removeObsoleteFiles()
	assert.LessOrEqual(t, len(listValueFiles(t, b.dir)), 30, "files for one value")
}

// TestValueFileAndPowerLoss lets the power fail at each step of writing a file. Badger's own files
// lose nothing, which is the worst case. The value must be whole, or its batch must be missing.
func TestValueFileAndPowerLoss(t *testing.T) {
	for step, committed := 0, false; !committed; step++ {
		for _, loss := range []func(int) int{func(int) int { return 0 }, func(n int) int { return n - 1 }} {
			dir, disk := memoryDir(t), vfs.NewCrashing(loss)
			require.NoError(t, disk.MkdirAll(dir))
			b, err := openWithValuesOn(disk, dir, nil, smallMemTable)
			require.NoError(t, err)
			_, s := mustStore(t, b)
			putLarge(t, b, s, "k", 1)
			disk.CrashAfter(step)
			committed = b.Commit(put(t, s, "k", largeValue(2))) == nil
			mustClose(t, b)
			disk.Crash()
			b, err = openWithValuesOn(disk, dir, nil, smallMemTable)
			require.NoError(t, err, "step %d", step)
			want := 1
			if committed {
				want = 2
			}
			_, s = mustStore(t, b)
			requireLarge(t, s, "k", want)
			if files := disk.Files(dir); len(files) != want {
				t.Errorf("step %d: files %v, want %d", step, files, want)
			}
			mustClose(t, b)
		}
	}
}

// TestValueFileErrors checks that a batch can be committed again after the disk was full, but not
// after a failed sync.
func TestValueFileErrors(t *testing.T) {
	var failing vfs.Op
	var cause error
	disk := vfs.NewFaulty(vfs.OS, func(op vfs.Op, _ string) *vfs.Fault {
		if op == failing {
			return &vfs.Fault{Err: cause}
		}
		return nil
	})
	b, err := openWithValuesOn(disk, memoryDir(t), nil, smallMemTable)
	require.NoError(t, err)
	defer mustClose(t, b)
	_, s := mustStore(t, b)
	batch := put(t, s, "k", largeValue(1))
	failing, cause = vfs.OpWrite, syscall.ENOSPC
	requireNoSpace(t, b.Commit(batch))
	requireValueFiles(t, b, 0)
	failing = ""
	require.NoError(t, b.Commit(batch))
	s.BatchCommitted(batch)
	requireLarge(t, s, "k", 1)

	batch = put(t, s, "k", largeValue(2))
	cause = syscall.EIO
	for _, failing = range []vfs.Op{vfs.OpSync, ""} {
		if err := b.Commit(batch); !errors.Is(err, syscall.EIO) {
			t.Errorf("%v, want the error of the sync", err)
		}
	}
}

func TestDamagedValueFile(t *testing.T) {
	for name, damage := range map[string]func(path string) error{
		"missing": os.Remove,
		"short":   func(path string) error { return os.Truncate(path, largeSize/2) },
		"changed": func(path string) error { return os.WriteFile(path, make([]byte, 2*largeSize), 0) },
	} {
		b, s := mustOpen(t, memoryDir(t), smallMemTable)
		putLarge(t, b, s, "k", 1)
		path := listValueFiles(t, b.dir)[0]
		require.NoError(t, damage(path))
		_, readErr := s.Range(&pb.RangeRequest{Key: []byte("k")})
		requireDamageReported(t, b)
		mustClose(t, b)
		_, openErr := open(b.dir, nil, smallMemTable)
		for _, err := range []error{readErr, openErr} {
			assert.ErrorIs(t, err, mvcc.ErrDamaged, name)
			assert.Contains(t, err.Error(), filepath.Base(path), name)
		}
	}
}

func countParts(b *Backend) (parts int) {
	txn := b.db.NewTransaction(false)
	defer txn.Discard()
	it := txn.NewIterator(badger.IteratorOptions{})
	defer it.Close()
	for it.Rewind(); it.Valid(); it.Next() {
		if _, ok := partSeq(it.Item().Key()); ok {
			parts++
		}
	}
	return parts
}

// TestValuesInParts opens a directory that commit 2cd06a6 has written with smallMemTable. Key i has
// largeValue(i), for i from 1 to 3, in four parts each. Further parts belong to a batch that was
// interrupted.
func TestValuesInParts(t *testing.T) {
	archive, err := zip.OpenReader("testdata/parts.zip")
	require.NoError(t, err)
	defer archive.Close()
	dir := memoryDir(t)
	require.NoError(t, os.CopyFS(dir, archive))
	for replaced := 0; replaced <= 3; replaced++ {
		b, s := mustOpen(t, dir, smallMemTable)
		if replaced > 0 {
			putLarge(t, b, s, fmt.Sprint(replaced), replaced)
			compactAll(t, b, s)
		}
		for i := 1; i <= 3; i++ {
			requireLarge(t, s, fmt.Sprint(i), i)
		}
		if parts := countParts(b); parts != 4*(3-replaced) {
			t.Errorf("%d parts after %d values were replaced", parts, replaced)
		}
		requireValueFiles(t, b, replaced)
		mustClose(t, b)
	}
}

// TestClear opens a directory in which the removal of all records was interrupted.
func TestClear(t *testing.T) {
	step := proto.Zxid(100)
	if level.Short() {
		step = 10
	}
	dir := memoryDir(t)
	b, s := mustOpen(t, dir, smallMemTable)
	require.NoError(t, advance(s, 500, b.Commit))
	_, err := b.Sync()
	require.NoError(t, err)
	half := copyOpenDir(t, dir)
	cleared := b.state
	cleared.clearPending = true
	require.NoError(t, cleared.write(half))
	require.NoError(t, b.clear())
	requireValueFiles(t, b, 0)
	empty := copyOpenDir(t, dir)
	// Versions continue in the same process, and also after a kill and a new start.
	_, s = mustStore(t, b)
	require.Zero(t, s.Applied())
	require.NoError(t, advance(s, 50, b.Commit))
	begun := copyOpenDir(t, dir)
	require.NoError(t, b.Close())
	for dir, at := range map[string]proto.Zxid{half: 0, empty: 0, begun: 50, dir: 50} {
		for i := range proto.Zxid(3) {
			b, s := mustOpen(t, dir, smallMemTable)
			if s.Applied() != at+step*i {
				t.Fatalf("opened at %v, want %v", s.Applied(), at+step*i)
			}
			require.NoError(t, advance(s, at+step*(i+1), b.Commit))
			compare(t, s)
			if i == 1 { // as after a kill
				next := copyOpenDir(t, dir)
				b.Close()
				dir = next
				continue
			}
			require.NoError(t, b.Close())
		}
	}
}
