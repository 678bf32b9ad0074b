package dump

import (
	"errors"
	"path/filepath"
	"slices"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/session"
	"zebu/storage"
	"zebu/storage/filenames"
	"zebu/znode"
)

// HasSecretPasswords reports whether the newest snapshot, or a log that follows it, has a session
// key or a session that was opened with one. A server may be writing the files.
func HasSecretPasswords(snapshots, logs []string) bool {
	var base int64
	for _, name := range slices.Backward(storage.SortByZxid(snapshots)) {
		var f markFinder
		_, err := readSnapshot(name, &f)
		if f.found {
			return true
		}
		if errors.Is(err, errPastSessions) {
			base, _ = filenames.Zxid(filepath.Base(name))
			break
		}
	}
	for _, name := range slices.Backward(storage.SortByZxid(logs)) {
		first, _ := filenames.Zxid(filepath.Base(name))
		if found := logHasSecrets(name); found || first <= base {
			return found
		}
	}
	return false
}

func logHasSecrets(name string) bool {
	r, err := storage.OpenLog(vfs.OS, name, maxTxn)
	if err != nil {
		return false
	}
	defer r.Close()
	for rec, err := r.Next(); err == nil; rec, err = r.Next() {
		// Only the key is written by a setACL without a session.
		setsKey := rec.Header.Type == proto.OpSetACL && rec.Header.ClientID == 0
		if setsKey || session.IsMarked(rec.Header.ClientID) {
			return true
		}
	}
	return false
}

var errPastSessions = errors.New("all sessions have been read")

// markFinder looks for a marked session or a session key in a snapshot.
type markFinder struct {
	storage.NopBuilder
	found bool
}

// AddSession implements [storage.Builder].
func (f *markFinder) AddSession(id proto.SessionID, _ int32) error {
	f.found = f.found || session.IsMarked(id)
	return nil
}

// AddACL implements [storage.Builder].
func (f *markFinder) AddACL(_ int64, acl []proto.ACL) error {
	f.found = f.found || len(znode.WithoutSessionKeys(acl)) < len(acl)
	return nil
}

// AddNode implements [storage.Builder]. It ends the reading, because sessions and ACLs come first.
func (*markFinder) AddNode(string, []byte, int64, *proto.StatPersisted) error {
	return errPastSessions
}
