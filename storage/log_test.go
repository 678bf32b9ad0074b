package storage

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/test/harness/must"
)

func zxids(first, last proto.Zxid) []proto.Zxid {
	var z []proto.Zxid
	for ; first <= last; first++ {
		z = append(z, first)
	}
	return z
}

func TestAppendedTransactionsAreRestored(t *testing.T) {
	opt := options(t.TempDir())
	populate(t, opt, 100, 7)
	s, _, log, res := restore(t, opt)
	require.Equal(t, zxids(1, 100), log.zxids)
	require.EqualValues(t, 100, res.LastZxid)
	require.Equal(t, 100, res.Txns)
	require.True(t, res.HasSnapshot)
	require.False(t, res.Empty)
	for i, got := range log.txns {
		if !bytes.Equal(got, txn(proto.Zxid(i+1), 50)) {
			t.Fatalf("transaction %d differs", i+1)
		}
	}
	// After a restart, the log continues in a new file, as in ZooKeeper.
	require.NoError(t, s.Log().Append(batchOf(101, 103, 5)))
	_, err := os.Stat(filepath.Join(opt.DataDir, versionDir, "log.65"))
	assert.NoError(t, err)
	_ = s.Close()
	_, _, log, _ = restore(t, opt)
	assert.Equal(t, zxids(1, 103), log.zxids)
}

func TestLogFileSize(t *testing.T) {
	opt := DefaultOptions(t.TempDir())
	s, _, _, _ := restore(t, opt)
	require.NoError(t, s.Log().Append(batchOf(1, 1, 10)))
	size := func() int64 {
		st, err := os.Stat(filepath.Join(opt.DataDir, versionDir, "log.1"))
		require.NoError(t, err)
		return st.Size()
	}
	if want := int64(16 + 4<<20); size() != want {
		t.Errorf("size %d, want %d", size(), want)
	}
	s.Log().Roll()
	if want := trailerOffset(s.Log().pos) + trailerSize; size() != want {
		t.Errorf("size %d after Roll, want %d", size(), want)
	}
}

// The first batch after a start must not wait for a large preallocation. A busy log gets the whole
// size, also in a new file.
func TestFirstPreallocationsAreSmall(t *testing.T) {
	const mib = 1 << 20
	opt := DefaultOptions(t.TempDir())
	opt.PreallocBytes, opt.NoSync, opt.TrustEmpty = 10*mib, true, true
	s, _, _, _ := restore(t, opt)
	last := proto.Zxid(0)
	appendAndMeasure := func() int64 {
		last++
		require.NoError(t, s.Log().Append(batchOf(last, last, mib/2-1000)))
		return must.Get(os.Stat(s.Log().name))(t).Size() / mib
	}
	var sizes []int64
	for range 22 {
		sizes = append(sizes, appendAndMeasure())
	}
	assert.Equal(t, []int64{4, 8, 10, 20}, slices.Compact(sizes), "MiB")
	s.Log().Roll()
	assert.EqualValues(t, 10, appendAndMeasure(), "MiB in the next file")

	require.NoError(t, s.Close())
	s, _, log, _ := restore(t, opt)
	assert.Equal(t, zxids(1, last), log.zxids)
	assert.EqualValues(t, 4, appendAndMeasure(), "MiB after a restart")
}

func TestBatchLargerThanThePreallocation(t *testing.T) {
	opt := options(t.TempDir())
	s, _, _, _ := restore(t, opt)
	require.NoError(t, s.Log().Append(batchOf(1, 3, 200_000)))
	require.NoError(t, s.Log().Append(batchOf(4, 400, 1000)))
	_ = s.Close()
	opt.TrustEmpty = true
	_, _, log, _ := restore(t, opt)
	assert.Equal(t, zxids(1, 400), log.zxids)
}

func TestRollAndSizeLimit(t *testing.T) {
	opt := options(t.TempDir())
	opt.LogSizeLimit = 1000
	s, _, _, _ := restore(t, opt)
	for z := proto.Zxid(1); z <= 30; z++ {
		require.NoError(t, s.Log().Append(batchOf(z, z, 50)))
	}
	if got := s.Log().Size(); got < 30*(50+minTxnSize) {
		t.Errorf("size %d counts too little", got)
	}
	s.Log().Roll()
	assert.Zero(t, s.Log().Size())
	assert.EqualValues(t, 30, s.Log().Last())
	require.NoError(t, s.Log().Append(batchOf(31, 31, 50)))
	_ = s.Close()
	logs, _ := list(vfs.OS, s.logDir, logPrefix)
	require.GreaterOrEqual(t, len(logs), 4)
	assert.EqualValues(t, 31, logs[len(logs)-1].zxid)
	opt.TrustEmpty = true
	_, _, log, _ := restore(t, opt)
	assert.Equal(t, zxids(1, 31), log.zxids)
}

