package storage

import (
	"bytes"
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/storage/filenames"
)

const (
	secondLog = "/data/version-2/log.b"
	markName  = filenames.HistoryEnd
	copyName  = filenames.HistoryEndCopy
)

// twoLogs returns the running store of a member. Its second log has the transactions 11 to 20.
func twoLogs(t *testing.T) (*vfs.Crashing, Options, *Store) {
	t.Helper()
	disk, opt := memberDisk(t)
	s, _, _, _ := restore(t, opt)
	for z := proto.Zxid(11); z <= 20; z++ {
		require.NoError(t, s.Log().Append(batchOf(z, z, 300)))
	}
	return disk, opt, s
}

// restoreOnce returns the last zxid of a history, or why it is damaged.
func restoreOnce(t *testing.T, opt Options) (last proto.Zxid, damage string) {
	t.Helper()
	s, _, _, res, err := tryRestore(t, opt)
	damage, damaged := CorruptionReason(err)
	if err != nil && !damaged {
		t.Fatalf("got %v, want nil or a corruption", err)
	}
	require.NoError(t, s.Close())
	return res.LastZxid, damage
}

func overwriteFrom(disk *vfs.Crashing, name string, at int, with byte) {
	b := disk.Contents(name)
	disk.SetContents(name, append(b[:at], bytes.Repeat([]byte{with}, len(b)-at)...))
}

func TestDamageDoesNotPassForACrash(t *testing.T) {
	remove := func(names ...string) func(*testing.T, *vfs.Crashing) {
		return func(t *testing.T, disk *vfs.Crashing) {
			for _, name := range names {
				changeFiles(t, disk, map[string]string{name: missingFile})
			}
		}
	}
	damages := map[string]func(*testing.T, *vfs.Crashing){
		"zeros":       func(_ *testing.T, d *vfs.Crashing) { overwriteFrom(d, secondLog, 2048, 0) },
		"junk":        func(_ *testing.T, d *vfs.Crashing) { overwriteFrom(d, secondLog, 2048, 0xa5) },
		"only zeros":  func(_ *testing.T, d *vfs.Crashing) { overwriteFrom(d, secondLog, 0, 0) },
		"cut":         func(_ *testing.T, d *vfs.Crashing) { d.SetContents(secondLog, d.Contents(secondLog)[:2048]) },
		"empty":       func(_ *testing.T, d *vfs.Crashing) { d.SetContents(secondLog, nil) },
		"missing":     remove("log.b"),
		"no snapshot": remove("snapshot.0"),
		"no logs":     remove("log.1", "log.b"),
		"nothing":     remove("log.1", "log.b", "snapshot.0"),
	}
	ends := map[string]func(*Store, *vfs.Crashing) error{
		"a stop and a power cut": func(s *Store, d *vfs.Crashing) error { defer d.Crash(); return s.Close() },
		"a sync and a power cut": func(s *Store, d *vfs.Crashing) error { defer d.Crash(); return s.SyncHistoryEnd() },
		"a kill":                 func(_ *Store, d *vfs.Crashing) error { d.Kill(); return nil },
	}
	for name, damage := range damages {
		for how, end := range ends {
			t.Run(name+" after "+how, func(t *testing.T) {
				disk, opt, s := twoLogs(t)
				require.NoError(t, end(s, disk))
				damage(t, disk)
				before := disk.Contents(secondLog)
				for range 2 {
					last, damage := restoreOnce(t, opt)
					require.NotEmpty(t, damage, "restored the history up to %v", last)
					// The second start has only the copy.
					changeFiles(t, disk, map[string]string{markName: "junk"})
				}
				if !bytes.Equal(disk.Contents(secondLog), before) {
					t.Error("the damaged log was changed")
				}
			})
		}
	}
}

