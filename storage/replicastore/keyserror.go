package replicastore

import (
	"fmt"

	"zebu/proto"
)

// KeysError reports that a server has no etcd keys that belong to its logs and snapshots.
type KeysError struct {
	Problem  string
	LostKeys []string // the keys that a salvage would delete at most

	cause   error
	rebuild bool   // the logs are enough to make the keys again
	giveUp  bool   // they are not, and nothing of the keys can be used
	loss    string // what it means to use the keys as they are; "" if that is impossible

	logsAreCut  bool // the logs are damaged too
	keepsWrites bool // the keys as they are lack no write
	opensAccess bool // the loss may include users, roles or authentication itself
}

// Error returns the problem, and what it costs to go on.
func (e *KeysError) Error() string {
	if outcome := e.Outcome(); outcome != "" {
		return e.Problem + ". If you accept that, " + outcome
	}
	return e.Problem
}

// Unwrap returns the error of the file system or of the storage, if there is one.
func (e *KeysError) Unwrap() error { return e.cause }

// Outcome says what [History.ReadRemains] makes of the keys, or is "" if that is not known.
func (e *KeysError) Outcome() string {
	switch {
	case e.rebuild && e.logsAreCut:
		return "the keys are rebuilt from the remaining logs"
	case e.rebuild:
		return "the keys are rebuilt from the logs, without any loss"
	case e.giveUp:
		return allWritesLost
	case e.opensAccess && e.loss != "":
		return e.loss + ", and clients could get access that they did not have"
	}
	return e.loss
}

const (
	incomplete      = "the etcd key space is incomplete: "
	laterWritesLost = "all later writes of the etcd API are lost"
	allWritesLost   = "all keys, leases and users are lost"
)

func (k *Keys) lost(cause error) *KeysError {
	return &KeysError{Problem: incomplete + cause.Error(), cause: cause}
}

func (k *Keys) absent() *KeysError {
	return &KeysError{
		Problem: incomplete + "there is none in " + k.Root() + ", although the etcd API was " +
			"in use, and the logs do not go back to the first transaction",
		loss: allWritesLost,
	}
}

func (k *Keys) gap(dir string, keys, snapshot proto.Zxid, loss string) *KeysError {
	return &KeysError{
		Problem: fmt.Sprintf(incomplete+"%s ends at %v, and the logs do not lead from there to "+
			"the snapshot at %v", dir, keys, snapshot),
		loss: loss,
	}
}

func (k *Keys) ahead(dir string, keys, log proto.Zxid) *KeysError {
	return &KeysError{
		Problem: fmt.Sprintf("%s contains transactions up to %v, but the log ends at %v", dir,
			keys, log),
		loss:        "later znode changes are lost, but later key changes are retained",
		keepsWrites: true,
	}
}

func (k *Keys) foreign(reason string) *KeysError {
	return &KeysError{
		Problem: "the etcd key space belongs to another history: " + reason,
		loss:    "these keys replace the server's own",
	}
}

// NotInLeadersHistory returns the problem of a member whose keys contain a transaction that the
// leader does not have; see [replica.Replica.HistoryCoversEtcd].
func (k *Keys) NotInLeadersHistory() *KeysError {
	e := k.foreign("it contains transactions that the leader does not have")
	e.loss = ""
	return e
}
