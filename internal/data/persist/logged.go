package persist

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"zebu/internal/sys/vfs"
	"zebu/storage"
)

// loggedName is a file beside the snapshots of a server that has transaction logs. Without it, a
// member that has lost the disk of its dataLogDir would look like one that lags, and would vote. A
// standalone server would serve its last snapshot. The file has the name of one of the logs.
const loggedName = "logged"

func (h *History) loggedFile() string {
	dir, _ := h.Store.Dirs()
	return filepath.Join(dir, loggedName)
}

// MarkLogged records that there are logs, if there are any. A server calls it at its start, and
// after its first write to the log since Recover, Install or Truncate.
func (h *History) MarkLogged() error {
	marked, err := exists(h.Store.FS(), h.loggedFile())
	if err != nil {
		return err
	}
	needsCopy, err := h.needsLoggedCopy()
	if (marked && !needsCopy) || err != nil {
		return err
	}
	logs, err := h.logs()
	if len(logs) == 0 || err != nil {
		return err
	}
	// With forceSync=no, a power cut could otherwise leave the mark without the log.
	_, dir := h.Store.Dirs()
	if err := h.Store.FS().SyncDir(dir); err != nil {
		return err
	}
	if needsCopy {
		h.createLoggedCopy()
	}
	if marked {
		return nil
	}
	return vfs.ReplaceFile(h.Store.FS(), h.loggedFile(), []byte(logs[len(logs)-1]))
}

// unmarkLogged must precede every step that removes all logs.
func (h *History) unmarkLogged() error {
	return h.removeDurably(h.loggedCopyFile(), h.loggedFile())
}

// unmarkForTruncation must precede a truncation, which may leave no log. The copy stays to protect
// the logs that remain. It does no harm if none remain, because historyEnd stays too.
func (h *History) unmarkForTruncation() error { return h.removeDurably(h.loggedFile()) }

// removeDurably removes files from the directory of the snapshots, if they exist.
func (h *History) removeDurably(paths ...string) error {
	fsys := h.Store.FS()
	hasRemoved := false
	for _, path := range paths {
		found, err := exists(fsys, path)
		if found {
			err = fsys.Remove(path)
			hasRemoved = true
		}
		if err != nil {
			return err
		}
	}
	if !hasRemoved {
		return nil
	}
	return fsys.SyncDir(filepath.Dir(h.loggedFile()))
}

// logs returns the names of the logs, the oldest first.
func (h *History) logs() ([]string, error) {
	_, dir := h.Store.Dirs()
	names, err := h.Store.FS().ReadDir(dir)
	isOther := func(name string) bool { return !strings.HasPrefix(name, "log.") }
	return storage.SortByZxid(slices.DeleteFunc(names, isOther)), err
}

// CheckLogs returns an error if the server had logs and has none now.
func (h *History) CheckLogs() error {
	lost, err := h.lostLogs()
	if lost {
		return errors.New(h.lostLogsReason(loggedName))
	}
	if err != nil {
		return err
	}
	if lost, err = h.copyShowsLostLogs(); lost {
		return errors.New(h.lostLogsReason(loggedCopyName))
	}
	return err
}

// MayHaveLostLogs reports whether a standalone server has started from a snapshot alone. That is
// right after a restore, but ZooKeeper and older versions leave no mark that would show a loss.
func (h *History) MayHaveLostLogs(r *Recovered) bool {
	snapshots, dir := h.Store.Dirs()
	looksUnused := r.Info.SnapshotZxid == 0 && dir == snapshots
	if h.Member || !r.Info.HasSnapshot || looksUnused {
		return false
	}
	logs, err := h.logs()
	return err == nil && len(logs) == 0
}

// lostLogs reports whether a server had logs and has none now. It is false if the operator has
// given up the history, by also removing a member's currentEpoch or a standalone server's
// snapshots.
func (h *History) lostLogs() (bool, error) {
	if marked, err := exists(h.Store.FS(), h.loggedFile()); !marked || err != nil {
		return false, err
	}
	if logs, err := h.logs(); len(logs) > 0 || err != nil {
		return false, err
	}
	// An older version leaves the file when a leader's snapshot replaces the logs.
	name, err := read(h.Store.FS(), h.loggedFile())
	if err != nil && !vfs.IsUnreadable(err) {
		return false, err
	}
	snapshots, dir := h.Store.Dirs()
	replaced, err := exists(h.Store.FS(), filepath.Join(dir, "replaced."+filepath.Base(name)))
	if replaced || err != nil {
		return false, err
	}
	if !h.Member {
		names, err := h.Store.FS().ReadDir(snapshots)
		isSnapshot := func(name string) bool { return strings.HasPrefix(name, "snapshot.") }
		return slices.ContainsFunc(names, isSnapshot), err
	}
	_, err = h.Store.CurrentEpoch()
	return !errors.Is(err, fs.ErrNotExist), nil
}

// lostLogsReason describes the loss. file is the name of the file that keeps the server from going
// on.
func (h *History) lostLogsReason(file string) string {
	snapshots, logs := h.Store.Dirs()
	return fmt.Sprintf("there were transaction logs in %s, and there are none now (restore them "+
		"or correct dataLogDir, and then remove %s; if you only remove that file, the server "+
		"continues with the snapshot alone)", logs, filepath.Join(snapshots, file))
}

// refuseWithoutLogs returns the error of a server without peers that has lost all its logs.
// Removing the file logged must be enough to accept that loss. If there is a currentEpoch,
// historyEnd would stop the next start too, so it is removed here. Otherwise it stays, and shows
// whether restored logs are complete.
func (h *History) refuseWithoutLogs() error {
	refusal := errors.New(h.lostLogsReason(loggedName))
	if _, err := h.Store.CurrentEpoch(); errors.Is(err, fs.ErrNotExist) {
		return refusal
	}
	return errors.Join(refusal, remove(h.Store.FS(), h.Store.MarkFile()))
}