// A mark that is out of date, or has been removed on purpose, is made anew.
func TestMarkThatDoesNotCount(t *testing.T) {
	for name, changes := range map[string]map[string]string{
		"missing":                              {markName: missingFile, copyName: missingFile},
		"another program has entered an epoch": {currentEpochName: "5"},
		"and has accepted it first":            {acceptedEpochName: "6", currentEpochName: "6"},
	} {
		t.Run(name, func(t *testing.T) {
			disk, opt, _ := twoLogs(t)
			disk.Kill()
			changeFiles(t, disk, changes)
			changeFiles(t, disk, map[string]string{"log.b": missingFile})
			readOnly := opt
			readOnly.FS = vfs.ReadOnly(disk)
			for _, opt := range []Options{readOnly, opt, opt} {
				if last, damage := restoreOnce(t, opt); last != 10 || damage != "" {
					t.Fatalf("got %v and %q, want ten transactions", last, damage)
				}
			}
			overwriteFrom(disk, "/data/version-2/log.1", 512, 0)
			_, damage := restoreOnce(t, opt)
			assert.NotEmpty(t, damage, "there is no new mark")
		})
	}
}

// A start that is interrupted must not make a mark count that another program has left behind.
func TestCrashWhileMarkIsOutOfDate(t *testing.T) {
	for changes, finished := 0, false; !finished; changes++ {
		for _, end := range []func(*vfs.Crashing){(*vfs.Crashing).Kill, (*vfs.Crashing).Crash} {
			disk, opt, _ := twoLogs(t)
			disk.Kill()
			changeFiles(t, disk, map[string]string{currentEpochName: "5", "log.b": missingFile})
			disk.CrashAfter(changes)
			s, err := Open(opt)
			if err == nil {
				_, err = s.Restore(&memImage{}, func(*proto.TxnHeader, []byte, []byte) error { return nil })
			}
			finished = err == nil
			end(disk)
			last, damage := restoreOnce(t, opt)
			require.EqualValues(t, 10, last, "after %d changes", changes)
			require.Empty(t, damage, "after %d changes", changes)
		}
	}
}

func TestMarkCostsNoSyncOfABatch(t *testing.T) {
	disk, opt := memberDisk(t)
	syncs := 0
	opt.FS = vfs.NewFaulty(disk, func(op vfs.Op, _ string) *vfs.Fault {
		if strings.HasPrefix(string(op), "sync") {
			syncs++
		}
		return nil
	})
	s, _, _, _ := restore(t, opt)
	err := errors.Join(s.Log().Append(batchOf(11, 11, 1)), s.SyncHistoryEnd())
	syncs = 0
	if err := errors.Join(err, s.Log().Append(batchOf(12, 13, 1))); err != nil || syncs != 1 {
		t.Errorf("got %d syncs and %v, want one", syncs, err)
	}
	if err := errors.Join(s.SyncHistoryEnd(), s.SyncHistoryEnd()); err != nil || syncs != 2 {
		t.Errorf("got %d syncs and %v, want one more for the mark", syncs, err)
	}
}

func TestFailedSyncOfMarkCountsUntilTheNextWrite(t *testing.T) {
	disk, opt := memberDisk(t)
	isBroken := false
	opt.FS = vfs.NewFaulty(disk, func(op vfs.Op, _ string) *vfs.Fault {
		if isBroken && op == vfs.OpSync {
			return &vfs.Fault{Err: syscall.EIO}
		}
		return nil
	})
	s, _, _, _ := restore(t, opt)
	require.NoError(t, s.Log().Append(batchOf(11, 11, 1)))
	isBroken = true
	for range 2 {
		assert.ErrorIs(t, s.SyncHistoryEnd(), syscall.EIO)
		isBroken = false
	}
	assert.NoError(t, errors.Join(s.Log().Append(batchOf(12, 12, 1)), s.SyncHistoryEnd()),
		"after another write")
}

// With forceSync=no a power cut takes away transactions, so nothing may vouch for them.
func TestNoMarkWithoutSyncs(t *testing.T) {
	disk, opt := memberDisk(t)
	opt.NoSync = true
	s, _, _, _ := restore(t, opt)
	require.NoError(t, errors.Join(s.Log().Append(batchOf(11, 12, 1)), s.Close()))
	assert.Nil(t, disk.Contents("/data/version-2/"+markName), "there is a mark")
}

