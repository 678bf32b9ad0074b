package replicastore

import (
	"errors"
	"slices"

	"go.uber.org/zap"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/replica"
	"zebu/storage"
	"zebu/storage/filenames"
	"zebu/storage/voting"
	"zebu/zab"
)

// Recovered is the state with which a server starts.
type Recovered struct {
	Replica *replica.Replica
	Disk    replica.Disk // only for a member
	Keys    *OpenKeys    // nil if the etcd API is off, or if a member needs the leader's keys
	Info    storage.Restored
	Bytes   int64 // size of the transactions after the snapshot
	OldKeys bool  // the keys ended before the snapshot

	// Why a member needs a leader's state. Disk.Lost says whether it may vote until then.
	Damage  string     // what is damaged in its logs or snapshots, or ""
	BadKeys *KeysError // why its keys cannot be used, or nil
}

// DamageError reports that the logs and snapshots of a server without peers may lack writes.
type DamageError struct{ error }

// Unwrap returns the error of the store.
func (e *DamageError) Unwrap() error { return e.error }

// recoverer has the state of one call of Recover or Check.
type recoverer struct {
	h *History
	Recovered
	now    replica.Clock
	dryRun bool // key spaces are only inspected
	// accepting is set by [History.ReadRemains], which goes on with whatever can be read.
	accepting *acceptance

	currentName string     // the directory that CURRENT names
	current     *candidate // the key space in it, or nil
	currentErr  error      // why current is nil
	opened      []*candidate
	// logsHaveKeys says that the logs have etcd transactions between the keys and the snapshot.
	logsHaveKeys bool
}

// Recover reads the state up to the last transaction in the log, and completes what a crash has
// interrupted. The caller must close Recovered.Keys. These are the steps:
//
//  1. It opens the key space that CURRENT names. This comes first, so that step 2 need not keep the
//     etcd transactions that the keys already contain.
//  2. It loads the newest valid snapshot and replays the later transactions; see
//     [storage.Store.Restore]. If the history may be incomplete, a member with peers continues with
//     an empty replica.
//  3. A member reads its epochs.
//  4. It chooses the key space that belongs to the history, as the package comment describes. It
//     brings these keys up to the snapshot, and on a standalone server up to the end of the log.
//     Then it syncs them, makes CURRENT name them, and removes key spaces that are not needed. A
//     member whose keys are unusable, or whose history is damaged, leaves its key spaces alone.
//  5. A member reads which voters have written its history. A standalone server records that it
//     writes the history, and its replica begins to lead. A member that has found a standalone
//     server's history of only sessions sets that aside, and begins again with step 1.
//  6. It writes a snapshot if there is none yet, or if step 5 has removed ephemeral nodes of
//     unknown sessions. A member writes none while its history is lost or etcd transactions wait.
//
// Steps 1 and 4 are skipped if the etcd API is off. These invariants hold:
//
//   - The replica's state is durable. A crash at any step loses nothing, and the next call begins
//     again with step 1.
//   - A member's accepted epoch is at least its current epoch, and that is at least the epoch of
//     its last transaction.
//   - A member's keys get no transaction that follows the snapshot. A leader may still truncate
//     those, and keys cannot be rolled back. They wait in the replica until service begins.
//   - A loss that is detected is never hidden. A member with peers gets a leader's state. If its
//     history may be incomplete, it has Disk.Lost set, and does not vote until then. For any other
//     server Recover fails, unless the operator has accepted the loss.
//   - The files that show a loss stay until a leader's state arrives. So the next call finds the
//     loss again, unless the missing files are back.
func (h *History) Recover(now replica.Clock) (*Recovered, error) {
	r := &recoverer{h: h, now: now}
	if err := r.run(); err != nil {
		r.Keys = nil
		return nil, errors.Join(err, r.closeUnused())
	}
	return &r.Recovered, nil
}

// Check returns what Recover would report, and changes nothing. The store must use a [vfs.ReadOnly]
// file system. The result has no Keys, and its Replica must not be used.
//
// The files may need a repair before they can be read, for example after a crash during Install.
// Then Check cannot judge them, and reports nothing.
func (h *History) Check() (*Recovered, error) {
	r := &recoverer{h: h, dryRun: true}
	if err := r.run(); err != nil && !errors.Is(err, vfs.ErrReadOnly) {
		return nil, err
	}
	return &r.Recovered, nil
}

