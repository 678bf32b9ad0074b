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
	// With forceSync=no, a power cut could otherwise leave the marker file without the log.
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

// unmarkLogged must precede every step that can leave no log.
func (h *History) unmarkLogged() error { return remove(h.Store.FS(), h.loggedFile()) }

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
		return errors.New(h.lostLogsReason())
	}
	return err
}

// MayHaveLostLogs reports whether a standalone server has started from a snapshot alone. That is
// right after a restore, but ZooKeeper and older versions leave no marker file that would show a
// loss.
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

// lostLogsReason describes the loss, and how to accept it.
func (h *History) lostLogsReason() string {
	repair := "restore them or correct dataLogDir"
	records := loggedName + ", " + markFiles(h.Store)
	if h.hasPeers() {
		repair += ", and then remove the file incomplete"
		records = "incomplete, " + records
	}
	_, logs := h.Store.Dirs()
	return fmt.Sprintf("there were transaction logs in %s, and there are none now (%s; to "+
		"continue with the snapshot alone and lose the later writes, remove %s)",
		logs, repair, records)
}