func TestStartWithoutSpaceForMark(t *testing.T) {
	disk, opt := memberDisk(t)
	opt.FS = vfs.NewFaulty(disk, func(op vfs.Op, name string) *vfs.Fault {
		if op == vfs.OpWrite && strings.Contains(name, markName) {
			return &vfs.Fault{Err: syscall.ENOSPC}
		}
		return nil
	})
	s, _, _, _ := restore(t, opt)
	require.NoError(t, errors.Join(s.Truncate(5), s.Close()))
	if last, damage := restoreOnce(t, opt); last != 5 || damage != "" {
		t.Errorf("got %v and %q, want five transactions", last, damage)
	}
}

// A leader's snapshot can be older than the end of the history that it replaces.
func TestCrashWhileOlderSnapshotReplacesHistory(t *testing.T) {
	for changes, finished := 0, false; !finished; changes++ {
		disk, opt, s := twoLogs(t)
		require.NoError(t, s.SyncHistoryEnd())
		disk.CrashAfter(changes)
		err := errors.Join(s.BeginReplace(15), writeSnapshot(s, 15), s.EndReplace(15))
		finished = errors.Join(err, s.Log().Append(batchOf(16, 16, 1))) == nil
		disk.Crash()
		last, damage := restoreOnce(t, opt)
		require.GreaterOrEqual(t, last, proto.Zxid(15), "after %d changes", changes)
		require.Empty(t, damage, "after %d changes", changes)
	}
}

// A full disk cuts a write short after it has overwritten the trailer. The start must not need
// space for a copy of the whole log.
func TestMarkLimitsTheCopyOfALog(t *testing.T) {
	disk := vfs.NewCrashing(func(int) int { return 1 })
	opt := crashOptions(disk)
	s, _, _, _ := restore(t, opt)
	require.NoError(t, errors.Join(writeSnapshot(s, 0), s.Log().Append(batchOf(1, 1000, 500))))
	disk.Kill()
	const path = "/data/version-2/log.1"
	contents := disk.Contents(path)
	whole := bytes.LastIndex(contents, []byte(trailerMagic))
	disk.SetContents(path, contents[:whole])
	if last, damage := restoreOnce(t, opt); last != 1000 || damage != "" {
		t.Fatalf("got %v and %q, want all transactions", last, damage)
	}
	if copied := whole - disk.Length(path); copied < sectorSize*2 || copied > 2*largestPage {
		t.Errorf("%d of %d bytes have moved to a new log, want only the last page", copied, whole)
	}
	var tail Tail
	skip := func(*bufferedRecord) error { return nil }
	require.NoError(t, eachRecord(disk, path, s.opt.MaxRecord, skip, &tail))
	require.LessOrEqual(t, int(tail.Offset), whole/largestPage*largestPage,
		"a record that extends into the last page must move too")
}

func TestMarkAfterStartOnFullDisk(t *testing.T) {
	for _, hasMark := range []bool{true, false} {
		disk, opt, s := twoLogs(t)
		require.NoError(t, s.Close())
		if !hasMark {
			changeFiles(t, disk, map[string]string{markName: missingFile})
		}
		isFull := true
		opt.FS = vfs.NewFaulty(disk, func(op vfs.Op, _ string) *vfs.Fault {
			if isFull && op == vfs.OpCreate {
				return &vfs.Fault{Err: syscall.ENOSPC}
			}
			return nil
		})
		s, _, _, _ = restore(t, opt)
		isFull = false
		lost := "log.b"
		if !hasMark { // the first write must make one
			lost = "log.15"
			require.NoError(t, s.Log().Append(batchOf(21, 21, 300)))
		}
		require.NoError(t, s.Close())
		changeFiles(t, disk, map[string]string{lost: missingFile})
		if last, damage := restoreOnce(t, opt); damage == "" {
			t.Errorf("without %s the history ends at %v, want damage", lost, last)
		}
	}
}

// The first start reads a mark that the killed process has not synced.
func TestDetectedLossOutlastsAPowerFailure(t *testing.T) {
	disk, opt, _ := twoLogs(t)
	disk.Kill()
	overwriteFrom(disk, secondLog, 2048, 0)
	for range 2 {
		_, damage := restoreOnce(t, opt)
		require.NotEmpty(t, damage)
		disk.Crash()
	}
}
