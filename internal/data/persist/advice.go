package persist

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"zebu/internal/sys/terminal"
	"zebu/proto"
	"zebu/storage"
)

// KeysError reports that a server has no etcd keys that belong to its logs and snapshots.
type KeysError struct {
	Problem  string
	LostKeys []string // the keys that a salvage would delete at most

	cause   error
	keys    *Keys
	restore string // what to restore
	rebuild bool   // the logs may be enough to make the keys again
	giveUp  bool   // they are not, so moving the keys away loses them
	loss    string // what it means to use the keys as they are; "" if that is impossible

	opensAccess bool // the loss may include users, roles or authentication itself
}

// Error returns the problem and the advice.
func (e *KeysError) Error() string { return e.Problem + ". To go on, " + e.Advice() }

// Unwrap returns the error of the file system or of the storage, if there is one.
func (e *KeysError) Unwrap() error { return e.cause }

// Advice returns the ways to make a stopped server start with etcd keys, the best one first.
func (e *KeysError) Advice() string {
	k := e.keys
	ways := []string{"restore " + e.restore}
	if e.rebuild {
		ways = append(ways, fmt.Sprintf("move %s and %s away: the server then makes the keys "+
			"again from its logs (if they do not go back to the first transaction, it asks you to "+
			"accept the loss)", k.Root(), k.begunFile()))
	}
	switch {
	case e.giveUp:
		ways = append(ways, "restore a backup", fmt.Sprintf("move %s and %s away: that gives up "+
			"all keys, leases and users, because the logs do not go back to the first transaction "+
			"(the server then asks you to accept the loss)", k.Root(), k.begunFile()))
	case e.loss != "" && e.opensAccess:
		ways = append(ways, "see docs/recovery.md before you accept the loss: authentication was "+
			"in use, and clients could get access that they did not have")
	case e.loss != "":
		ways = append(ways,
			fmt.Sprintf("accept that %s, and run: touch %s", e.loss,
				terminal.ShellWord(k.acceptFile())))
	}
	return strings.Join(ways, "; or ")
}

const (
	incomplete      = "the etcd key space is incomplete: "
	laterWritesLost = "all later writes of the etcd API are lost"
)

func (k *Keys) lost(cause error) *KeysError {
	return &KeysError{
		Problem: incomplete + cause.Error(),
		cause:   cause,
		keys:    k,
		restore: "a copy of " + k.Root() + " that is not older than the oldest log",
		rebuild: true,
	}
}

func (k *Keys) absent() *KeysError {
	return &KeysError{
		Problem: incomplete + "there is none in " + k.Root() + ", although the etcd API was " +
			"in use, and the logs do not go back to the first transaction",
		keys:    k,
		restore: "a copy of " + k.Root() + " that is not older than the oldest log",
		loss:    "all writes of the etcd API are lost",
	}
}

func (k *Keys) gap(dir string, keys, snapshot proto.Zxid, loss string) *KeysError {
	return &KeysError{
		Problem: fmt.Sprintf(incomplete+"%s ends at %v, and the logs do not lead from there to "+
			"the snapshot at %v", dir, keys, snapshot),
		keys:    k,
		restore: "a newer copy of " + k.Root() + ", or the older logs",
		loss:    loss,
	}
}

func (k *Keys) ahead(dir string, keys, log proto.Zxid) *KeysError {
	return &KeysError{
		Problem: fmt.Sprintf("%s contains transactions up to %v, but the log ends at %v", dir,
			keys, log),
		keys:    k,
		restore: "the missing logs and snapshots, or correct dataLogDir",
		rebuild: true,
		loss:    "the later changes of znodes are lost while the keys keep theirs",
	}
}

func (k *Keys) foreign(reason string) *KeysError {
	return &KeysError{
		Problem: "the etcd key space belongs to another history: " + reason,
		keys:    k,
		restore: "this server's own copy of " + k.Root(),
		rebuild: true,
		loss:    "these keys replace the server's own",
	}
}

// NotInLeadersHistory returns the problem of a member whose keys contain a transaction that the
// leader does not have; see [replica.Replica.EtcdFits].
func (k *Keys) NotInLeadersHistory() *KeysError {
	e := k.foreign("it contains transactions that the leader does not have")
	e.restore, e.loss = "the logs and snapshots that have these transactions", ""
	return e
}

// lostMarkText is a part of the store's message about a lost historyEnd. DamageAdvice looks for
// this text, because later starts have only the message, which they read from the file incomplete.
const lostMarkText = markName + " is damaged or missing"

// DamageAdvice returns what to do if a member with damaged logs or snapshots is needed for a
// quorum. reason is [Recovered.Damage].
func DamageAdvice(store *storage.Store, reason string) string {
	dir, _ := store.Dirs()
	if strings.Contains(reason, lostMarkText) {
		return fmt.Sprintf("If the other servers cannot elect a leader without it, do not use "+
			"'zebu recover' on them, but stop this server. Check dataLogDir and its volume, and "+
			"if you have moved the logs, move %s too. If that brings the file back, remove %s. "+
			"Otherwise remove incomplete, %s. Then start the server, and it votes with its logs. "+
			"Writes are lost only if the end of these is damaged or missing too.",
			markName, filepath.Join(dir, "incomplete"), markFiles(store))
	}
	return fmt.Sprintf("If the other servers cannot elect a leader without it, stop it, "+
		"restore undamaged copies of its logs and snapshots, remove %[1]s/incomplete, and start "+
		"it. If there are no complete copies, but another member is undamaged, move log.*, "+
		"snapshot.*, currentEpoch, incomplete, etcd, etcdBegun and keysSynced out of %[2]s, and "+
		"start it without db.autocreate=false. Then the writes that only damaged servers have are "+
		"lost. Do that only until the ensemble has a quorum. Otherwise it may start empty. If all "+
		"members are damaged, see docs/recovery.md.",
		dir, bothDirs(store))
}

// markFiles names what an operator removes to accept the end of a history as it is.
func markFiles(store *storage.Store) string {
	return markName + " and " + loggedCopyName + " from " + bothDirs(store)
}

func bothDirs(store *storage.Store) string {
	snapshots, logs := store.Dirs()
	if logs == snapshots {
		return logs
	}
	return snapshots + " and " + logs
}

// withLogAdvice adds to an error about a damaged log how to repair a standalone server.
func withLogAdvice(err error, store *storage.Store) error {
	var corrupt *storage.CorruptError
	if !errors.As(err, &corrupt) || !strings.HasPrefix(filepath.Base(corrupt.File), "log.") {
		return err
	}
	return fmt.Errorf("%w (the server does not start, because it would lose transactions. "+
		"Restore a backup of the data directory. To delete this transaction and all later ones "+
		"instead, save a copy of the directory, remove %s, move later logs away, and run: "+
		"truncate -s %d %s)",
		err, markFiles(store), corrupt.Offset, terminal.ShellWord(corrupt.File))
}

// withEpochAdvice adds to an error about the epoch files how to repair a member.
func withEpochAdvice(err error, store *storage.Store) error {
	return fmt.Errorf("%w (while the other servers have a leader, move %s away: this server then "+
		"gets the leader's state. Otherwise see docs/recovery.md)", err, bothDirs(store))
}
