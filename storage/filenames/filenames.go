// Package filenames names each file of a data directory. docs/reference/files.md says what the
// files contain, and a test compares that page with [Table].
//
// Operators' scripts find ZooKeeper's files by the words "log" and "snapshot". So no name that zebu
// has added contains either word.
package filenames

import (
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Version is the directory in dataDir and dataLogDir that has the other files.
const Version = "version-2"

// MemberDir returns zebu's directory in the --data-dir of 'zebu etcd'.
func MemberDir(dataDir string) string { return filepath.Join(dataDir, "zebu") }

// These files are beside [Version].
const (
	Initialize = "initialize" // ZooKeeper's permission to begin with an empty database
	Duplicate  = "duplicate"  // another server has the identity of this member of 'zebu etcd'
)

// ZooKeeper's names. A zxid follows Log and Snapshot.
const (
	Log           = "log."
	Snapshot      = "snapshot."
	AcceptedEpoch = "acceptedEpoch"
	CurrentEpoch  = "currentEpoch"
)

// The files that show whether the history is whole.
const (
	HistoryEnd     = "historyEnd"
	HistoryEndCopy = Copy + HistoryEnd
	Link           = "link."
	DigestsMatched = "digestsMatched"
	Voters         = "voters"
	Ensemble       = "ensemble." // an epoch follows
	Copy           = "copy."     // begins the name of the second copy of a file
)

// The files of a configuration whose own directory is read-only.
const (
	LastSeenConfig  = "lastSeenConfig"
	CommittedConfig = "committedConfig"
)

// The files of the etcd keys. CurrentKeys and NextKeys are in the directory Keys, and the next four
// in the directory of one key space.
const (
	Keys        = "etcd"
	CurrentKeys = "CURRENT"
	NextKeys    = "NEXT"
	KeysID      = "ID"
	KeysLock    = "GUARD"
	KeysDiffer  = "DIFFERS"
	KeysState   = "STATE"
	KeysSuspect = "SUSPECT"
	KeysBegun   = "etcdBegun"
	KeysSynced  = "keysSynced"
	AcceptKeys  = "acceptEtcdKeys"
)

// The files that exist only while a server or a command works.
const (
	Lock       = "zebu.lock" // an open store has locked it
	Temporary  = "tmp."
	Replacing  = "replacing."
	Incomplete = "incomplete"
	Recovering = "recovering" // a directory, while zebu recover replaces the other files
	RaftIndex  = "raftIndex"
)

// The prefixes of what is kept for the operator. Diverged takes the place of Damaged for files that
// may have acknowledged writes that no other server has, so no purge removes them.
const (
	Replaced       = "replaced."
	Damaged        = "damaged."
	Diverged       = "diverged."
	BeforeRecovery = "before-recovery."
)

// Releases up to 0.3.0 write these files. A start reads them, and then removes them.
const (
	OldLogged = "logged"
	OldCopy   = Copy + OldLogged
)

// Kind is one kind of file in [Version].
type Kind struct {
	Name  string // a name that ends with a dot is a prefix
	Owner string // the only package that writes the file
}

// Table lists all kinds of file that this release writes or reads, apart from those inside [Keys].
var Table = []Kind{
	{Log, "storage"},
	{Snapshot, "storage"},
	{AcceptedEpoch, "storage"},
	{CurrentEpoch, "storage"},
	{Copy + AcceptedEpoch + ".", "storage"},
	{Copy + CurrentEpoch + ".", "storage"},
	{Link, "storage"},
	{Voters, "storage"},
	{Ensemble, "storage"},
	{Lock, "storage"},
	{Temporary, "storage"},
	{Replacing, "storage"},
	{Incomplete, "storage"},
	{Replaced, "storage"},
	{Damaged, "storage"},
	{Diverged, "storage"},
	{HistoryEnd, "historyend"},
	{HistoryEndCopy, "historyend"},
	{DigestsMatched, "persist"},
	{Keys, "persist"},
	{KeysBegun, "persist"},
	{KeysSynced, "persist"},
	{AcceptKeys, "persist"},
	{LastSeenConfig, "datadir"},
	{CommittedConfig, "datadir"},
	{RaftIndex, "datadir"},
	{Recovering, "survivor"},
	{BeforeRecovery, "survivor"},
}

// Dir returns the path of [Version] in dataDir or dataLogDir.
func Dir(parent string) string { return filepath.Join(parent, Version) }

// These words take the place of Log and Snapshot in a file that is not part of the history.
const (
	asideLog      = "txns."
	asideSnapshot = "tree."
)

var (
	toAside   = strings.NewReplacer(Log, asideLog, Snapshot, asideSnapshot)
	fromAside = strings.NewReplacer(asideLog, Log, asideSnapshot, Snapshot)
)

// Aside returns the name of a log or a snapshot that is outside of the history. With the prefix
// [Replaced], log.1 becomes replaced.txns.1, and snapshot.1 becomes replaced.tree.1.
func Aside(prefix, name string) string { return prefix + toAside.Replace(name) }

// Original reverses [Aside], and removes the number that a second file of the same name gets. It
// also knows the names of earlier releases, such as replaced.log.1. Other names stay as they are.
func Original(name string) string {
	prefix, rest, _ := strings.Cut(name, ".")
	if !slices.Contains([]string{Replaced, Damaged, Diverged, Temporary}, prefix+".") {
		return name
	}
	name = Original(fromAside.Replace(rest))
	number := filepath.Ext(name)
	_, err := strconv.ParseUint(strings.TrimPrefix(number, "."), 10, 31)
	if err == nil && strings.Count(name, ".") > 1 {
		return strings.TrimSuffix(name, number)
	}
	return name
}

// Zxid returns the zxid in the name of a log or a snapshot. ok is false for any other name.
func Zxid(name string) (z int64, ok bool) {
	digits, isLog := strings.CutPrefix(name, Log)
	if rest, isSnapshot := strings.CutPrefix(name, Snapshot); isSnapshot {
		digits = strings.TrimSuffix(strings.TrimSuffix(rest, ".gz"), ".snappy")
	} else if !isLog {
		return 0, false
	}
	n, err := strconv.ParseUint(digits, 16, 63)
	return int64(n), err == nil
}
