package backend

import (
	"archive/zip"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/storage/backend/internal/badgerfiles"
	"zebu/test/harness/wait"
)

func setSegments(b *Backend, maxInline int, full int64) {
	b.writeMu.Lock()
	defer b.writeMu.Unlock()
	b.segments.maxInline, b.segments.full = maxInline, full
}

// useSmallSegments makes the history of request fill many segments, and memtables too.
func useSmallSegments(b *Backend) { setSegments(b, 1500, 50_000) }

// useNoSegments makes a Backend write as format 2 does.
func useNoSegments(b *Backend) { setSegments(b, math.MaxInt, 1) }

func listSegments(t *testing.T, dir string) []string {
	t.Helper()
	paths, err := badgerfiles.List(dir, "*"+segmentSuffix)
	require.NoError(t, err)
	return paths
}

func segmentBytes(t *testing.T, dir string) (sum int64) {
	t.Helper()
	for _, path := range listSegments(t, dir) {
		if info, err := os.Stat(path); err == nil {
			sum += info.Size()
		}
	}
	return sum
}

// openStore opens a directory and its key space, as the start of a server does.
func openStore(dir string, memTable int64) (*Backend, *mvcc.Store, error) {
	b, err := open(dir, nil, memTable)
	if err != nil {
		return nil, nil, err
	}
	s, err := mvcc.Open(b, mvcc.Options{})
	if err != nil {
		return nil, nil, errors.Join(err, b.Close())
	}
	return b, s, nil
}

const objectSize = 1000

func object(key int) []byte { return fmt.Appendf(nil, "%*d", objectSize, key) }

// putObjects gives each key from first to last in the given steps its object, in batches of ten.
func putObjects(t *testing.T, b *Backend, s *mvcc.Store, first, last, step int) {
	t.Helper()
	for key, n := first, 1; key <= last; key, n = key+step, n+1 {
		do(t, s, &pb.PutRequest{Key: fmt.Appendf(nil, "%04d", key), Value: object(key)})
		if n%10 == 0 {
			commitAll(t, b, s)
		}
	}
	commitAll(t, b, s)
}

var allKeys = &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}}

func requireObjects(t *testing.T, got *pb.RangeResponse, err error, n int) {
	t.Helper()
	if err != nil || len(got.Kvs) != n {
		t.Fatalf("%d keys, want %d: %v", len(got.GetKvs()), n, err)
	}
	for key, kv := range got.Kvs {
		if !bytes.Equal(kv.Value, object(key)) {
			t.Fatalf("key %d has the value %q", key, bytes.TrimSpace(kv.Value))
		}
	}
}

func requireStore(t *testing.T, s *mvcc.Store, n int) {
	t.Helper()
	got, err := s.Range(allKeys)
	requireObjects(t, got, err, n)
}

func TestBadgerGetsNoValues(t *testing.T) {
	const keys = 1000
	b, s := mustOpen(t, memoryDir(t), smallMemTable)
	putObjects(t, b, s, 0, keys-1, 1)
	mustClose(t, b)
	b, s = mustOpen(t, b.dir, smallMemTable)
	defer mustClose(t, b)
	requireStore(t, s, keys)
	const data = keys * objectSize
	if tables, values := b.tableBytes(), segmentBytes(t, b.dir); tables > data/8 || values > data*11/10 {
		t.Errorf("%d bytes in tables and %d in segments, for %d; "+
			"want at most 1/8 and 11/10 of that", tables, values, data)
	}
}

// TestSpaceLevelsOff replaces random keys many times, and never calls Collect or Sync. A tenth of
// the keys never change, so their segments become free only if they are moved.
func TestSpaceLevelsOff(t *testing.T) {
	const keys, full = 500, 20_000
	b, s := mustOpen(t, memoryDir(t), smallMemTable)
	setSegments(b, defaultMaxInline, full)
	putObjects(t, b, s, 0, keys-1, 1)
	g := rand.New(rand.NewPCG(1, 2))
	for range 10 {
		for range keys {
			if key := g.IntN(keys); key%10 != 0 {
				do(t, s, &pb.PutRequest{Key: fmt.Appendf(nil, "%04d", key), Value: object(key)})
			}
			if g.IntN(10) == 0 {
				commitAll(t, b, s)
			}
		}
		compactAll(t, b, s)
		wait.Until(t, "the segments to shrink", func() bool {
			return segmentBytes(t, b.dir) <= s.Size()*17/8+3*full
		})
	}
	requireStore(t, s, keys)
	mustClose(t, b)
	requireSameAsOpen(t, b.dir)
}

