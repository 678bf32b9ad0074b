package persist

import (
	"errors"
	"io/fs"
	"path/filepath"

	"go.uber.org/zap"

	"zebu/internal/sys/vfs"
)

// markName is the file in which package storage records how far the history goes.
const markName = "historyEnd"

// RemoveHistoryEnd removes historyEnd from a directory for logs in which a new history begins.
func RemoveHistoryEnd(logDir string) error { return remove(vfs.OS, filepath.Join(logDir, markName)) }

// loggedCopyName is a copy of historyEnd, which the store keeps up to date once it exists. Without
// it, a server that has lost some or all of its logs together with historyEnd would take the rest
// for its whole history. It is beside the snapshots, so it also shows that an older dataLogDir has
// come back.
//
// The store refuses a history that has this file and no historyEnd. So the file is created only
// while historyEnd exists, which excludes forceSync=no, and the store removes it before it removes
// historyEnd.
const loggedCopyName = "copy.logged"

func (h *History) loggedCopyFile() string {
	dir, _ := h.Store.Dirs()
	return filepath.Join(dir, loggedCopyName)
}

// needsLoggedCopy reports whether the copy must be written if there are logs. A truncation may have
// emptied it.
func (h *History) needsLoggedCopy() (bool, error) {
	info, err := h.Store.FS().Stat(h.loggedCopyFile())
	if err == nil && info.Size() > 0 {
		return false, nil
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	_, dir := h.Store.Dirs()
	return exists(h.Store.FS(), filepath.Join(dir, markName))
}

// createLoggedCopy creates the copy. A failure is only logged, because a server must start on a
// full disk.
func (h *History) createLoggedCopy() {
	if err := h.copyMark(); err != nil {
		h.log().Warn("cannot create the file "+loggedCopyName, zap.Error(err))
	}
}

func (h *History) copyMark() error {
	// No power cut may leave the mark below its copy.
	if err := h.Store.SyncMark(); err != nil {
		return err
	}
	_, dir := h.Store.Dirs()
	mark, err := read(h.Store.FS(), filepath.Join(dir, markName))
	if err != nil {
		return err
	}
	return vfs.ReplaceFile(h.Store.FS(), h.loggedCopyFile(), []byte(mark))
}