func TestAppendRejectsGaps(t *testing.T) {
	const e1, e2 = proto.Zxid(1) << 32, proto.Zxid(2) << 32
	for _, c := range []struct {
		last, next proto.Zxid
		ok         bool
	}{
		{5, 6, true}, {5, 7, false}, {5, 5, false}, {5, 4, false},
		{5, e1 + 1, true}, {5, e1, true}, {5, e1 + 2, false}, {e1 + 7, e2 + 1, true}, {e2, e2 + 1, true},
		{e2 + 1, e1 + 2, false}, {e1 + 0xffffffff, e2, true},
	} {
		assert.Equal(t, c.ok, Follows(c.last, c.next), "Follows(%v, %v)", c.last, c.next)
	}
	s, _, _, _ := restore(t, options(t.TempDir()))
	var b Batch
	b.Add(1, txn(1, 1))
	b.Add(3, txn(3, 1))
	require.Error(t, s.Log().Append(&b), "a batch with a gap was appended")
	assert.Error(t, s.Log().Append(batchOf(1, 1, 1)), "the log took a batch after an error")
	logs, _ := list(vfs.OS, s.logDir, logPrefix)
	assert.Empty(t, logs)
}

func TestBatch(t *testing.T) {
	var b Batch
	if b.Len() != 0 || b.Bytes() != 0 || b.Last() != 0 {
		t.Error("the zero batch is not empty")
	}
	b.Add(1, txn(1, 3))
	_ = append(b.Begin(), "abandoned"...)
	b.End(append(b.Begin(), txn(2, 4)...), 2)
	var got []proto.Zxid
	for z, x := range b.Txns {
		got = append(got, z)
		if !bytes.Equal(x, txn(z, int(z)+2)) {
			t.Errorf("transaction %v is %x, want %x", z, x, txn(z, int(z)+2))
		}
	}
	assert.Equal(t, zxids(1, 2), got)
	assert.Equal(t, 2, b.Len())
	assert.EqualValues(t, 2, b.Last())
	assert.Equal(t, len(b.seal()), b.Bytes())
	b.Reset()
	if b.Len() != 0 || b.Bytes() != 0 || len(b.seal()) != 0 {
		t.Error("Reset left something")
	}
}

