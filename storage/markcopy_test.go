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
)

func TestCopyFollowsTheDurableMark(t *testing.T) {
	for _, before := range []string{"", string(appendMark(nil, 5)), strings.Repeat("junk", 9)} {
		disk, _, s := twoLogs(t)
		changeFiles(t, disk, map[string]string{"copy.logged": before})
		require.NoError(t, s.SyncMark())
		require.NoError(t, s.Log().Append(batchOf(21, 21, 1)))
		got, want := disk.Contents(s.log.mark.loggedCopy), appendMark(nil, 20)
		if !bytes.Equal(got, want) {
			t.Errorf("a copy with %q: got %q, want %q", before, got, want)
		}
	}
}

func TestStartRaisesACopyThatLags(t *testing.T) {
	disk, opt, _ := twoLogs(t)
	disk.Kill()
	changeFiles(t, disk, map[string]string{"copy.logged": string(appendMark(nil, 5))})
	s, _, _, _ := restore(t, opt)
	got, want := disk.Contents(s.log.mark.loggedCopy), appendMark(nil, 20)
	if !bytes.Equal(got, want) {
		t.Errorf("the copy has %q, want %q", got, want)
	}
}

func TestCopyStaysAfterAFailedSyncOfTheMark(t *testing.T) {
	disk, opt := memberDisk(t)
	isBroken := false
	opt.FS = vfs.NewFaulty(disk, func(op vfs.Op, _ string) *vfs.Fault {
		if isBroken && op == vfs.OpSync {
			return &vfs.Fault{Err: syscall.EIO}
		}
		return nil
	})
	s, _, _, _ := restore(t, opt)
	want := appendMark(nil, 10)
	changeFiles(t, disk, map[string]string{"copy.logged": string(want)})
	require.NoError(t, s.Log().Append(batchOf(11, 11, 1)))
	isBroken = true
	assert.ErrorIs(t, s.SyncMark(), syscall.EIO)
	if got := disk.Contents(s.log.mark.loggedCopy); !bytes.Equal(got, want) {
		t.Errorf("the copy has %q, want %q", got, want)
	}

	isBroken = false
	assert.NoError(t, errors.Join(s.Truncate(5), s.SyncMark()),
		"after a truncation has synced the mark")
}

func TestFullDataDirDoesNotFailTheSyncOfTheMark(t *testing.T) {
	disk, opt := memberDisk(t)
	opt.FS = vfs.NewFaulty(disk, func(op vfs.Op, name string) *vfs.Fault {
		if op == vfs.OpWrite && strings.HasSuffix(name, "copy.logged") {
			return &vfs.Fault{Err: syscall.ENOSPC}
		}
		return nil
	})
	s, _, _, _ := restore(t, opt)
	changeFiles(t, disk, map[string]string{"copy.logged": ""})
	assert.NoError(t, errors.Join(s.Log().Append(batchOf(11, 11, 1)), s.Close()))
}

// The disk may keep an unsynced copy and lose an unsynced mark.
func TestCrashWhileTheCopyFollowsTheMark(t *testing.T) {
	for changes, finished := 0, false; !finished; changes++ {
		disk, opt, s := twoLogs(t)
		changeFiles(t, disk, map[string]string{"copy.logged": ""})
		disk.CrashAfter(changes)
		finished = errors.Join(
			s.SyncMark(),
			s.Log().Append(batchOf(21, 21, 1)),
			s.Truncate(15),
			s.SyncMark(),
			s.Log().Append(batchOf(16, 16, 1)),
			s.Close(),
		) == nil
		copied := disk.Contents(s.log.mark.loggedCopy)
		disk.Crash()
		changeFiles(t, disk, map[string]string{"copy.logged": string(copied)})
		if last, damage := restoreOnce(t, opt); last < 15 || damage != "" {
			t.Fatalf("after %d changes: got %v and %q, want at least 15 and no damage",
				changes, last, damage)
		}
	}
}
