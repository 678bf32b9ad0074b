package replicastore

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"go.uber.org/zap"

	"zebu/proto"
	"zebu/replica"
	"zebu/storage"
	"zebu/storage/filenames"
)

// History is what a server has on disk. Only the goroutine that appends to the log may call its
// methods, except Snapshot. Snapshot must not run at the same time as Install or Truncate.
type History struct {
	Store *storage.Store
	Keys  *Keys // nil if the etcd API is off
	// SyncKeys writes all changes of the key space in use and calls [Keys.Sync]. Only Snapshot and
	// Install need it, and only if there are Keys.
	SyncKeys func() error

	Replica   replica.Options
	Member    bool        // the server is a member of an ensemble
	Alone     bool        // it is the only member, so it is repaired like a standalone server
	CommitLog int         // how many transactions a member keeps in memory for learners
	Log       *zap.Logger // may be nil
	// Replayed, if it is set, is called after each transaction that Recover has applied to r.
	// before is the previous zxid of r.
	Replayed func(r *replica.Replica, before proto.Zxid)

	damage       string // see [Recovered]; "" once a leader's state has replaced the files
	isIncomplete bool   // the store has recorded the damage
	// lacksOnlyKeys says that a member has a whole history, and waits for the keys of a leader.
	lacksOnlyKeys bool
	diverged      divergence
	// unusableKeys are the directories of a member that has started without keys. An operator may
	// need them until a leader's keys are in use.
	unusableKeys []string
	unusableMu   sync.Mutex // held while they are removed
}

// hasPeers reports whether another server can replace what this one has lost.
func (h *History) hasPeers() bool { return h.Member && !h.Alone }

// Snapshot writes a snapshot. It makes the keys durable first, so that a restart does not need
// older logs.
func (h *History) Snapshot(img storage.Image) (storage.SnapshotInfo, error) {
	if err := h.syncKeys(); err != nil {
		return storage.SnapshotInfo{}, fmt.Errorf("sync the etcd key space: %w", err)
	}
	return h.Store.WriteSnapshot(img)
}

func (h *History) syncKeys() error {
	if h.Keys == nil {
		return nil
	}
	return h.SyncKeys()
}

// Install replaces the history with the snapshot img. received is the key space that came with it,
// and tail has the etcd transactions of img that it lacks. If received is nil, the keys stay.
//
// After a crash at any step, Recover finds the old history with the old keys, or the new one with
// the new keys.
func (h *History) Install(
	img *replica.Image, received *OpenKeys, tail []replica.EtcdTxn,
) (info storage.SnapshotInfo, err error) {
	z := img.Zxid()
	if err := h.recordDamage(); err != nil {
		return info, err
	}
	if err := h.keepDiverged(received); err != nil {
		return info, err
	}
	if received == nil {
		err = h.syncKeys()
	} else {
		err = h.Keys.prepare(received, tail, z)
	}
	if err != nil {
		return info, fmt.Errorf("write the etcd key space: %w", err)
	}
	if info, err = h.installTree(img); err != nil {
		return info, err
	}
	h.damage = ""
	if received == nil {
		return info, nil
	}
	if err := h.Keys.Use(received); err != nil {
		return info, err
	}
	h.lacksOnlyKeys = false
	h.removeUnusableKeys()
	return info, nil
}

// recordDamage precedes the first change of a damaged history, after which no start could find the
// damage again.
func (h *History) recordDamage() error {
	if h.damage == "" || h.isIncomplete {
		return nil
	}
	err := h.Store.SetIncomplete(h.damage)
	h.isIncomplete = err == nil
	return err
}

// installTree makes img the newest snapshot, and sets the old logs and snapshots aside.
//
// They stay if only the keys are being repaired and the logs lead to img. A voter that lags needs
// these logs if it becomes the only one with good keys.
func (h *History) installTree(img *replica.Image) (info storage.SnapshotInfo, err error) {
	z := img.Zxid()
	if h.lacksOnlyKeys && h.Store.Log().Last() == z {
		h.Store.Log().Roll()
		return h.Store.WriteSnapshot(img)
	}
	if err := h.Store.BeginReplace(z); err != nil {
		return info, err
	}
	if info, err = h.Store.WriteSnapshot(img); err != nil {
		return info, fmt.Errorf("write the new snapshot: %w", err)
	}
	return info, h.Store.EndReplace(z)
}

// removeUnusableKeys removes the keys that a leader's have replaced. After an error, the next start
// does that.
func (h *History) removeUnusableKeys() {
	h.unusableMu.Lock()
	defer h.unusableMu.Unlock()
	for _, name := range h.unusableKeys {
		if err := h.Keys.removeDir(h.Keys.path(name)); err != nil {
			h.log().Warn("cannot remove the corrupt etcd keys", zap.Error(err))
		}
	}
	h.unusableKeys = nil
}

// EmptyUnusableKeys frees the space of unusable keys early, for a disk on which the leader's keys
// do not fit beside them. The directories stay, so that CURRENT never names half of the new keys.
func (h *History) EmptyUnusableKeys() error {
	h.unusableMu.Lock()
	defer h.unusableMu.Unlock()
	for _, name := range h.unusableKeys {
		dir := h.Keys.path(name)
		h.log().Warn("removing corrupt etcd keys to free space for a resync",
			zap.String("directory", dir))
		if err := errors.Join(h.Keys.removeDir(dir), h.Keys.FS.MkdirAll(dir)); err != nil {
			return err
		}
	}
	return nil
}

// Truncate removes all transactions after z, and returns the state at z. keys is the last zxid that
// the key space in use contains; see [replica.Replica.EtcdApplied].
//
// If the error wraps [storage.ErrCannotTruncate], nothing has changed, and the server needs the
// leader's snapshot. That is the case if the keys contain a later transaction.
func (h *History) Truncate(z, keys proto.Zxid) (*replica.Replica, error) {
	if keys > z {
		h.diverged.keys = h.hasLogged(keys)
		return nil, fmt.Errorf("truncate to %v: the etcd keys contain %v: %w", z, keys,
			storage.ErrCannotTruncate)
	}
	if err := h.Store.Truncate(z); err != nil {
		return nil, err
	}
	state := replica.New(h.Replica)
	state.SetStoredEtcdZxid(z) // the replica in use has the unconfirmed etcd transactions
	_, err := h.Store.Restore(state.Loader(), func(hdr *proto.TxnHeader, _, body []byte) error {
		return state.Replay(hdr, body)
	})
	if err == nil {
		err = state.DigestError()
	}
	if err == nil && state.Applied() != z {
		err = fmt.Errorf("truncate to %v: the history on disk ends at %v", z, state.Applied())
	}
	if err != nil {
		return nil, err
	}
	return state, nil
}

// TruncateLog is [History.Truncate] for a server whose state has no transaction after z.
func (h *History) TruncateLog(z proto.Zxid) error { return h.Store.TruncateTail(z) }

// logs returns the names of the logs, the oldest first.
func (h *History) logs() ([]string, error) {
	_, dir := h.Store.Dirs()
	names, err := h.Store.FS().ReadDir(dir)
	isOther := func(name string) bool { return !strings.HasPrefix(name, filenames.Log) }
	return storage.SortByZxid(slices.DeleteFunc(names, isOther)), err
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

func (h *History) log() *zap.Logger {
	if h.Log == nil {
		return zap.NewNop()
	}
	return h.Log
}