// run carries out the steps of [History.Recover]. A dry run ends when step 4 has chosen the keys.
func (r *recoverer) run() error {
	if r.h.Keys != nil {
		r.openCurrent()
	}
	if err := r.readLog(); err != nil {
		return err
	}
	if err := r.readEpochs(); err != nil {
		return err
	}
	if r.h.Keys != nil {
		if err := r.recoverKeys(); err != nil {
			return err
		}
	}
	r.Disk.Lost = r.Damage != "" || r.keysShowLostLog() || r.Info.LastZxid < 0
	if r.dryRun {
		return nil
	}
	r.h.damage, r.h.lacksOnlyKeys = r.Damage, r.BadKeys != nil && !r.Disk.Lost
	if err := r.recoverVoting(); err != nil {
		return err
	}
	if isTrial, err := r.isTrial(); err != nil {
		return err
	} else if isTrial {
		return r.setTrialAside()
	}
	rep := r.Replica
	if !r.h.Member {
		if err := rep.Lead(); err != nil {
			return err
		}
	}
	// At the next start, a log without a snapshot would be refused, because the rest of the
	// directory might have been lost. But etcd transactions that wait are only in the log.
	first := !r.Info.HasSnapshot && !r.Disk.Lost && r.BadKeys == nil && rep.EtcdWaiting() == 0
	// No transaction records that Lead has removed ephemeral nodes of unknown sessions.
	if first || rep.Counts().Orphans > 0 {
		_, err := r.h.Store.WriteSnapshot(rep.Image())
		return err
	}
	return nil
}

// keysShowLostLog reports whether the keys may be unusable because the log is not the one that this
// server had. Otherwise only the keys are lost, and the member keeps its vote.
func (r *recoverer) keysShowLostLog() bool {
	return r.BadKeys != nil && (r.Info.Empty || !r.Replica.HistoryCoversEtcd())
}

// readLog reads the snapshot and the logs into a new replica.
func (r *recoverer) readLog() (err error) {
	rep := r.newReplica()
	if r.current != nil {
		rep.SetStoredEtcdZxid(r.current.Applied)
	}
	replay := func(hdr *proto.TxnHeader, txn, body []byte) error {
		if r.h.Member {
			err := r.Disk.Log.Append(zab.Txn{Zxid: hdr.Zxid, Data: slices.Clone(txn)})
			if err != nil {
				return err
			}
		}
		r.Bytes += int64(len(txn))
		before := rep.Applied()
		if err := rep.Replay(hdr, body); err != nil {
			return err
		}
		if r.h.Replayed != nil {
			r.h.Replayed(rep, before)
		}
		return nil
	}
	checkLineage := func() (err error) {
		if r.h.Member && r.accepting == nil { // an accepted loss begins a new lineage
			_, err = voting.Lineage(r.h.Store, rep.Applied())
		}
		return err
	}
	r.Info, err = r.h.Store.RestoreIf(rep.Loader(), replay, checkLineage)
	r.Disk.Log.SetBase(r.Info.SnapshotHeader)
	if err == nil {
		err = rep.DigestError()
	}
	reason, damaged := storage.CorruptionReason(err)
	r.h.isIncomplete = errors.As(err, new(*storage.IncompleteError))
	if r.h.isIncomplete {
		reason += " (detected at an earlier startup)"
	}
	switch {
	case err == nil && r.h.hasPeers():
		return r.checkDigests()
	case err == nil, errors.Is(err, vfs.ErrCrashed):
		return err
	case damaged && r.accepting != nil:
		return r.acceptDamage(reason, err)
	case damaged && r.h.hasPeers():
		r.withoutHistory(reason, r.Info.LastZxid)
		return nil
	case damaged:
		return &DamageError{err}
	}
	return err
}

func (r *recoverer) newReplica() *replica.Replica {
	rep := replica.New(r.h.Replica)
	rep.Advance(r.now)
	r.Replica, r.Disk.Log, r.Bytes = rep, zab.NewCommitLog(r.h.CommitLog), 0
	return rep
}