// TestMovesOnNearlyFullDisk has too little space to empty any segment, and then enough for one.
func TestMovesOnNearlyFullDisk(t *testing.T) {
	const keys, full = 1600, 400 * objectSize
	var size atomic.Int64 // of the disk, for segments
	size.Store(1 << 40)
	b := newBackend(vfs.OS, memoryDir(t), nil, smallMemTable)
	b.free = func(dir string) int64 {
		if b.db == nil {
			return -1
		}
		return minSpace + b.tableBytes() + b.stepBytes() + size.Load() - segmentBytes(t, dir)
	}
	require.NoError(t, b.open(smallMemTable))
	defer mustClose(t, b)
	_, s := mustStore(t, b)
	setSegments(b, defaultMaxInline, full)
	putObjects(t, b, s, 0, keys-1, 1)
	putObjects(t, b, s, 0, keys-1, 4)
	compactAll(t, b, s)
	before := segmentBytes(t, b.dir)

	size.Store(before + full/2)
	requireNoSpace(t, b.collectSegments())
	if got := segmentBytes(t, b.dir); got > before {
		t.Errorf("the segments have grown from %d to %d bytes", before, got)
	}
	size.Store(before + full)
	require.NoError(t, b.collectSegments())
	if got := segmentBytes(t, b.dir); got > s.Size() {
		t.Errorf("%d bytes in segments, for %d", got, s.Size())
	}
	requireStore(t, s, keys)
}

// TestViewKeepsSegments reads through a view after all its values have been moved or deleted.
func TestViewKeepsSegments(t *testing.T) {
	const keys = 100
	b, s := mustOpen(t, memoryDir(t), smallMemTable)
	defer mustClose(t, b)
	putObjects(t, b, s, 0, keys-1, 1)
	first := listSegments(t, b.dir)[0]
	read, err := s.StartRange(allKeys)
	require.NoError(t, err)
	putObjects(t, b, s, 0, keys-1, 2)
	compactAll(t, b, s)
	require.NoError(t, b.collectSegments())
	got, err := read.Finish()
	requireObjects(t, got, err, keys)
	b.removeObsoleteFiles()
	left := listSegments(t, b.dir)
	require.Len(t, left, 1)
	assert.NotEqual(t, first, left[0])
	requireStore(t, s, keys)
}

// TestIdleSharedViewKeepsNothing moves values after the last read and the last batch.
func TestIdleSharedViewKeepsNothing(t *testing.T) {
	b, s := mustOpen(t, memoryDir(t), smallMemTable)
	shared := &Shared{Backend: b}
	defer shared.Close()
	putObjects(t, b, s, 0, 9, 1)
	putObjects(t, b, s, 0, 9, 2)
	compactAll(t, b, s)
	shared.View().Close()
	require.NoError(t, b.collectSegments())
	wait.Until(t, "the old segment to go", func() bool {
		b.removeObsoleteFiles()
		return len(listSegments(t, b.dir)) == 1
	})
}

// TestSegmentStaysUntilSync deletes all values of a segment. A crash may still undo that.
func TestSegmentStaysUntilSync(t *testing.T) {
	b, s := mustOpen(t, memoryDir(t), smallMemTable)
	defer mustClose(t, b)
	setSegments(b, defaultMaxInline, objectSize)
	putObjects(t, b, s, 0, 0, 1)
	putObjects(t, b, s, 0, 0, 1)
	compactAll(t, b, s)
	for _, want := range []int{2, 1} {
		b.removeObsoleteFiles()
		if got := listSegments(t, b.dir); len(got) != want {
			t.Errorf("segments %v, want %d", got, want)
		}
		mustSync(t, b)
	}
}

// TestSegmentsAndPowerLoss lets the power fail at each step of a batch in a new segment, of one
// that is appended, and of a move. Badger's own files lose nothing, which is the worst case.
func TestSegmentsAndPowerLoss(t *testing.T) {
	for step, done := 0, false; !done; step++ {
		for _, loss := range []func(int) int{func(int) int { return 0 }, func(n int) int { return n - 1 }} {
			dir, disk := memoryDir(t), vfs.NewCrashing(loss)
			require.NoError(t, disk.MkdirAll(dir))
			reopen := func() (*Backend, *mvcc.Store) {
				b, err := openWithValuesOn(disk, dir, nil, smallMemTable)
				require.NoError(t, err, "step %d", step)
				return mustStore(t, b)
			}
			b, s := reopen()
			putObjects(t, b, s, 0, 3, 1)
			putObjects(t, b, s, 0, 0, 1)
			compactAll(t, b, s)
			mustClose(t, b)
			b, s = reopen()
			disk.CrashAfter(step)
			keys := 4
			for keys < 6 && b.Commit(put(t, s, fmt.Sprintf("%04d", keys), object(keys))) == nil {
				keys++
			}
			done = keys == 6 && b.collectSegments() == nil && len(disk.Files(dir)) == 1
			_ = b.Close() // the files of values may be gone
			disk.Crash()
			b, s = reopen()
			requireStore(t, s, keys)
			mustClose(t, b)
		}
	}
}

