package storage

import (
	"io"
	"path/filepath"
	"slices"

	"zebu/internal/files"
	"zebu/internal/files/historyend"
	"zebu/internal/sys/vfs"
	"zebu/proto"
)

// This file finds out whether ZooKeeper has used a directory since zebu did. It relies on no file
// times, because a copy changes them.

// firstSnapshotID is the dbid of a snapshot that [Options.IsNew] has written. ZooKeeper ignores it.
// Before it logs a write, it either rewrites that snapshot with its own dbid, or enters an epoch.
const firstSnapshotID = trailersID

// MayHideLostLogs reports whether a directory has snapshots whose logs are elsewhere, and
// [Store.Restore] could not tell that those are missing.
func MayHideLostLogs(fsys vfs.FS, snapDir string) bool {
	snaps, _ := list(fsys, snapDir, snapshotPrefix) // Open reports errors
	logs, _ := list(fsys, snapDir, logPrefix)
	if len(snaps) == 0 || len(logs) > 0 {
		return false
	}
	s := Store{opt: Options{FS: fsys}, snapDir: snapDir}
	epoch, _ := s.readEpochPair(currentEpochName)
	content, err := s.read(filepath.Join(snapDir, files.HistoryEndCopy))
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

// IsContinued reports whether ZooKeeper has entered an epoch or begun a log in this directory since
// zebu last ran. Call it before [Store.Restore].
func (s *Store) IsContinued() bool {
	if s.checkEpochs() == nil && s.epochs.renewed {
		return true
	}
	end, copied, err := s.log.mark.Read()
	mark := max(end.Zxid, copied.Zxid)
	logs, _ := list(s.opt.FS, s.logDir, logPrefix) // Restore reports errors
	return err == nil && mark > 0 && slices.ContainsFunc(logs, func(log dataFile) bool {
		return log.zxid > mark && s.isZooKeepersLog(log.path)
	})
}

func (s *Store) isZooKeepersLog(path string) bool {
	r, err := OpenLog(s.opt.FS, path, s.opt.MaxRecord)
	if err != nil {
		return false
	}
	defer r.Close()
	return r.tail.Torn == "" && !r.trailers
}
