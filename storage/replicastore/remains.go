package replicastore

import (
	"errors"
	"path/filepath"
	"strings"

	"zebu/proto"
	"zebu/storage"
	"zebu/storage/filenames"
)

// Remains is what a server has left after the operator has accepted a loss.
type Remains struct {
	// Recovered has the state up to the first damage. Damage and BadKeys say what was accepted.
	*Recovered
	// Basis says how much of its history the state has; see [znode.Tree.Basis].
	Basis proto.Position
	// Pending says that the state is the result of an earlier acceptance, and has had no epoch. No
	// other member has it then, so Basis is that of the earlier acceptance.
	Pending bool
	// HasAuth says that etcd's authentication is enabled.
	HasAuth bool
	// OpensAccess says that clients may get access to the keys which they did not have.
	OpensAccess bool
}

// acceptance says how far one attempt of [History.ReadRemains] goes for the keys.
type acceptance struct {
	discardsKeys bool // the key spaces on the disk are ignored
	keys         bool // a problem of the keys is accepted
}

// ReadRemains is [History.Recover] for an operator who accepts any loss. It goes on with the logs
// and snapshots up to the first damage, and with the best etcd keys that can be had:
//
//  1. the keys as they are, if they fit the history
//  2. new keys from the logs, if these go back to the first transaction
//  3. what is left of the keys
//  4. no keys
//
// It changes the key spaces and leaves the damage, so h must be a copy on which no server starts.
// The caller must close the keys of the result.
func (h *History) ReadRemains() (*Remains, error) {
	h.Alone = true // no leader's state will come
	r, err := h.readRemains(acceptance{})
	var problem *KeysError
	if errors.As(err, &problem) {
		isUseless := problem.rebuild || problem.loss == ""
		r, err = h.readRemains(acceptance{discardsKeys: isUseless, keys: true})
	}
	if err != nil {
		return nil, err
	}
	if problem != nil && r.BadKeys != nil {
		problem.opensAccess = r.BadKeys.opensAccess
	}
	if problem != nil {
		problem.logsAreCut = r.Damage != ""
	}
	r.BadKeys = problem
	return r, nil
}

func (h *History) readRemains(a acceptance) (*Remains, error) {
	r := &recoverer{h: h, accepting: &a}
	remains := &Remains{Recovered: &r.Recovered}
	if err := r.runAccepting(remains); err != nil {
		r.Keys = nil
		return nil, errors.Join(err, r.closeUnused())
	}
	return remains, nil
}

func (r *recoverer) runAccepting(remains *Remains) error {
	r.currentErr = ErrNoKeys
	if r.h.Keys != nil && !r.accepting.discardsKeys {
		r.openCurrent()
	}
	if err := r.readLog(); err != nil {
		return err
	}
	remains.Basis = proto.Position{Origin: r.Replica.Tree().Origin(), Zxid: r.Replica.Applied()}
	hadMatched, err := exists(r.h.Store.FS(), r.h.matchedFile())
	if err != nil {
		return err
	}
	if damage := r.digestDamage(hadMatched); damage != "" && r.Damage == "" {
		r.Damage, remains.Basis.Zxid = damage, r.Info.SnapshotZxid
	}
	if r.Damage != "" {
		remains.Basis.Zxid = r.reachWithKeys(remains.Basis.Zxid)
	}
	if err := r.acceptEpochs(); err != nil {
		return err
	}
	if r.h.Keys != nil {
		if err := r.acceptKeys(remains); err != nil {
			return err
		}
	}
	tree := r.Replica.Tree()
	earlier, ok := tree.Basis()
	if ok && r.Disk.AcceptedEpoch == tree.Origin().Epoch() && !remains.Basis.LostKeys {
		remains.Basis, remains.Pending = earlier, true
	}
	return nil
}

// reachWithKeys returns how far the data of a server goes whose logs can be read up to last. With
// etcd's flags, the keys are what counts, and they keep their writes without the logs.
func (r *recoverer) reachWithKeys(last proto.Zxid) proto.Zxid {
	if r.h.Replica.AllEtcd && r.current != nil {
		return max(last, r.current.Applied)
	}
	return last
}

// acceptDamage goes on with what the store has read before it met the damage err.
func (r *recoverer) acceptDamage(reason string, err error) error {
	// A snapshot with a valid checksum that cannot be loaded has only a wrong name.
	var corrupt *storage.CorruptError
	isSnapshot := errors.As(err, &corrupt) &&
		strings.HasPrefix(filepath.Base(corrupt.File), filenames.Snapshot)
	if isSnapshot && storage.VerifySnapshot(r.h.Store.FS(), corrupt.File) == nil {
		return err
	}
	r.Damage = reason
	if !r.Info.HasSnapshot && r.Info.Txns == 0 {
		r.newReplica()
		r.Info = storage.Restored{Empty: true, Mark: r.Info.Mark}
	}
	return nil
}

// acceptEpochs finds the highest epoch that any file names.
func (r *recoverer) acceptEpochs() error {
	highest, err := r.h.highestEpoch()
	if err != nil {
		return err
	}
	d := &r.Disk
	d.AcceptedEpoch, d.CurrentEpoch, err = Epochs(r.h.Store, r.Replica.Applied().Epoch())
	if r.Damage == "" && r.h.Member && errors.As(err, new(*EpochError)) {
		r.Damage = err.Error()
	}
	if errors.As(err, new(*EpochError)) {
		d.AcceptedEpoch, err = epochOr(r.h.Store.AcceptedEpoch, 0)
		if _, damaged := storage.CorruptionReason(err); damaged {
			err = nil // the epoch is 0 then
		}
	}
	d.AcceptedEpoch = max(d.AcceptedEpoch, highest, r.Info.Mark.Epoch())
	return err
}

// acceptKeys gives the replica the keys of this attempt, with all logged writes that they may get.
func (r *recoverer) acceptKeys(remains *Remains) error {
	p, err := r.match()
	if err != nil {
		return err
	}
	if r.Keys, err = r.openPlanned(p); err != nil {
		return err
	}
	if r.Disk.KeysDiffer, err = r.h.Keys.differs(r.Keys.Dir); err != nil {
		return err
	}
	r.BadKeys = p.accepted
	if p.accepted != nil {
		remains.Basis.LostKeys, remains.OpensAccess = !p.accepted.keepsWrites, p.accepted.opensAccess
		r.Keys.Store.Advance(max(r.Keys.Store.Applied(), r.Replica.Applied()))
	}
	if err := errors.Join(r.closeUnused(), r.catchUp(r.Keys)); err != nil {
		return err
	}
	r.Replica.SetStoredEtcdZxid(r.Keys.Store.Applied())
	r.Replica.AttachEtcd(r.Keys.Store)
	if err := r.confirmAll(r.Keys); err != nil {
		return err
	}
	// Keys from the logs lack the transaction that has enabled authentication, if that was cut off.
	remains.HasAuth, err = hasAuth(r.Keys.Storage)
	if p.synced.hasAuth && !remains.HasAuth && r.Damage != "" {
		remains.OpensAccess = true
	}
	return err
}
