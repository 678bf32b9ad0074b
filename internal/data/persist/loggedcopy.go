package persist

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"go.uber.org/zap"
)

// loggedCopyName is an empty file that repeats loggedName, which is easily lost with the logs, for
// example by "rm log*". A member would then vote with its snapshot alone, and could make the whole
// ensemble lose writes. Only members with peers use the copy. For other servers, the removal of
// loggedName is how the operator accepts the loss.
//
// Older versions leave the copy when they replace the logs. So it counts only if the store's mark
// of the end of the history is missing too, and the store removes both when they are out of date.
const loggedCopyName = "copy.logged"

func (h *History) loggedCopyFile() string {
	dir, _ := h.Store.Dirs()
	return filepath.Join(dir, loggedCopyName)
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
	// Reading the epoch removes a copy that is out of date. A dry run changes no file, so there the
	// epoch still differs from its own copy.
	epoch, err := h.Store.CurrentEpoch()
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist), nil
	}
	dir, _ := h.Store.Dirs()
	epochCopy := filepath.Join(dir, fmt.Sprint("copy.currentEpoch.", int64(epoch)))
	if found, err := exists(fsys, epochCopy); !found || err != nil {
		return false, err
	}
	return exists(fsys, h.loggedCopyFile())
}
