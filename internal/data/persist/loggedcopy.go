package persist

import (
	"errors"
	"io/fs"
	"path/filepath"

	"go.uber.org/zap"
)

// loggedCopyName is an empty file that records that there were logs and a historyEnd. Without it, a
// member that has lost some or all of its logs together with historyEnd would vote with the rest,
// and could make the ensemble lose writes. Only members with peers use the copy. On other servers,
// the operator accepts the loss by removing logged or historyEnd.
//
// Older versions leave the copy and historyEnd when they replace the logs. So the copy counts only
// if historyEnd is missing. It is created only while historyEnd exists, which excludes
// forceSync=no, and the store removes it before it removes historyEnd.
const loggedCopyName = "copy.logged"

func (h *History) loggedCopyFile() string {
	dir, _ := h.Store.Dirs()
	return filepath.Join(dir, loggedCopyName)
}

// needsLoggedCopy reports whether the copy must be created if there are logs.
func (h *History) needsLoggedCopy() (bool, error) {
	if found, err := exists(h.Store.FS(), h.loggedCopyFile()); found || !h.Member || err != nil {
		return false, err
	}
	return exists(h.Store.FS(), h.Store.MarkFile())
}

// createLoggedCopy creates the copy, which is durable after the next sync of the directory.
// A failure is only logged, because a server must start on a full disk.
func (h *History) createLoggedCopy() {
	f, err := h.Store.FS().Create(h.loggedCopyFile())
	if err == nil {
		err = f.Close()
	}
	if err != nil {
		h.log().Warn("cannot create the file "+loggedCopyName, zap.Error(err))
	}
}

// copyShowsLostLogs is lostLogs for a member that has lost the other marks too.
func (h *History) copyShowsLostLogs() (bool, error) {
	if !h.hasPeers() {
		return false, nil
	}
	fsys := h.Store.FS()
	if found, err := exists(fsys, h.loggedCopyFile()); !found || err != nil {
		return false, err
	}
	if found, err := exists(fsys, h.Store.MarkFile()); found || err != nil {
		return false, err
	}
	if logs, err := h.logs(); len(logs) > 0 || err != nil {
		return false, err
	}
	_, err := h.Store.CurrentEpoch()
	return !errors.Is(err, fs.ErrNotExist), nil
}

// hasLostMark reports whether historyEnd is damaged, or is missing beside logs that have had it.
func (h *History) hasLostMark() (bool, error) {
	hadMark, err := exists(h.Store.FS(), h.loggedCopyFile())
	if err != nil {
		return false, err
	}
	logs, err := h.logs()
	if err != nil {
		return false, err
	}
	mustExist := hadMark && len(logs) > 0
	return h.Store.MarkIsDamaged(mustExist)
}
