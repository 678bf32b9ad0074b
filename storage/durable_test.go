package storage

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/proto"
)

// TestFailedSync makes a sync fail. The next process can read data from the cache that is not on
// disk. This data must still exist after a power failure at any later time. Transactions that were
// acknowledged before must never be lost.
func TestFailedSync(t *testing.T) {
	for _, size := range []int{10, 700, 3000, 30_000} {
		for crashAt := -1; crashAt < 12; crashAt++ {
			disk := vfs.NewCrashing(rand.New(rand.NewPCG(uint64(size), uint64(crashAt))).IntN)
			opt := options("/data")
			opt.FS = disk
			populate(t, opt, 5, 1)
			s, _, _, _ := restore(t, opt)
			for z := proto.Zxid(6); z <= 12; z += 2 {
				require.NoError(t, s.Log().Append(batchOf(z, z+1, size)))
			}
			disk.FailSyncs(true)
			require.ErrorIs(t, s.Log().Append(batchOf(14, 15, size)), syscall.EIO)
			disk.FailSyncs(false)
			disk.Kill()

			least := proto.Zxid(13)
			disk.CrashAfter(crashAt)
			s, err := Open(opt)
			if err == nil {
				var info Restored
				if info, err = s.Restore(&memImage{}, func(*proto.TxnHeader, []byte, []byte) error { return nil }); err == nil {
					least = info.LastZxid
				}
			}
			if crashAt < 0 && (err != nil || least != 15) {
				t.Errorf("size %d: the next process has read up to %v: %v, want 15",
					size, least, err)
			}
			disk.Crash()
			_, _, log, info := restore(t, opt)
			if info.LastZxid < least || !slices.Equal(log.zxids, zxids(1, info.LastZxid)) {
				t.Errorf("size %d, power cut after %d changes: %v is left of %v", size, crashAt, log.zxids, least)
			}
		}
	}
}

// TestStartCopiesOnlyWhatMayBeLost checks that a start copies no transactions after a clean stop,
// or after a crash of the process if the last batch was synced.
func TestStartCopiesOnlyWhatMayBeLost(t *testing.T) {
	disk := memDisk().(*vfs.Crashing)
	opt := options("/data")
	opt.FS = disk
	populate(t, opt, 100, 10)
	s, _, _, _ := restore(t, opt)
	require.NoError(t, s.Log().Append(batchOf(101, 200, 2000)))
	disk.Kill()
	opt.FS = vfs.NewFaulty(disk, func(op vfs.Op, name string) *vfs.Fault {
		if op == vfs.OpCreate && strings.Contains(name, logPrefix) {
			t.Errorf("%s was created", name)
		}
		return nil
	})
	_, _, log, _ := restore(t, opt)
	assert.Equal(t, zxids(1, 200), log.zxids)
}

// TestReadErrorIsNotTheEnd makes each read of a log fail in turn. Restore must return the error.
func TestReadErrorIsNotTheEnd(t *testing.T) {
	disk := memDisk().(*vfs.Crashing)
	opt := options("/data")
	opt.FS = disk
	populate(t, opt, 300, 10)
	base := contents(t, disk, "/data/version-2/log.1")
	for _, log := range [][]byte{base, withoutTrailers(t, base), base[:len(base)-700], withoutTrailers(t, base)[:len(base)-700]} {
		for nth, failed := 1, true; failed; nth++ {
			name := "/data/version-2/log.1"
			f, err := disk.Create(name)
			if err == nil {
				_, err = f.Write(log)
			}
			require.NoError(t, err)
			removeMark(t, opt)
			reads := 0
			failed = false
			opt.FS = vfs.NewFaulty(disk, func(op vfs.Op, file string) *vfs.Fault {
				if op == vfs.OpRead && file == name {
					reads++
					if reads == nth || reads == nth+1 { // a failed read is repeated
						failed = true
						return &vfs.Fault{Err: syscall.EIO}
					}
				}
				return nil
			})
			s, _, _, info, err := tryRestore(t, opt)
			if (failed && !errors.Is(err, syscall.EIO)) || (!failed && err != nil) {
				t.Errorf("read %d fails: %t: restored up to %v: %v, "+
					"want EIO if it fails, and else nil", nth, failed, info.LastZxid, err)
			}
			if err := s.Close(); err != nil && !errors.Is(err, ErrClosed) {
				t.Fatalf("got %v, want nil or ErrClosed", err)
			}
		}
	}
}

