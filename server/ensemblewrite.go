package server

import (
	"errors"
	"fmt"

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
		e.l.log.enqueueFunc(func() error { return e.install(img, staged, tail) }, func() error { return e.replaced(nil, staged) })
	case zab.Truncate:
		e.truncate(w.Zxid)
	}
}

// install replaces the history on disk with the leader's snapshot. Before that it advances the
// received etcd key space to the zxid of the snapshot. If the server is killed before install has
// finished, the next start can tell from the zxid that the two belong together.
func (e *ensemble) install(img *replica.Image, staged *keySpace, tail []replica.EtcdTxn) error {
	if staged != nil {
		if err := staged.advance(tail, img.Zxid()); err != nil {
			return fmt.Errorf("update the leader's etcd key space: %w", err)
		}
	}
	// A snapshot of the previous state must not be finished later.
	e.s.snapshotMu.Lock()
	defer e.s.snapshotMu.Unlock()
	if err := e.s.store.BeginReplace(img.Zxid()); err != nil {
		return err
	}
	if _, err := e.s.writeSnapshot(img); err != nil {
		return fmt.Errorf("write the leader's snapshot: %w", err)
	}
	if err := e.s.store.EndReplace(img.Zxid()); err != nil {
		return err
	}
	if staged != nil {
		return e.s.etcd.setCurrent(staged, img.Zxid())
	}
	return nil
}

// replaced reports to the member that its new state is durable. After a truncation, state is what
// has been read back from the disk; otherwise it is nil.
func (e *ensemble) replaced(state *replica.Replica, staged *keySpace) error {
	e.s.state.Lock()
	defer e.s.state.Unlock()
	e.m.Wrote(state)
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
	q := e.l.log
	q.enqueueFunc(func() error {
		e.s.snapshotMu.Lock()
		defer e.s.snapshotMu.Unlock()
		err := e.s.store.Truncate(z)
		if errors.Is(err, storage.ErrCannotTruncate) {
			q.skipBatches = true
			return nil
		}
		if err == nil {
			state = replica.New(replicaOptions(e.s.cfg))
			// The etcd key space is not truncated. It keeps the transactions that wait to be
			// confirmed.
			state.EtcdSeen(z)
			_, err = e.s.store.Restore(state.Loader(), func(hdr *proto.TxnHeader, _, body []byte) error { return state.Replay(hdr, body) })
		}
		if err == nil {
			err = state.DigestError()
		}
		if err == nil && state.Applied() != z {
			err = fmt.Errorf("truncate to %v: the history on disk ends at %v", z, state.Applied())
		}
		return err
	}, func() error {
		if state == nil {
			e.m.CannotTruncate()
			q.enqueueFunc(func() error { q.skipBatches = false; return nil }, func() error { return nil })
			return nil
		}
		return e.replaced(state, nil)
	})
}