// withoutHistory starts a member whose logs or snapshots are damaged with an empty replica. Package
// zab explains why no acknowledged write is lost. The history can be read up to last.
func (r *recoverer) withoutHistory(reason string, last proto.Zxid) {
	r.newReplica()
	r.Damage, r.Info = reason, storage.Restored{Empty: true, LastZxid: -1}
	r.Disk.Remains.Zxid = r.reachWithKeys(max(last, 0))
}

func (r *recoverer) readEpochs() (err error) {
	d := &r.Disk
	switch {
	case !r.h.Member:
	case r.Damage != "":
		d.AcceptedEpoch, err = r.promisedEpoch()
	default:
		last := r.Replica.Applied().Epoch()
		d.AcceptedEpoch, d.CurrentEpoch, err = Epochs(r.h.Store, last)
	}
	return err
}

// recoverVoting reads who has written the history, or records that a standalone server does.
func (r *recoverer) recoverVoting() (err error) {
	if !r.h.Member {
		return voting.SetStandalone(r.h.Store)
	}
	last := max(r.Replica.Applied(), r.Disk.Remains.Zxid) // corruption does not end a divergence
	r.Disk.VotingRecord, err = voting.Load(r.h.Store, r.h.Replica.ServerID, last)
	if err != nil {
		return err
	}
	v := &r.Disk.VotingRecord
	// A member that has no epoch yet gets the file now, so that its absence means something later.
	isNew := v.Missing && r.Disk.CurrentEpoch == 0
	if isNew {
		v.Missing = false
	}
	// The last voters may be derived from files that will change.
	if v.LastVoters != "" || (isNew && !r.Disk.Lost) {
		return voting.Save(r.h.Store, *v)
	}
	return voting.SaveLineage(r.h.Store, *v) // it removes one that is out of date
}

// recoverKeys gives the replica the key space that belongs to its history.
func (r *recoverer) recoverKeys() error {
	p, err := r.match()
	var bad *KeysError
	if errors.As(err, &bad) && r.h.hasPeers() {
		r.BadKeys, r.Disk.SnapshotMayHideKeys = bad, r.snapshotMayHideKeys()
		r.Disk.Remains.LostKeys = !bad.keepsWrites && !r.logsHaveAllKeys()
		r.Disk.HasAuth = p.synced.hasAuth
		r.h.unusableKeys, err = r.h.Keys.dirs()
		return errors.Join(err, r.closeUnused(), r.forgetAcceptance())
	}
	if err != nil {
		return err
	}
	if r.dryRun {
		return r.checkSpace(p)
	}
	if p.accepted != nil {
		r.h.log().Warn("found the file "+filenames.AcceptKeys+": using the remaining etcd keys",
			zap.String("problem", p.accepted.Problem))
	}
	space, err := r.openPlanned(p)
	if err != nil {
		return err
	}
	r.Keys, r.h.Keys.inUse = space, space
	if r.Disk.KeysDiffer, err = r.h.Keys.differs(space.Dir); err != nil {
		return err
	}
	if err := r.closeUnused(); err != nil {
		return err
	}
	if r.Damage != "" && p.from != nil {
		r.Replica.AttachEtcd(space.Store)
		if r.Disk.HasAuth, err = hasAuth(space.Storage); err != nil {
			return err
		}
		return r.forgetAcceptance() // the rest stays, because the logs may come back
	}
	if p.accepted != nil && r.h.hasPeers() {
		if err := space.recordLoss(r.Replica.Applied()); err != nil {
			return err
		}
	}
	if p.accepted != nil {
		r.skipLog(space)
	}
	if err := r.align(space); err != nil {
		return err
	}
	if err := r.h.Keys.Use(space); err != nil {
		return err
	}
	return r.h.Keys.cleanUp(space)
}

// logsHaveAllKeys reports whether [History.ReadRemains] is known to make the keys again.
func (r *recoverer) logsHaveAllKeys() bool {
	if r.Damage != "" {
		return false
	}
	canRebuild, err := r.canRebuild()
	return canRebuild && err == nil
}

// forgetAcceptance removes an acceptEtcdKeys that has had no effect. Otherwise it would
// accept a later loss.
func (r *recoverer) forgetAcceptance() error {
	if r.dryRun {
		return nil
	}
	return r.h.Keys.remove(r.h.Keys.acceptFile())
}