// TestAppendFailures makes an operation fail. All later appends must fail too. After a restart, all
// acknowledged transactions must exist, possibly more, and there must be no gap.
func TestAppendFailures(t *testing.T) {
	for _, c := range []struct {
		op    vfs.Op
		nth   int // which operation of that type on a log fails, counted from 1
		fault vfs.Fault
	}{
		{vfs.OpWrite, 1, vfs.Fault{Err: syscall.ENOSPC}},
		{vfs.OpWrite, 1, vfs.Fault{Err: syscall.ENOSPC, Short: 7}},
		{vfs.OpWrite, 2, vfs.Fault{Err: syscall.ENOSPC, Short: 0}},
		{vfs.OpWrite, 2, vfs.Fault{Err: syscall.EIO, Short: 5}},
		{vfs.OpWrite, 5, vfs.Fault{Err: syscall.ENOSPC, Short: 0}},
		{vfs.OpWrite, 5, vfs.Fault{Err: syscall.ENOSPC, Short: 1}},
		{vfs.OpWrite, 5, vfs.Fault{Err: syscall.ENOSPC, Short: 11}},
		{vfs.OpWrite, 5, vfs.Fault{Err: syscall.ENOSPC, Short: 60}},
		{vfs.OpWrite, 5, vfs.Fault{Err: syscall.ENOSPC, Short: 200}},
		{vfs.OpWrite, 5, vfs.Fault{Err: syscall.ENOSPC, Short: 1 << 20}},
		{vfs.OpSync, 1, vfs.Fault{Err: syscall.EIO}},
		{vfs.OpSync, 6, vfs.Fault{Err: syscall.EIO}},
		{vfs.OpSyncDir, 1, vfs.Fault{Err: syscall.EIO}},
		{vfs.OpCreate, 1, vfs.Fault{Err: syscall.EMFILE}},
		{vfs.OpPreallocate, 1, vfs.Fault{Err: syscall.EIO}},
	} {
		opt := options(t.TempDir())
		populate(t, opt, 10, 10)
		count, failing := 0, false
		opt.FS = vfs.NewFaulty(vfs.OS, func(op vfs.Op, name string) *vfs.Fault {
			if failing && op == c.op {
				count++
				if count == c.nth {
					return &c.fault
				}
			}
			return nil
		})
		s, _, _, _ := restore(t, opt)
		failing = true
		acked, failed := proto.Zxid(10), false
		for z := proto.Zxid(11); z < 41; z += 3 {
			err := s.Log().Append(batchOf(z, z+2, 40))
			if err == nil && failed {
				t.Fatalf("%+v: append succeeded after a failure", c)
			}
			if err == nil {
				acked = z + 2
				continue
			}
			failed = true
			assert.ErrorIs(t, err, c.fault.Err, "%+v", c)
		}
		require.True(t, failed, "%+v: nothing failed", c)
		failing = false
		_ = s.Close()
		s, _, log, res := restore(t, opt)
		if res.LastZxid < acked || !slices.Equal(log.zxids, zxids(1, res.LastZxid)) {
			t.Errorf("%+v: acknowledged %v, restored %v; "+
				"want all that was acknowledged, without gaps", c, acked, log.zxids)
		}
		err := s.Log().Append(batchOf(res.LastZxid+1, res.LastZxid+1, 40))
		assert.NoError(t, err, "%+v: after the restart", c)
		_ = s.Close()
		if _, _, _, again := restore(t, opt); again.LastZxid != res.LastZxid+1 {
			t.Errorf("%+v: second restart ends at %v, want %v", c, again.LastZxid, res.LastZxid+1)
		}
	}
}

func TestNoSpaceToPreallocateIsNoFailure(t *testing.T) {
	for _, answer := range []syscall.Errno{syscall.ENOSPC, syscall.EDQUOT, syscall.EOPNOTSUPP, syscall.ENOSYS} {
		opt := options("/data")
		opt.FS = vfs.NewFaulty(memDisk(), func(op vfs.Op, _ string) *vfs.Fault {
			if op == vfs.OpPreallocate {
				return &vfs.Fault{Err: answer}
			}
			return nil
		})
		populate(t, opt, 10, 3)
		_, _, log, _ := restore(t, opt)
		assert.Equal(t, zxids(1, 10), log.zxids, "%v", answer)
	}
}

// padded returns the contents of a closed log, followed by the zeros that would remain after a
// crash.
func padded(t *testing.T, name string) []byte {
	t.Helper()
	return append(readFile(t, name), make([]byte, 64<<10)...)
}

