package storage

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/test/harness/must"
)

// corruptDisk returns a disk with ten transactions, of which the fifth is damaged. It also returns
// the name and the contents of the damaged log.
func corruptDisk(t *testing.T, choice func(int) int) (disk *vfs.Crashing, opt Options, log string, content []byte) {
	t.Helper()
	disk = vfs.NewCrashing(choice)
	opt = crashOptions(disk)
	populate(t, opt, 10, 1)
	disk.Crash() // makes everything durable
	log = "/data/version-2/log.1"
	at := bytes.Index(readAll(t, disk, log), txn(5, 50)[28:])
	if at < 0 || !disk.Corrupt(log, int64(at)) {
		t.Fatal("there is nothing to damage")
	}
	return disk, opt, log, readAll(t, disk, log)
}

func readAll(t *testing.T, fsys vfs.FS, name string) []byte {
	t.Helper()
	f, err := fsys.Open(name)
	require.NoError(t, err)
	b, err := io.ReadAll(f)
	require.NoError(t, err)
	return b
}

// hasFileWith reports whether the disk still has a file with the contents of the damaged log.
func hasFileWith(t *testing.T, disk *vfs.Crashing, content []byte) bool {
	t.Helper()
	for _, name := range disk.Files("/data/version-2") {
		if bytes.Equal(readAll(t, disk, "/data/version-2/"+name), content) {
			return true
		}
	}
	return false
}

// TestIncompleteHistory replaces a damaged history with a leader's snapshot, and simulates a crash
// at each change of the disk in turn. If the history can be restored after that, it must be the
// leader's.
func TestIncompleteHistory(t *testing.T) {
	const leaderZxid = proto.Zxid(7) // the damaged log contains this zxid too
	for _, lose := range []int{0, 1} {
		for changes := 0; ; changes++ {
			disk, opt, _, content := corruptDisk(t, func(int) int { return lose })
			s, _, _, _, err := tryRestore(t, opt)
			reason, damaged := CorruptionReason(err)
			require.True(t, damaged, "%v", err)
			require.Contains(t, reason, "log.1", "%v", err)
			disk.CrashAfter(changes)
			err = replaceCorrupt(s, reason, leaderZxid)
			if err != nil && !errors.Is(err, vfs.ErrCrashed) {
				t.Fatalf("got %v, want nil or vfs.ErrCrashed", err)
			}
			finished := err == nil
			disk.Crash()
			if !hasFileWith(t, disk, content) {
				t.Fatalf("crashed after %d changes: the damaged log is gone; there are %v", changes, disk.Files("/data/version-2"))
			}
			_, img, log, res, err := tryRestore(t, opt)
			if _, damaged := CorruptionReason(err); !damaged && (err != nil || res.LastZxid != leaderZxid || img.zxid != leaderZxid || len(log.zxids) > 0) {
				t.Fatalf("crashed after %d changes: started with %+v, %v, error %v", changes, res, log.zxids, err)
			}
			if finished {
				require.NoError(t, err, "after all changes")
				break
			}
		}
	}
}

// replaceCorrupt does what a member does after it has found damage, until it enters a leader's
// epoch.
func replaceCorrupt(s *Store, reason string, z proto.Zxid) error {
	if err := s.SetIncomplete(reason); err != nil {
		return err
	}
	if err := s.BeginReplace(z); err != nil {
		return err
	}
	if _, err := s.WriteSnapshot(image(z)); err != nil {
		return err
	}
	if err := s.EndReplace(z); err != nil {
		return err
	}
	return s.SetCurrentEpoch(3)
}

// TestIncompleteHistoryIsKept checks that a history remains incomplete even if its files are
// readable. The files must not be purged, and must not overwrite each other when they are renamed.
func TestIncompleteHistoryIsKept(t *testing.T) {
	opt := options(t.TempDir())
	populate(t, opt, 10, 1)
	s, _, _, _ := restore(t, opt)
	for _, z := range []proto.Zxid{3, 5, 8, 10} {
		_, err := s.WriteSnapshot(image(z))
		require.NoError(t, err)
	}
	require.NoError(t, s.SetIncomplete("log.1: a sector is unreadable\nmore"))
	before, err := vfs.OS.ReadDir(s.snapDir)
	require.NoError(t, err)
	require.NoError(t, s.Purge(3, Period{}))
	if after, _ := vfs.OS.ReadDir(s.snapDir); len(after) != len(before) {
		t.Errorf("purged: %v, was %v", after, before)
	}
	require.NoError(t, s.Close())
	for range 2 { // the second snapshot has the name of the first, which is incomplete
		s, _, _, _, err = tryRestore(t, opt)
		reason, damaged := CorruptionReason(err)
		require.True(t, damaged, "%v", err)
		require.Equal(t, "log.1: a sector is unreadable", reason, "%v", err)
		require.NoError(t,
			errors.Join(s.BeginReplace(10), writeSnapshot(s, 10), s.EndReplace(10), s.Close()))
	}
	for _, name := range []string{"damaged.txns.1", "damaged.tree.0", "damaged.tree.a", "damaged.tree.a.2", "snapshot.a"} {
		_, err := vfs.OS.Stat(s.snapDir + "/" + name)
		assert.NotErrorIs(t, err, fs.ErrNotExist, "%s is missing", name)
	}
}

func writeSnapshot(s *Store, z proto.Zxid) error {
	_, err := s.WriteSnapshot(image(z))
	return err
}

// The first reason decides which files are kept, and when the history counts as complete again.
func TestDivergenceKeepsAnEarlierReason(t *testing.T) {
	s, err := Open(DefaultOptions(t.TempDir()))
	require.NoError(t, err)
	defer s.Close()
	require.NoError(t, s.SetIncomplete("a log is corrupt"))
	require.NoError(t, s.SetDiverged())
	require.EqualError(t, s.checkComplete(), "the history is incomplete: a log is corrupt")
}

// A purge removes the files that a truncation has left, but never those of a diverged history.
func TestDivergenceKeepsTruncatedWrites(t *testing.T) {
	opt := options("/data")
	opt.FS = memDisk()
	populate(t, opt, 10, 1)
	s, _, _, _ := restore(t, opt)
	require.NoError(t, s.Truncate(5))
	require.NotEmpty(t, must.Get(s.replacedFiles())(t))
	require.NoError(t,
		errors.Join(s.SetDiverged(), s.BeginReplace(20), writeSnapshot(s, 20), s.EndReplace(20)))
	assert.Empty(t, must.Get(s.replacedFiles())(t))
}
