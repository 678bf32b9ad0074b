package storage

import (
	"errors"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/storage/historyend"
)

func TestErrorAtOpeningAMarkIsNoDamage(t *testing.T) {
	for dir, name := range map[string]string{"/data": copyName, "/log": markName} {
		failing := ""
		failOnce := func(op vfs.Op, name string) *vfs.Fault {
			if op != vfs.OpOpen || name != failing {
				return nil
			}
			failing = ""
			return &vfs.Fault{Err: syscall.EMFILE}
		}
		opt := options("/data")
		opt.LogDir = "/log"
		opt.FS = vfs.NewFaulty(vfs.NewCrashing(func(int) int { return 0 }), failOnce)
		s, _, _, _ := restore(t, opt)
		require.NoError(t, errors.Join(writeSnapshot(s, 0), s.Close()))
		failing = filepath.Join(dir, versionDir, name)
		_, _, _, _, err := tryRestore(t, opt)
		if _, damaged := CorruptionReason(err); damaged || !errors.Is(err, syscall.EMFILE) {
			t.Errorf("%s: got %t and %v, want false and %v", dir, damaged, err, syscall.EMFILE)
		}
	}
}

// After a kill the copy lags, so only the trailer shows that the last log has its end.
func TestLostMark(t *testing.T) {
	for name, text := range map[string]string{
		"missing":          missingFile,
		"empty":            "",
		"unreadable":       unreadableFile,
		"a wrong checksum": "ZEND\x00\x00\x00\x00\x00\x00\x00\x14abcd",
	} {
		t.Run(name, func(t *testing.T) {
			const lost = "historyEnd is corrupt or missing"
			disk, opt, _ := twoLogs(t)
			disk.Kill()
			whole := disk.Contents(secondLog)
			changeFiles(t, disk, map[string]string{markName: text})
			disk.SetContents(secondLog, whole[:2048])
			_, damage := restoreOnce(t, opt)
			require.Contains(t, damage, lost, "without the end of the log")

			disk.SetContents(secondLog, whole)
			copied := string(disk.Contents("/data/version-2/" + copyName))
			changeFiles(t, disk, map[string]string{copyName: "junk"})
			_, damage = restoreOnce(t, opt)
			require.Contains(t, damage, lost, "without the copy")

			changeFiles(t, disk, map[string]string{copyName: copied})
			last, damage := restoreOnce(t, opt)
			require.Empty(t, damage, "with the whole log and the copy")
			require.EqualValues(t, 20, last)
		})
	}
}

// The power fails after the first write since the start, and the volume of the logs is gone.
func TestFirstWriteOpensTheCopyDurably(t *testing.T) {
	disk, opt := memberDisk(t)
	s, _, _, _ := restore(t, opt)
	require.NoError(t, errors.Join(writeSnapshot(s, 10), s.Log().Append(batchOf(11, 11, 1))))
	disk.Crash()
	changeFiles(t, disk,
		map[string]string{markName: missingFile, "log.1": missingFile, "log.b": missingFile})
	_, damage := restoreOnce(t, opt)
	assert.Contains(t, damage, "there are none now")
}

// The last log is lost together with the mark, and the log before it has its end.
func TestCopyShowsEachNewLog(t *testing.T) {
	for how, end := range map[string]func(*Store, *vfs.Crashing){
		"a kill":                 func(_ *Store, d *vfs.Crashing) { d.Kill() },
		"a sync and a power cut": func(s *Store, d *vfs.Crashing) { _ = s.SyncHistoryEnd(); d.Crash() },
	} {
		disk, opt, s := twoLogs(t)
		s.Log().Roll()
		require.NoError(t, s.Log().Append(batchOf(21, 21, 1)))
		end(s, disk)
		changeFiles(t, disk, map[string]string{markName: missingFile, "log.15": missingFile})
		_, damage := restoreOnce(t, opt)
		assert.Contains(t, damage, "it was durable up to 0x15", "after %s", how)
	}
}

// After a power cut, the copy may not show the new log.
// The end of the log before it proves nothing.
func TestEmptiedLogAndLostMarkAreDamage(t *testing.T) {
	disk, opt, s := twoLogs(t)
	require.NoError(t, s.SyncHistoryEnd())
	copied := disk.Contents("/data/version-2/" + copyName)
	s.Log().Roll()
	require.NoError(t, s.Log().Append(batchOf(21, 21, 1)))
	disk.Kill() // a power cut may keep everything but the last write of the copy
	changeFiles(t, disk, map[string]string{markName: missingFile, copyName: string(copied)})
	disk.SetContents("/data/version-2/log.15", nil)
	_, damage := restoreOnce(t, opt)
	assert.Contains(t, damage, "cannot be verified as complete")
}

