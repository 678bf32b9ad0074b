// Package timetravel reads what has happened in an ensemble: the transactions and the earlier
// states that a data directory or a directory of backups still has. It takes no lock and changes no
// file, so a server or a backup may be writing to the directory.
//
// The transactions of a source form runs without gaps. Gaps come from snapshots that replace a part
// of the log, from lost files, and from damage.
//
// A transaction of ZooKeeper's API says what has changed. One of the etcd API is only a request,
// and its effect depends on the keys before it. A backup has these keys. A data directory has only
// the newest ones, so the effects are known only if its logs go back to the first transaction.
//
// "zebu history" finds the changes in these transactions. The restore of a subtree is a copy by
// package treecopy whose source is an earlier state.
//
// A session id contains only the lowest byte of its server's id. "zebu history" matches it against
// the members listed in snapshots, reconfigurations, myid and version-2/voters. No server is shown
// if several match, or if none matches and some id exceeds 255. Without a member list, as with logs
// alone, it shows the id modulo 256: server 257 appears as server 1.
package timetravel

import (
	"context"
	"errors"
	"fmt"
	"time"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/quorum"
	"zebu/storage"
	"zebu/storage/backup"
	"zebu/znode"
)

// Source is a data directory, or a directory of backups.
type Source interface {
	// Read passes all transactions to r, in order and once each. Damage is a gap, not an error.
	Read(ctx context.Context, r Reader) error
	// State returns the state at a target. It has the etcd keys or else the znodes.
	State(ctx context.Context, t backup.Target, etcd bool, p backup.Progress) (*State, error)
	// MayBeUncommitted reports whether a transaction may never have been committed. last is the
	// time of the last transaction.
	MayBeUncommitted(z proto.Zxid, at, last time.Time) bool
}

// Reader receives the transactions of a [Source].
type Reader interface {
	// Begin is called before the first transaction of each run.
	Begin(*Run) error
	// Gap is called after a run if transactions are missing there.
	Gap(Gap) error
	// Txn receives a record that is valid only during the call.
	Txn(*storage.Record) error
}

// Run describes the state before a run of transactions.
type Run struct {
	// Before is the zxid of that state, or 0 if the source cannot restore it.
	Before proto.Zxid
	// Znodes reads the snapshot that is nearest to that state. It is nil if there is none.
	Znodes func(storage.Builder) error
	// Keys returns the etcd keys of exactly that state. It is nil if they are unknown.
	Keys func(context.Context) (*Keys, error)
	// Servers are the members that other files than snapshots name.
	Servers quorum.Set
}

// Gap says that transactions are missing.
type Gap struct {
	After  proto.Zxid // the last transaction before the gap; 0 if there is none
	Before proto.Zxid // the first one after it; 0 if there is none
	Damage error      // nil unless a file cannot be read
}

// String describes the gap in one sentence.
func (g Gap) String() string {
	text := "transactions are missing"
	switch {
	case g.After != 0 && g.Before != 0:
		text += fmt.Sprintf(" between %v and %v", g.After, g.Before)
	case g.After != 0:
		text += fmt.Sprintf(" after %v", g.After)
	case g.Before != 0:
		text += fmt.Sprintf(" before %v", g.Before)
	}
	if g.Damage != nil {
		text += ": " + g.Damage.Error()
	}
	return text
}

// State is the state of one API at one zxid.
type State struct {
	Zxid proto.Zxid
	// Time is the time of the target, or the last one before it that the source covers.
	Time time.Time
	// ClockWarning says why this may not be the state at the time of the target, or is "".
	ClockWarning string
	// MayBeUncommitted says that the last transactions of the state may not have been committed.
	MayBeUncommitted bool

	Tree *znode.Tree // nil in a state of the etcd API
	Keys *mvcc.Store // nil in a state of ZooKeeper's API
	// Deleted is set by [Undo.Load]. Tree and Keys are then those after the deletions.
	Deleted *Deleted

	live        Live // the limits of Tree
	applyToKeys func(*storage.Record) (mvcc.Result, error)
	close       func() error
}

// Close removes the temporary files.
func (s *State) Close() error {
	if s.close == nil {
		return nil
	}
	return s.close()
}

// Open opens a directory of backups, one backup, a dataDir, or its version-2. logDir is the
// dataLogDir, or "" if there is none.
//
// path is "/", unless the caller needs only the znodes at, above and below another one. The states
// of a data directory then lack the others, so they fit beside a running server.
func Open(dir, logDir, path string) (Source, error) {
	if !backup.IsDir(dir) {
		d, err := openDataDir(dir, logDir)
		if err != nil {
			return nil, err
		}
		d.live.Subtree = path
		return d, nil
	}
	if logDir != "" {
		return nil, fmt.Errorf("%s has backups, which need no log directory", dir)
	}
	d, err := backup.Open(dir)
	if err != nil {
		return nil, err
	}
	return backups{dir: d}, nil
}

// TimeOf returns the time of a transaction, in UTC.
func TimeOf(hdr *proto.TxnHeader) time.Time { return time.UnixMilli(int64(hdr.Time)).UTC() }

// ErrStop can be returned by a [Reader] that needs no more transactions. Read returns it.
var ErrStop = errors.New("stop")