// checkSpace returns an error if there is no space for a new key space.
func (r *recoverer) checkSpace(p plan) error {
	if p.from != nil {
		return nil
	}
	k := r.h.Keys
	dir, err := k.unusedDir(0)
	if err == nil {
		_, err = k.Engine.Inspect(dir)
	}
	return err
}

// openPlanned returns the key space of a plan, which has an id.
func (r *recoverer) openPlanned(p plan) (*OpenKeys, error) {
	k := r.h.Keys
	if p.salvage {
		return r.salvage()
	}
	if p.from == nil {
		if err := k.remove(k.syncedFile()); err != nil { // it has the id of other keys
			return nil, err
		}
		space, err := k.Create(0, nil)
		if err == nil {
			space.Store.Advance(r.emptyAt())
			r.opened = append(r.opened, &candidate{space: space})
		}
		return space, err
	}
	space := p.from.space
	switch {
	case p.accepted != nil: // older copies no longer belong to this history
		return space, k.setID(space, k.Engine.NewID())
	case space.id == "" && p.synced.name != "":
		return space, k.setID(space, p.synced.name)
	case space.id == "":
		return space, k.setID(space, k.Engine.NewID())
	}
	return space, nil
}

// skipLog keeps the logged transactions away from keys on which they were never evaluated.
// A server without peers also leaves out a zxid, so that its logs do not lead across this point.
func (r *recoverer) skipLog(space *OpenKeys) {
	last := r.Replica.Applied()
	if !r.h.hasPeers() {
		last++
	}
	space.Store.Advance(last)
}

// align makes the key space and the replica agree, and attaches the one to the other.
func (r *recoverer) align(space *OpenKeys) error {
	if !r.h.hasPeers() && space.Store.Applied() > r.Replica.Applied() {
		if err := r.skipTo(space.Store.Applied()); err != nil {
			return err
		}
	}
	if err := r.catchUp(space); err != nil {
		return err
	}
	rep := r.Replica
	rep.SetStoredEtcdZxid(space.Store.Applied())
	rep.AttachEtcd(space.Store)
	if r.h.Member {
		return nil
	}
	return r.confirmAll(space) // the whole history of a standalone server is committed
}

// confirmAll applies the etcd transactions that wait in the replica.
func (r *recoverer) confirmAll(space *OpenKeys) error {
	const chunk = 1000
	for rep := r.Replica; ; {
		if err := rep.ConfirmEtcd(chunk); err != nil {
			return err
		}
		if err := space.Commit(); err != nil {
			return err
		}
		if rep.EtcdWaiting() == 0 {
			return nil
		}
	}
}

// catchUp brings the keys to the zxid of the snapshot. It applies the etcd transactions that the
// logs have up to there.
func (r *recoverer) catchUp(space *OpenKeys) error {
	from, to := space.Store.Applied(), r.Info.SnapshotZxid
	if from >= to {
		return nil
	}
	if r.logsHaveKeys {
		r.h.log().Warn("the etcd keys are older than the snapshot: applying the logs",
			zap.Stringer("keys", from), zap.Stringer("snapshot", to))
		if _, err := r.h.scanEtcd(from, to, space.apply); err != nil {
			return err
		}
	}
	space.Store.Advance(to)
	return space.Commit()
}

// skipTo makes the history of a server without peers continue after z. The keys would ignore
// transactions up to z.
func (r *recoverer) skipTo(z proto.Zxid) error {
	if r.h.Member && r.Disk.AcceptedEpoch < z.Epoch() {
		if err := r.h.Store.SetAcceptedEpoch(z.Epoch()); err != nil {
			return err
		}
	}
	if _, err := r.h.Store.WriteSnapshot(imageAt{r.Replica.Image(), z}); err != nil {
		return err
	}
	if err := r.readLog(); err != nil {
		return err
	}
	return r.readEpochs()
}

// imageAt is an image with another zxid.
type imageAt struct {
	*replica.Image
	zxid proto.Zxid
}

func (i imageAt) Zxid() proto.Zxid { return i.zxid }

// closeUnused closes all key spaces except the one in the result.
func (r *recoverer) closeUnused() (err error) {
	r.opened = slices.DeleteFunc(r.opened, func(c *candidate) bool {
		if c.space != nil && c.space == r.Keys {
			return false
		}
		if c.space != nil {
			err = errors.Join(err, c.space.Close())
		}
		return true
	})
	return err
}