// TestLogEndsWhereTheNextBegins reads a log that ends with damaged transactions. After a crash,
// ZooKeeper has written them again to the next log.
func TestLogEndsWhereTheNextBegins(t *testing.T) {
	opt := options("/data")
	opt.FS = memDisk()
	populate(t, opt, 5, 1)
	s, _, _, _ := restore(t, opt)
	require.NoError(t, errors.Join(s.Log().Append(batchOf(6, 9, 100)), s.Close()))
	old := contents(t, opt.FS, "/data/version-2/log.1")
	remains := contents(t, opt.FS, "/data/version-2/log.6")[fileHeaderSize:]
	remains[20] ^= 1
	f, err := opt.FS.Create("/data/version-2/log.1")
	require.NoError(t, err)
	old = bytes.TrimRight(withoutTrailers(t, old), "\x00")
	_, err = f.Write(append(old, remains...))
	require.NoError(t, err)
	_, _, log, _ := restore(t, opt)
	assert.Equal(t, zxids(1, 9), log.zxids)
	rep, err := VerifyLog(opt.FS, "/data/version-2/log.1", "/data/version-2/log.6", opt.MaxRecord)
	require.NoError(t, err)
	assert.EqualValues(t, 5, rep.Last)
	assert.Equal(t, int64(len(old)), rep.Tail.Offset)
	_, err = VerifyLog(opt.FS, "/data/version-2/log.1", "", opt.MaxRecord)
	assert.Error(t, err, "VerifyLog finds no damage without the next log")
}

// TestHeaderThatWasNeverSynced begins with a log that has only a header, which is not durable.
// A power cut during the next start must not make that log look damaged.
func TestHeaderThatWasNeverSynced(t *testing.T) {
	for run := range 1000 {
		disk := vfs.NewCrashing(rand.New(rand.NewPCG(uint64(run), 0)).IntN)
		opt := options("/data")
		opt.FS = disk
		populate(t, opt, 5, 1)
		s, _, _, _ := restore(t, opt)
		disk.CrashAfter(2) // the log is created, and its header is written
		if err := s.Log().Append(batchOf(6, 6, 10)); err == nil {
			t.Fatal("got no error, want that of the header's sync")
		}
		disk.Kill()

		disk.CrashAfter(run % 10)
		if s, err := Open(opt); err == nil {
			_, _ = s.Restore(&memImage{}, func(*proto.TxnHeader, []byte, []byte) error { return nil })
		}
		disk.Crash()
		if _, _, _, info, err := tryRestore(t, opt); err != nil || info.LastZxid != 5 {
			t.Fatalf("run %d: got transactions up to %v and the error %v, want 5 and none",
				run, info.LastZxid, err)
		}
	}
}

// TestReadErrorInSnapshotIsKept makes each read of the only snapshot fail in turn. The error must
// not be taken for wrong contents.
func TestReadErrorInSnapshotIsKept(t *testing.T) {
	for _, compression := range []string{CompressNone, CompressGzip, CompressSnappy} {
		disk := memDisk()
		opt := options("/data")
		opt.FS, opt.Compression = disk, compression
		populate(t, opt, 5, 1)
		for nth, failed := 1, true; failed; nth++ {
			reads := 0
			opt.FS = vfs.NewFaulty(disk, func(op vfs.Op, file string) *vfs.Fault {
				if op != vfs.OpRead || !strings.Contains(file, snapshotPrefix) {
					return nil
				}
				reads++
				if reads != nth && reads != nth+1 { // a failed read is repeated
					return nil
				}
				return &vfs.Fault{Err: syscall.EIO}
			})
			s, _, _, _, err := tryRestore(t, opt)
			failed = reads >= nth
			if err != nil && !errors.Is(err, syscall.EIO) {
				t.Errorf("compression %q, read %d: got %v, want EIO", compression, nth, err)
			}
			_ = s.Close()
		}
	}
}