func TestCorruptLogs(t *testing.T) {
	flip := func(at int) func([]byte) []byte {
		return func(b []byte) []byte { b[at] ^= 0x10; return b }
	}
	// size of a record that populate writes
	const rec = frameSize + minTxnSize + 4 + 2 + 4 + 50 + 4 + eorSize
	at := func(i, off int) int { return fileHeaderSize + (i-1)*rec + off }
	for _, c := range []struct {
		name string
		do   func([]byte) []byte
		last proto.Zxid // 0 if the log is refused
		want string     // part of the error
	}{
		{"checksum in the middle", flip(at(5, 7)), 0, "checksum"},
		{"data in the middle", flip(at(5, 60)), 0, "was durable"},
		{"length in the middle, too long", flip(at(5, 8)), 0, "length"},
		{"length in the middle, still inside", flip(at(5, 10)), 0, "was durable"},
		{"end mark in the middle", flip(at(5, rec-1)), 0, "was durable"},
		{"record in the middle zeroed, less than a sector", func(b []byte) []byte { clear(b[at(6, 0):at(7, 0)]); return b }, 0, "length 0"},
		{"data of the last record", flip(at(10, 60)), 0, "checksum"},
		{"end mark of the last record", flip(at(10, rec-1)), 0, "ends with 0x52"},
		{"length of the last record", flip(at(10, 9)), 0, "was durable"},
		{"cut in the last record", func(b []byte) []byte { return b[:at(10, 30)] }, 9, ""},
		{"cut in the last frame", func(b []byte) []byte { return b[:at(10, 5)] }, 9, ""},
		{"cut at a record's end", func(b []byte) []byte { return b[:at(10, 0)] }, 9, ""},
		{"last record half zeros", func(b []byte) []byte { clear(b[at(10, 40):]); return b }, 9, ""},
		{"garbage after the end", func(b []byte) []byte { copy(b[at(11, 0):], "garbage"); return b }, 10, ""},
		{"garbage far after the end", func(b []byte) []byte { copy(b[at(11, 9000):], "garbage"); return b }, 10, ""},
		{"no records", func(b []byte) []byte { return b[:fileHeaderSize] }, -1, ""},
		{"half a header", func(b []byte) []byte { return b[:7] }, -1, ""},
		{"empty file", func([]byte) []byte { return nil }, -1, ""},
		{"only zeros", func(b []byte) []byte { clear(b); return b }, -1, ""},
		{"header of zeros", func(b []byte) []byte { clear(b[:fileHeaderSize]); return b }, 0, "no file header"},
		{"magic", flip(2), 0, "magic"},
		{"version", flip(7), 0, "version"},
	} {
		t.Run(c.name, func(t *testing.T) {
			opt := options(t.TempDir())
			populate(t, opt, 10, 10)
			name := filepath.Join(opt.DataDir, versionDir, "log.1")
			removeMark(t, opt)
			require.NoError(t, os.WriteFile(name, c.do(padded(t, name)), 0o644))
			s, _, log, res, err := tryRestore(t, opt)
			if c.last == 0 {
				var corrupt *CorruptError
				if !errors.As(err, &corrupt) || corrupt.File != name || !strings.Contains(err.Error(), c.want) {
					t.Fatalf("error %v, restored up to %v; want a corruption of %s with %q",
						err, res.LastZxid, name, c.want)
				}
				assert.Error(t, s.Log().Append(batchOf(res.LastZxid+1, res.LastZxid+1, 1)),
					"appended to a log that was refused")
				return
			}
			require.NoError(t, err)
			if want := max(c.last, 0); res.LastZxid != want || !slices.Equal(log.zxids, zxids(1, want)) {
				t.Fatalf("restored %v, want 1 to %v", log.zxids, want)
			}
			require.NoError(t, s.Log().Append(batchOf(res.LastZxid+1, 12, 50)))
			_ = s.Close()
			_, _, log, _ = restore(t, opt)
			assert.Equal(t, zxids(1, 12), log.zxids)
		})
	}
}

func TestFsyncIsReported(t *testing.T) {
	opt := options(t.TempDir())
	n := 0
	opt.OnFsync = func(time.Duration) { n++ }
	populate(t, opt, 10, 2)
	if n != 6 {
		t.Errorf("got %d syncs, want 6: for the header and for 5 batches", n)
	}
	opt = options(t.TempDir())
	opt.NoSync = true
	var synced []string
	opt.FS = vfs.NewFaulty(vfs.OS, func(op vfs.Op, name string) *vfs.Fault {
		if op == vfs.OpSync || (op == vfs.OpSyncDir && strings.HasSuffix(name, versionDir)) {
			synced = append(synced, filepath.Base(name))
		}
		return nil
	})
	populate(t, opt, 10, 2)
	assert.Equal(t, []string{versionDir, copyName + ".tmp", versionDir}, synced,
		"with NoSync, only the record that there are logs is synced")
}

// Txns yields the transactions in order. txn shares the memory of the batch and is valid until
// [Batch.Reset].
func (b *Batch) Txns(yield func(z proto.Zxid, txn []byte) bool) {
	for i, t := range b.txns {
		if !yield(t.zxid, b.Txn(i)) {
			return
		}
	}
}

// askingFile records the size of a preallocation, and takes no space.
type askingFile struct {
	vfs.File
	size int64
}

func (f *askingFile) Preallocate(size int64) error {
	f.size = size
	return nil
}

func TestPreallocationLeavesSpaceForSnapshots(t *testing.T) {
	opt, f := Options{PreallocBytes: 1 << 62}, &askingFile{}
	l := Log{opt: &opt, dir: t.TempDir(), isOnDisk: true, f: f, appended: firstPrealloc}
	if vfs.FreeBytes(l.dir) < 0 {
		t.Skip("the free space is unknown")
	}
	require.NoError(t, l.extend(1))
	assert.Less(t, f.size, opt.PreallocBytes/preallocShare)
}
