package dump

import (
	"errors"
	"path/filepath"
	"slices"

	"zebu/internal/files"
	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/session"
	"zebu/storage"
)

// HasSecretPasswords reports whether the newest snapshot, or a log that follows it, has a session
// that was opened with a secret password. A server may be writing the files.
func HasSecretPasswords(snapshots, logs []string) bool {
	var base int64
	for _, name := range slices.Backward(storage.SortByZxid(snapshots)) {
		var f markFinder
		_, err := readSnapshot(name, &f)
		if f.found {
			return true
		}
		if errors.Is(err, errPastSessions) {
			base, _ = files.Zxid(filepath.Base(name))
			break
		}
	}
	for _, name := range slices.Backward(storage.SortByZxid(logs)) {
		first, _ := files.Zxid(filepath.Base(name))
		if found := logHasMarkedSession(name); found || first <= base {
			return found
		}
	}
	return false
}

func logHasMarkedSession(name string) bool {
	r, err := storage.OpenLog(vfs.OS, name, maxTxn)
	if err != nil {
		return false
	}
	defer r.Close()
	for rec, err := r.Next(); err == nil; rec, err = r.Next() {
		if session.IsMarked(rec.Header.ClientID) {
			return true
		}
	}
	return false
}

var errPastSessions = errors.New("all sessions have been read")

// markFinder looks for a marked session in a snapshot.
type markFinder struct {
	storage.NopBuilder
	found bool
}

// AddSession implements [storage.Builder].
func (f *markFinder) AddSession(id proto.SessionID, _ int32) error {
	f.found = f.found || session.IsMarked(id)
	return nil
}

// AddNode implements [storage.Builder]. It ends the reading, because the sessions come first.
func (*markFinder) AddNode(string, []byte, int64, *proto.StatPersisted) error {
	return errPastSessions
}
