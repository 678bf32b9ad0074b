package server

import (
	"errors"
	"fmt"

	"go.uber.org/zap"

	"zebu/internal/data/history"
	"zebu/proto"
	"zebu/replica"
	"zebu/storage"
	"zebu/zab"
)

// writeOther makes the log writer store something other than a transaction.
func (e *ensemble) writeOther(w *zab.Write) {
	store, wrote := e.s.store, func() error { e.m.Wrote(nil); return nil }
	switch w.Kind {
	case zab.AcceptEpoch:
		epoch := w.Epoch
		e.l.log.enqueueFunc(func() error { return store.SetAcceptedEpoch(epoch) }, wrote)
	case zab.EnterEpoch:
		epoch := w.Epoch
		e.l.log.enqueueFunc(func() error { return store.SetCurrentEpoch(epoch) }, func() error {
			e.m.Wrote(nil)
			e.checkHistory()
			return nil
		})
	case zab.SaveConfig:
		text := w.Config
		e.l.log.enqueueFunc(func() error { return e.files.SaveSeen(text) }, wrote)
	case zab.InstallSnapshot:
		img := e.m.Staged()
		staged, tail := e.staged, e.m.StagedTail()
		e.staged = nil
		e.l.log.enqueueFunc(func() error { return e.install(img, staged, tail) },
			func() error { return e.replaced(nil, staged) })
	case zab.Truncate:
		e.truncate(w.Zxid)
	}
}

// markLogged records that this server has logs, after a write that may have been the first.
func (e *ensemble) markLogged() {
	if !e.markedLogged {
		e.markedLogged = true
		e.l.log.enqueueFunc(e.s.history().MarkLogged, func() error { return nil })
	}
}

// install replaces the history on disk with the leader's snapshot.
func (e *ensemble) install(img *replica.Image, staged *keySpace, tail []replica.EtcdTxn) error {
	var received *history.KeySpace
	if staged != nil {
		received = staged.KeySpace
	}
	e.l.log.calling.stop() // this may take long on a healthy disk
	// A snapshot of the previous state must not be finished later.
	e.s.snapshotMu.Lock()
	defer e.s.snapshotMu.Unlock()
	_, err := e.s.reportSnapshot(func() (storage.SnapshotInfo, error) {
		return e.s.history().Install(img, received, tail)
	})
	if err != nil {
		return fmt.Errorf("write the leader's snapshot: %w", err)
	}
	return nil
}

// replaced reports to the member that its new state is durable. After a truncation, state is what
// has been read back from the disk; otherwise it is nil.
func (e *ensemble) replaced(state *replica.Replica, staged *keySpace) error {
	e.s.state.Lock()
	defer e.s.state.Unlock()
	e.m.Wrote(state)
	e.markedLogged = false
	if staged != nil {
		e.s.etcd.replace(staged)
	}
	e.txns = e.s.rep.Counts().Transactions
	return nil
}

// truncate removes all transactions after z from the disk and reads the state again.
//
// If the disk has no state at z, the transactions that this role has already queued after the
// truncation are not written either. They would not follow the last transaction on disk.
func (e *ensemble) truncate(z proto.Zxid) {
	var state *replica.Replica
	q, keys := e.l.log, e.s.rep.EtcdApplied()
	q.enqueueFunc(func() (err error) {
		q.calling.stop() // this may take long on a healthy disk
		e.s.snapshotMu.Lock()
		defer e.s.snapshotMu.Unlock()
		state, err = e.s.history().Truncate(z, keys)
		if errors.Is(err, storage.ErrCannotTruncate) {
			e.s.log.Warn("this server needs the leader's snapshot", zap.Error(err))
			q.skipBatches = true
			return nil
		}
		return err
	}, func() error {
		if state == nil {
			e.m.CannotTruncate()
			e.markedLogged = false
			q.enqueueFunc(func() error { q.skipBatches = false; return nil },
				func() error { return nil })
			return nil
		}
		return e.replaced(state, nil)
	})
}
