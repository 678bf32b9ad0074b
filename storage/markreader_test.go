package storage

import (
	"errors"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/proto"
)

func TestErrorAtOpeningAMarkIsNoDamage(t *testing.T) {
	for _, dir := range []string{"/data", "/log"} {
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
		failing = filepath.Join(dir, versionDir, markName)
		_, _, _, _, err := tryRestore(t, opt)
		if _, damaged := CorruptionReason(err); damaged || !errors.Is(err, syscall.EMFILE) {
			t.Errorf("%s: got %t and %v, want false and %v", dir, damaged, err, syscall.EMFILE)
		}
	}
}

func TestLostMarkIsDamage(t *testing.T) {
	for name, files := range map[string]map[string]string{
		"missing":          {markName: missingFile, "copy.logged": ""},
		"empty":            {markName: ""},
		"unreadable":       {markName: unreadableFile},
		"a wrong checksum": {markName: markMagic + "\x00\x00\x00\x00\x00\x00\x00\x14abcd"},
	} {
		t.Run(name, func(t *testing.T) {
			disk, opt, _ := twoLogs(t)
			disk.Kill()
			changeFiles(t, disk, files)
			const want = "historyEnd is damaged or missing"
			for range 2 {
				last, damage := restoreOnce(t, opt)
				require.Contains(t, damage, want, "%v", last)
			}
		})
	}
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
	disk.SetContents(s.log.mark.path, []byte("junk"))
	res, err := s.Restore(&memImage{}, func(*proto.TxnHeader, []byte, []byte) error { return nil })
	if err != nil || res.LastZxid != 15 {
		t.Errorf("got %v and %v, want 15 transactions", res.LastZxid, err)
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

func TestCrashWhileTruncatingBelowTheCopyOfTheMark(t *testing.T) {
	for changes, finished := 0, false; !finished; changes++ {
		disk, opt, s := twoLogs(t)
		require.NoError(t, s.SyncMark())
		changeFiles(t, disk, map[string]string{"copy.logged": string(appendMark(nil, 20))})
		disk.CrashAfter(changes)
		finished = s.Truncate(15) == nil
		disk.Crash()
		last, damage := restoreOnce(t, opt)
		require.GreaterOrEqual(t, last, proto.Zxid(15), "after %d changes", changes)
		require.Empty(t, damage, "after %d changes", changes)
	}
}
