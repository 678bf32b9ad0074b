package server

import (
	"errors"
	"fmt"

	"go.uber.org/zap"

	"zebu/proto"
	"zebu/replica"
	"zebu/storage"
	"zebu/storage/replicastore"
	"zebu/zab"
)

// writeOther makes the log writer store something other than a transaction.
func (e *ensemble) writeOther(w *zab.Write) {
	store, epoch, config := e.history.Store, w.Epoch, w.Config
	wrote := func() error {
		e.member.DiskWriteDone(nil)
		return nil
	}
	switch w.Kind {
	case zab.AcceptEpoch:
		e.log.enqueueFunc(func() error { return store.SetAcceptedEpoch(epoch) }, wrote)
	case zab.EnterEpoch:
		e.voting.save(e) // after a crash, the record must explain the new epoch
		e.log.enqueueFunc(func() error { return store.SetCurrentEpoch(epoch) }, func() error {
			e.member.DiskWriteDone(nil)
			e.checkHistory()
			return nil
		})
	case zab.SaveConfig:
		e.log.enqueueFunc(func() error { return e.files.SaveSeen(config) }, wrote)
	case zab.InstallSnapshot:
		img, tail := e.member.ReceivedSnapshot(), e.member.ReceivedSnapshotTail()
		keys := e.links.TakeStaged()
		diverged := e.member.TreeComparison().Differs()
		if e.member.Recovery().Joins != 0 {
			e.save(func() error { e.history.SetGivenUp(); return nil })
		}
		if e.member.DivergedFromLeader() {
			diverged = true
			e.save(func() error { e.history.SetOtherHistory(); return nil })
		}
		e.log.enqueueFunc(func() error { return e.install(img, keys, tail, diverged) },
			func() error { return e.replaced(nil, keys) })
	case zab.Truncate:
		e.truncate(w.Zxid, w.Txn.Data)
	}
}

// save makes the log writer call write, for something that the member does not wait for.
func (e *ensemble) save(write func() error) {
	e.log.enqueueFunc(write, func() error { return nil })
}

// checkHistory updates the reported problem after a synchronisation with a leader.
func (e *ensemble) checkHistory() {
	if !e.replica.HistoryCoversEtcd() {
		reportBadKeys(e.env, e.history.Keys.NotInLeadersHistory(), e.member.Lost())
		return
	}
	lacksKeys := e.keys != nil && e.replica.Etcd() == nil
	if e.member.Lost() || lacksKeys {
		return
	}
	if changed := e.env.Problems.Set(corruptHistory, ""); changed {
		recordRepair(e.env, "the history is complete again: this server votes")
	}
}

// recordDigestMismatches reports new mismatches, and records the first one on disk.
func (e *ensemble) recordDigestMismatches() {
	hadMatched := e.mismatches == 0
	e.reportDigestMismatches()
	if hadMatched && e.mismatches != 0 {
		e.save(e.history.RecordDigestMismatch)
	}
}

// install replaces the history on disk with the leader's snapshot. diverged says that the old tree
// differs from that of other members.
func (e *ensemble) install(
	img *replica.Image, staged *replicastore.OpenKeys, tail []replica.EtcdTxn, diverged bool,
) error {
	e.log.calling.Stop() // this may take long on a healthy disk
	// A snapshot of the previous state must not be finished later.
	e.snapshots.mu.Lock()
	defer e.snapshots.mu.Unlock()
	if diverged {
		e.history.SetDiverged()
	}
	if err := e.snapshots.install(img, staged, tail); err != nil {
		return fmt.Errorf("write the leader's snapshot: %w", err)
	}
	if diverged {
		recordRepair(e.env, "resynced the tree from the leader; the old files are retained")
	}
	e.snapshots.diverged.Store(reportDiverged(e.env, e.history))
	return nil
}

// replaced reports to the member that its new state is durable. reread is what a truncation has
// read back from the disk, or nil.
func (e *ensemble) replaced(reread *replica.Replica, staged *replicastore.OpenKeys) error {
	e.state.Lock()
	defer e.state.Unlock()
	e.member.DiskWriteDone(reread)
	e.snapshots.requestExtra(e.replica.LastLogged())
	if staged != nil {
		e.keys.Replace(staged)
	}
	e.txns = e.replica.Counts().Transactions
	return nil
}

// truncate removes all transactions after z from the disk. If some of them are applied, it reads
// the state again.
//
// If the disk has no state at z, or not the leader's header, the transactions that this role has
// already queued after the truncation are not written either. They would not follow the last
// transaction on disk.
func (e *ensemble) truncate(z proto.Zxid, header []byte) {
	var reread *replica.Replica
	var refuse func() // tells the member that nothing was truncated
	q, keys, keepsState := e.log, e.replica.EtcdApplied(), e.replica.SurvivesTruncation(z)
	q.enqueueFunc(func() (err error) {
		q.calling.Stop() // this may take long on a healthy disk
		e.snapshots.mu.Lock()
		defer e.snapshots.mu.Unlock()
		switch {
		case e.history.Contradicts(header):
			refuse, q.skipBatches = e.member.LogDiffers, true
		case keepsState:
			err = e.history.TruncateLog(z)
		default:
			reread, err = e.history.Truncate(z, keys)
		}
		if errors.Is(err, storage.ErrCannotTruncate) {
			e.env.Log.Warn("this server needs the leader's snapshot", zap.Error(err))
			refuse, q.skipBatches = e.member.CannotTruncate, true
			return nil
		}
		return err
	}, func() error {
		if refuse != nil {
			refuse()
			e.save(func() error { q.skipBatches = false; return nil })
			return nil
		}
		return e.replaced(reread, nil)
	})
}
