// Package etcddir reads the data directory of an etcd member. It never writes to it.
package etcddir

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"time"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
)

// lockTimeout is how long Open waits for an etcd that is stopping.
const lockTimeout = 3 * time.Second

// ErrRunning means that etcd has locked the directory.
var ErrRunning = errors.New("etcd is still running: stop it first")

// Dir is an open data directory. etcd cannot start on it until it is closed.
type Dir struct {
	// Database is the path of member/snap/db.
	Database string
	// Fingerprint changes whenever etcd runs on the directory, or another database replaces it.
	Fingerprint string
	// Members are those of etcd's cluster, by id. They are reliable only after [Dir.ReadLog].
	Members map[uint64]Member
	// HasShrunk means that a member has been removed from the cluster. [Dir.ReadLog] updates it.
	HasShrunk bool
	// IsFenced means that the database has a fence.
	IsFenced bool
	// Summary describes the database. The log may have later writes.
	Summary Summary

	// [Dir.ReadLog] sets the following fields.

	Self, ClusterID uint64
	// Restored means that etcdutl has created the directory from a snapshot, and that etcd has
	// added nothing to its log.
	Restored bool

	wal     string
	applied uint64 // index of the last entry that the database contains
	db      *bbolt.DB
}

// At is like [Open], but leaves the database closed, so etcd may be running. Only IsLocked, Tail,
// ReadStartedMembers and V2Keys can be used.
func At(dataDir, walDir string) *Dir {
	return &Dir{
		Database: filepath.Join(dataDir, "member", "snap", "db"),
		Members:  map[uint64]Member{},
		wal:      cmp.Or(walDir, filepath.Join(dataDir, "member", "wal")),
	}
}

// IsLocked reports whether etcd has the database open. It does not wait.
func (d *Dir) IsLocked() bool {
	db, err := bbolt.Open(d.Database, 0, &bbolt.Options{ReadOnly: true, Timeout: time.Nanosecond})
	if err == nil {
		_ = db.Close() // read only
	}
	return errors.Is(err, bolterrors.ErrTimeout)
}

// TombstoneFile returns member or member/snap if that is a regular file, and otherwise "". etcd
// exits on either, and writes nothing.
func TombstoneFile(member string) string {
	for _, path := range []string{member, filepath.Join(member, "snap")} {
		if info, err := os.Lstat(path); err == nil && info.Mode().IsRegular() {
			return path
		}
	}
	return ""
}

// IsTombstone reports whether member has a [TombstoneFile].
func IsTombstone(member string) bool { return TombstoneFile(member) != "" }

// HasSnapDir reports whether member has the directory of etcd's database.
func HasSnapDir(member string) bool {
	_, err := os.Lstat(filepath.Join(member, "snap"))
	return err == nil && !IsTombstone(member)
}

// Open opens the directories of etcd's flags --data-dir and --wal-dir. It returns nil if they have
// no data of etcd.
func Open(dataDir, walDir string) (*Dir, error) {
	if IsTombstone(filepath.Join(dataDir, "member")) {
		return nil, nil
	}
	d := At(dataDir, walDir)
	if _, err := os.Stat(d.Database); errors.Is(err, fs.ErrNotExist) {
		if logs, _ := fs.Glob(os.DirFS(d.wal), "*.wal"); len(logs) > 0 {
			return nil, fmt.Errorf("%[1]s has a log of etcd, but %[2]s is missing: put that "+
				"file back, or move %[1]s away to start without etcd's data", d.wal, d.Database)
		}
		return nil, nil
	}
	return d.open()
}

// HasData reports whether a database has the data of a [Dir.Fingerprint]. Tools such as 'etcdutl
// hashkv' and 'etcdutl defrag' change only its first part, the id of bbolt's transaction.
func HasData(database, fingerprint string) (bool, error) {
	d, err := (&Dir{Database: database, Members: map[uint64]Member{}}).open()
	if err != nil {
		return false, err
	}
	_, got, _ := strings.Cut(d.Fingerprint, "-")
	_, want, _ := strings.Cut(fingerprint, "-")
	return got == want, d.Close()
}

func (d *Dir) open() (*Dir, error) {
	err := recoverPanic(func() (err error) {
		d.db, err = bbolt.Open(d.Database, 0, &bbolt.Options{ReadOnly: true, Timeout: lockTimeout})
		if err != nil {
			return err
		}
		return d.db.View(d.read)
	})
	if errors.Is(err, bolterrors.ErrTimeout) {
		err = ErrRunning
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("read %s: %w", d.Database, err), d.Close())
	}
	return d, nil
}

// recoverPanic turns a panic into an error. bbolt and etcd's log reader panic on damaged files.
func recoverPanic(read func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("it is corrupt: %v", p)
		}
	}()
	return read()
}

func (d *Dir) read(tx *bbolt.Tx) error {
	meta := tx.Bucket([]byte("meta"))
	members := tx.Bucket([]byte("members"))
	keys := tx.Bucket([]byte("key"))
	if meta == nil || members == nil || keys == nil {
		return errors.New("it is not the database of an etcd member")
	}
	if index := meta.Get([]byte("consistent_index")); index != nil {
		d.applied = binary.BigEndian.Uint64(index)
	}
	d.IsFenced, d.Summary.Position = len(fencesOf(tx)) > 0, positionOf(tx)
	if leases := tx.Bucket([]byte("lease")); leases != nil {
		d.Summary.Leases = int64(leases.Stats().KeyN)
	}
	lastRevision, _ := keys.Cursor().Last()
	d.Fingerprint = fmt.Sprintf("%d-%d-%x", tx.ID(), d.applied, lastRevision)
	if removed := tx.Bucket([]byte("members_removed")); removed != nil {
		first, _ := removed.Cursor().First()
		d.HasShrunk = first != nil
	}
	return members.ForEach(func(_, value []byte) error { return d.addMember(value) })
}

// Close releases the directory. d may be nil.
func (d *Dir) Close() error {
	if d == nil || d.db == nil {
		return nil
	}
	return d.db.Close()
}
