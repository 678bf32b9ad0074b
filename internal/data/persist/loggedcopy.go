package persist

import (
	"errors"
	"io/fs"
	"path/filepath"
	"strings"

	"go.uber.org/zap"

	"zebu/storage"
)

// loggedCopyPrefix, followed by the name of a log, is an empty file that repeats loggedName. That
// file is easily lost with the logs, for example by "rm log*". A member would then vote with its
// snapshot alone, and could make the whole ensemble lose writes.
//
// Only members with peers use the copy. For other servers, the removal of loggedName is how the
// operator accepts the loss.
const loggedCopyPrefix = "copy.logged."

// loggedCopies returns the paths of the copies. There is one, unless directories were mixed.
func (h *History) loggedCopies() (paths []string, err error) {
	dir, _ := h.Store.Dirs()
	names, err := h.Store.FS().ReadDir(dir)
	for _, name := range names {
		if strings.HasPrefix(name, loggedCopyPrefix) {
			paths = append(paths, filepath.Join(dir, name))
		}
	}
	return paths, err
}

// createLoggedCopy creates the copy, which is durable after the next sync of the directory.
// A failure is only logged, because a server must start on a full disk.
func (h *History) createLoggedCopy(log string) {
	dir, _ := h.Store.Dirs()
	f, err := h.Store.FS().Create(filepath.Join(dir, loggedCopyPrefix+log))
	if err == nil {
		err = f.Close()
	}
	if err != nil {
		h.log().Warn("cannot create the copy of the file "+loggedName, zap.Error(err))
	}
}

// copyShowsLostLogs is lostLogs for a member that has lost loggedName too.
func (h *History) copyShowsLostLogs() (bool, error) {
	copies, err := h.loggedCopies()
	if len(copies) == 0 || err != nil {
		return false, err
	}
	if logs, err := h.logs(); len(logs) > 0 || err != nil {
		return false, err
	}
	log := strings.TrimPrefix(filepath.Base(copies[0]), loggedCopyPrefix)
	if replaced, err := h.wasReplacedSince(log); replaced || err != nil {
		return false, err
	}
	_, err = h.Store.CurrentEpoch()
	return !errors.Is(err, fs.ErrNotExist), nil
}

// wasReplacedSince reports whether a leader's snapshot has replaced this log or a later one.
// Older versions leave the copy when that happens.
func (h *History) wasReplacedSince(log string) (bool, error) {
	_, dir := h.Store.Dirs()
	names, err := h.Store.FS().ReadDir(dir)
	for _, name := range names {
		prefix, other, _ := strings.Cut(name, ".")
		wasRenamed := prefix == "replaced" || prefix == "damaged"
		if !wasRenamed || !strings.HasPrefix(other, "log.") {
			continue
		}
		if older := storage.SortByZxid([]string{log, other})[0]; older == log {
			return true, nil
		}
	}
	return false, err
}