func TestCopyFollowsEachSync(t *testing.T) {
	disk, _, s := twoLogs(t)
	require.NoError(t, errors.Join(s.SyncHistoryEnd(), s.Log().Append(batchOf(21, 21, 1))))
	copied := func() historyend.Mark {
		return historyend.Parse(disk.Contents("/data/version-2/" + copyName))
	}
	assert.Equal(t, historyend.Mark{State: historyend.Open, Zxid: 20}, copied())
	require.NoError(t, s.Close())
	assert.Equal(t, historyend.Mark{State: historyend.Closed, Zxid: 21}, copied())
}

func TestFullDataDirDoesNotFailTheLog(t *testing.T) {
	disk, opt := memberDisk(t)
	opt.FS = vfs.NewFaulty(disk, func(op vfs.Op, name string) *vfs.Fault {
		if op == vfs.OpWrite && strings.Contains(name, copyName) {
			return &vfs.Fault{Err: syscall.ENOSPC}
		}
		return nil
	})
	s, _, _, _ := restore(t, opt)
	require.NoError(t, errors.Join(s.Log().Append(batchOf(11, 11, 1)), s.SyncHistoryEnd(),
		s.Truncate(5),
		s.Close()))
	last, damage := restoreOnce(t, opt)
	assert.Empty(t, damage)
	assert.EqualValues(t, 5, last)
}

// Logs without a snapshot are no damage if they are ZooKeeper's, but those have no mark.
func TestLostMarkAndLostSnapshotAreDamage(t *testing.T) {
	disk, opt, _ := twoLogs(t)
	disk.Kill()
	changeFiles(t, disk, map[string]string{markName: "junk", "snapshot.0": missingFile})
	const want = "contains no snapshot"
	last, damage := restoreOnce(t, opt)
	assert.Contains(t, damage, want, "%v", last)
}

// A running server knows its mark, so damage to the file must not fail a truncation.
func TestRunningStoreDoesNotReadItsMark(t *testing.T) {
	disk, _, s := twoLogs(t)
	require.NoError(t, s.Truncate(15))
	changeFiles(t, disk, map[string]string{markName: "junk"})
	res, err := s.Restore(&memImage{}, func(*proto.TxnHeader, []byte, []byte) error { return nil })
	if err != nil || res.LastZxid != 15 {
		t.Errorf("got %v and %v, want 15 transactions", res.LastZxid, err)
	}
}

// An operator restores all of ZooKeeper's files from a backup, and leaves zebu's.
func TestOlderEpochsDoNotVoidTheMark(t *testing.T) {
	disk, opt, _ := twoLogs(t)
	disk.Kill()
	changeFiles(t, disk,
		map[string]string{acceptedEpochName: "2", currentEpochName: "2", "log.b": missingFile})
	for range 2 {
		_, damage := restoreOnce(t, opt)
		assert.Contains(t, damage, "it was durable up to 0x14")
	}
}

func TestDamagedEpochsDoNotVoidTheMark(t *testing.T) {
	for name, text := range map[string]string{
		"copy.acceptedEpoch.5": missingFile,
		"copy.currentEpoch.4":  missingFile,
		acceptedEpochName:      "7",
	} {
		disk, opt, _ := twoLogs(t)
		disk.Kill()
		changeFiles(t, disk, map[string]string{name: text, "log.b": missingFile})
		for range 2 {
			if last, damage := restoreOnce(t, opt); damage == "" {
				t.Errorf("%s: the history ends at %v, want damage", name, last)
			}
		}
	}
}

// The disk may keep a copy that was not synced, and lose a mark that was not synced.
func TestCrashWhileTheCopyFollowsTheMark(t *testing.T) {
	for _, keepsCopy := range []bool{false, true} {
		for changes, finished := 0, false; !finished; changes++ {
			disk, opt, s := twoLogs(t)
			disk.CrashAfter(changes)
			finished = errors.Join(
				s.SyncHistoryEnd(),
				s.Log().Append(batchOf(21, 21, 1)),
				s.Truncate(15),
				s.SyncHistoryEnd(),
				s.Log().Append(batchOf(16, 16, 1)),
				s.Close(),
			) == nil
			copied := disk.Contents("/data/version-2/" + copyName)
			disk.Crash()
			if keepsCopy {
				changeFiles(t, disk, map[string]string{copyName: string(copied)})
			}
			last, damage := restoreOnce(t, opt)
			require.GreaterOrEqual(t, last, proto.Zxid(15), "after %d changes", changes)
			require.Empty(t, damage, "after %d changes", changes)
		}
	}
}