// TestSegmentErrors checks that a batch can be committed again after the disk was full, but not
// after a failed sync.
func TestSegmentErrors(t *testing.T) {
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
	putObjects(t, b, s, 0, 0, 1)
	batch := put(t, s, "0001", object(1))
	cause = syscall.ENOSPC
	for _, failing = range []vfs.Op{vfs.OpWrite, vfs.OpSync} {
		requireNoSpace(t, b.Commit(batch))
	}
	failing = ""
	require.NoError(t, b.Commit(batch))
	s.BatchCommitted(batch)
	requireStore(t, s, 2)
	if err := b.freeObsolete(0); err != nil || len(listSegments(t, b.dir)) != 2 {
		t.Errorf("segments %v, want one for each value: %v", listSegments(t, b.dir), err)
	}

	batch = put(t, s, "0002", object(2))
	cause = syscall.EIO
	for _, failing = range []vfs.Op{vfs.OpSync, ""} {
		if err := b.Commit(batch); !errors.Is(err, syscall.EIO) {
			t.Errorf("%v, want the error of the sync", err)
		}
	}
}

// TestRetriesLeaveNoSegments repeats a batch, as a server does while a quota refuses its writes.
func TestRetriesLeaveNoSegments(t *testing.T) {
	disk := vfs.NewFaulty(vfs.OS, func(op vfs.Op, _ string) *vfs.Fault {
		if op == vfs.OpWrite {
			return &vfs.Fault{Err: syscall.EDQUOT}
		}
		return nil
	})
	b, err := openWithValuesOn(disk, memoryDir(t), nil, smallMemTable)
	require.NoError(t, err)
	defer mustClose(t, b)
	_, s := mustStore(t, b)
	batch := put(t, s, "0000", object(0))
	for range 3 {
		requireNoSpace(t, b.Commit(batch))
	}
	left := listSegments(t, b.dir)
	assert.Empty(t, left)
	assert.Empty(t, b.segments.all())
}

func TestDamagedSegment(t *testing.T) {
	for name, damage := range map[string]func(path string) error{
		"missing": os.Remove,
		"short":   func(path string) error { return os.Truncate(path, 5*objectSize) },
		"changed": func(path string) error { return os.WriteFile(path, make([]byte, 20*objectSize), 0) },
	} {
		b, s := mustOpen(t, memoryDir(t), smallMemTable)
		putObjects(t, b, s, 0, 9, 1)
		putObjects(t, b, s, 0, 0, 1)
		compactAll(t, b, s)
		path := listSegments(t, b.dir)[0]
		require.NoError(t, damage(path))
		var errs []error
		if name != "missing" { // the file is still open
			_, err := s.Range(allKeys)
			errs = append(errs, err, b.collectSegments())
		}
		dir := copyOpenDir(t, b.dir)
		mustClose(t, b)
		errs = append(errs, Check(dir))
		_, _, err := openStore(dir, smallMemTable)
		for i, err := range append(errs, err) {
			assert.ErrorIs(t, err, mvcc.ErrDamaged, "%s, error %d", name, i)
			assert.Contains(t, err.Error(), filepath.Base(path), "%s, error %d", name, i)
		}
	}
}

// TestFormat2 opens a directory of a server of commit 684963d, which was killed. Keys 0000 to 0019
// have their objects, ten in a table and ten in a log. Key 0020 was deleted, and had a large value.
func TestFormat2(t *testing.T) {
	archive, err := zip.OpenReader("testdata/format2.zip")
	require.NoError(t, err)
	defer archive.Close()
	dir := memoryDir(t)
	require.NoError(t, os.CopyFS(dir, archive))
	requireFormat := func(want byte) {
		t.Helper()
		if got := readFiles(t, dir)[stateName][len(stateMagic)]; got != want {
			t.Errorf("format %d, want %d", got, want)
		}
	}
	requireSameAsOpen(t, dir)
	requireFormat(plainVersion) // older versions can still open it
	b, s := mustOpen(t, dir, memTableSize)
	requireStore(t, s, 20)
	requireValueFiles(t, b, 1)
	putObjects(t, b, s, 0, 19, 2)
	requireFormat(segmentsVersion)
	compactAll(t, b, s)
	mustClose(t, b)
	requireFormat(segmentsVersion)
	b, s = mustOpen(t, dir, memTableSize)
	defer mustClose(t, b)
	requireStore(t, s, 20)
	requireValueFiles(t, b, 0)
}

// TestNewerFormat checks that a directory of a later version does not count as damaged.
func TestNewerFormat(t *testing.T) {
	b, _ := mustOpen(t, memoryDir(t), smallMemTable)
	mustClose(t, b)
	newer := readFiles(t, b.dir)[stateName][:stateLen-4]
	newer[len(stateMagic)] = segmentsVersion + 1
	newer = binary.BigEndian.AppendUint32(newer, crc32.Checksum(newer, castagnoli))
	dirContents{stateName: newer}.write(t, b.dir)
	_, err := Open(b.dir, nil)
	require.Error(t, err)
	assert.NotErrorIs(t, err, mvcc.ErrDamaged)
	assert.Contains(t, err.Error(), "newer version")
}
