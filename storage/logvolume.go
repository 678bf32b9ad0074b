package storage

import (
	"errors"
	"io"
	"path/filepath"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/storage/filenames"
	"zebu/storage/historyend"
)

// firstSnapshotID is the dbid of a snapshot that [Options.IsNew] has written. ZooKeeper ignores it.
// Before it logs a write, it either rewrites that snapshot with its own dbid, or enters an epoch.
const firstSnapshotID = trailersID

// MayHideLostLogs reports whether a directory has snapshots whose logs are elsewhere, and
// [Store.Restore] could not tell that those are missing. It ignores the files' times, because a
// copy changes them.
func MayHideLostLogs(fsys vfs.FS, snapDir string) bool {
	snaps, _ := list(fsys, snapDir, snapshotPrefix) // Open reports errors
	logs, _ := list(fsys, snapDir, logPrefix)
	if len(snaps) == 0 || len(logs) > 0 {
		return false
	}
	s := Store{opt: Options{FS: fsys}, snapDir: snapDir}
	epoch, _ := s.readEpochPair(currentEpochName)
	content, err := s.read(filepath.Join(snapDir, filenames.HistoryEndCopy))
	if err != nil {
		return len(snaps) > 1 || !epoch.agrees() || !isFirstSnapshot(fsys, snaps[0].path)
	}
	// ZooKeeper leaves the mark as it was, and may have changed nothing but its logs.
	mark := historyend.Parse(content)
	looksComplete := mark.State == historyend.Closed && snaps[len(snaps)-1].zxid >= mark.Zxid
	return looksComplete || epoch.isRenewed()
}

func isFirstSnapshot(fsys vfs.FS, path string) bool {
	r, err := OpenSnapshot(fsys, path)
	if err != nil {
		return false
	}
	defer r.Close()
	head := make([]byte, fileHeaderSize)
	_, err = io.ReadFull(r, head)
	var h proto.FileHeader
	h.Decode(new(proto.NewDecoder(head)))
	return err == nil && h.DBID == firstSnapshotID
}

// RecordLostLogs makes [Store.Restore] refuse the snapshots in DataDir until there are logs again,
// or a leader's state has replaced them. It leaves LogDir alone.
func RecordLostLogs(opt Options) error {
	opt.LogDir = opt.DataDir
	s, err := Open(opt)
	if err != nil {
		return err
	}
	if err = s.checkEpochs(); err == nil { // this removes the mark if ZooKeeper has run since
		err = s.log.mark.RecordUnsynced()
	}
	return errors.Join(err, s.Close())
}
