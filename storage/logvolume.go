package storage

import (
	"path/filepath"
	"slices"
	"strings"

	"zebu/internal/files"
	"zebu/internal/files/historyend"
	"zebu/internal/sys/vfs"
)

// MarkWithoutLogs records that the snapshots of a new directory need no logs. Call it after they
// are written.
func MarkWithoutLogs(fsys vfs.FS, snapDir string) error {
	mark := historyend.Mark{State: historyend.Closed}
	return vfs.ReplaceFile(fsys, filepath.Join(snapDir, files.HistoryEndCopy), mark.Append(nil))
}

// MayHideLostLogs reports whether a directory has snapshots whose logs are elsewhere, and
// [Store.Restore] could not tell that those are missing. That is so if ZooKeeper has run last.
func MayHideLostLogs(fsys vfs.FS, snapDir string) bool {
	names, _ := fsys.ReadDir(snapDir) // Open reports errors
	has := func(prefix string) bool {
		return slices.ContainsFunc(names, func(n string) bool { return strings.HasPrefix(n, prefix) })
	}
	if !has(files.Snapshot) || has(files.Log) {
		return false
	}
	markPath := filepath.Join(snapDir, files.HistoryEndCopy)
	marked, err := fsys.Stat(markPath)
	if err != nil {
		return true
	}
	s := Store{opt: Options{FS: fsys}, snapDir: snapDir}
	if p, _ := s.readEpochPair(currentEpochName); p.isRenewed() {
		return true
	}
	content, _ := s.read(markPath)
	mark := historyend.Parse(content)
	reachesMark := func(name string) bool {
		snap, ok := parseName(name, files.Snapshot)
		return ok && snap.zxid >= mark.Zxid
	}
	// ZooKeeper writes one of these before it serves, and leaves the mark as it was.
	isNewer := func(name string) bool {
		st, err := fsys.Stat(filepath.Join(snapDir, name))
		return err == nil && st.ModTime().After(marked.ModTime()) &&
			(name == currentEpochName || strings.HasPrefix(name, files.Snapshot))
	}
	return mark.State == historyend.Closed && slices.ContainsFunc(names, reachesMark) &&
		slices.ContainsFunc(names, isNewer)
}
