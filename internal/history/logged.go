package history

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"zebu/internal/vfs"
)

// loggedName is a file beside the snapshots of a member that has transaction logs. Without it, a
// member that has lost the disk of its dataLogDir would look like one that lags, and would vote.
const loggedName = "logged"

func (h *History) loggedFile() string {
	dir, _ := h.Store.Dirs()
	return filepath.Join(dir, loggedName)
}

// MarkLogged records that there are logs, if there are any. A member calls it after its first write
// to the log since Recover, Install or Truncate.
func (h *History) MarkLogged() error {
	marked, err := exists(h.Store.FS(), h.loggedFile())
	if marked || err != nil {
		return err
	}
	if found, err := h.hasLogs(); !found || err != nil {
		return err
	}
	return vfs.ReplaceFile(h.Store.FS(), h.loggedFile(), nil)
}

// unmarkLogged must precede every step that can leave no log.
func (h *History) unmarkLogged() error { return remove(h.Store.FS(), h.loggedFile()) }

func (h *History) hasLogs() (bool, error) {
	_, dir := h.Store.Dirs()
	names, err := h.Store.FS().ReadDir(dir)
	isLog := func(name string) bool { return strings.HasPrefix(name, "log.") }
	return slices.ContainsFunc(names, isLog), err
}

// lostLogs reports whether a member had logs and has none now. It is false if the operator has
// given up the history, by removing currentEpoch too.
func (h *History) lostLogs() (bool, error) {
	if marked, err := exists(h.Store.FS(), h.loggedFile()); !marked || err != nil {
		return false, err
	}
	if found, err := h.hasLogs(); found || err != nil {
		return false, err
	}
	_, err := h.Store.CurrentEpoch()
	return !errors.Is(err, fs.ErrNotExist), nil
}
