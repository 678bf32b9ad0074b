package sim

import (
	"errors"
	"slices"

	"zebu/proto"
	"zebu/quorum"
	"zebu/replica"
	"zebu/storage"
	"zebu/storage/replicastore"
	"zebu/zab"
)

// queue adds writes to the queue of the log writer. The bytes of transactions are immutable.
func (h *Host) queue(writes []zab.Write) {
	for i := range writes {
		w := writes[i]
		if w.Kind == zab.AppendTxn {
			h.w.check.checkLogged(h, w.Txn)
		}
		if w.Kind == zab.SaveConfig && h.m.Serving() {
			h.w.reach(inReconfiguration, h)
		}
		h.writes = append(h.writes, w)
	}
}

// write starts the log writer if it is idle and the queue is not empty.
func (h *Host) write() {
	if !h.up || h.writing || len(h.writes) == 0 {
		return
	}
	h.writing, h.queuedAtStart = true, len(h.writes)
	d := h.syncTime()
	if k := h.writes[0].Kind; h.w.o.exactWrites && (k == zab.AcceptEpoch || k == zab.EnterEpoch) {
		d += h.syncTime() // the directory
	}
	h.later(d, h.finishWrite)
}

// HangDisk makes the writes that begin within the time d wait until its end.
func (h *Host) HangDisk(d Time) {
	h.w.tracef("%d: the disk hangs for %v", h.id, d)
	h.hangsUntil = h.w.now + d
}

// finishWrite does the oldest writes and reports them to the member as durable.
func (h *Host) finishWrite() {
	report := h.takeWrites()
	if err := h.runJob(); !h.handleDiskError(err) {
		return
	}
	h.writing = false
	h.logged = h.store.Log().Last()
	h.input(report)
	h.write()
}

// job is the current task of the log writer.
type job struct {
	batch          storage.Batch // transactions, or empty
	write          zab.Write
	img            *replica.Image         // the leader's snapshot
	received       *replicastore.OpenKeys // its keys, or nil
	tail           []replica.EtcdTxn      // what they lack
	state          *replica.Replica       // the state after a truncation, read back from the disk
	diverged       bool                   // the snapshot replaces a tree that differs
	otherHistory   bool                   // the leader has another transaction at one zxid
	cannotTruncate bool                   // the log has no such zxid to truncate to
}

// takeWrites takes the next job from the queue. The result is a function that reports the finished
// job to the member.
func (h *Host) takeWrites() (report func()) {
	j := &h.current
	*j = job{batch: j.batch}
	j.batch.Reset()
	if h.writes[0].Kind != zab.AppendTxn {
		j.write = h.writes[0]
		h.writes = withoutFirst(h.writes)
		if j.write.Kind == zab.InstallSnapshot {
			j.img, j.tail = h.m.ReceivedSnapshot(), h.m.ReceivedSnapshotTail()
			j.received, h.staged = h.staged, nil
			j.diverged = h.m.TreeComparison().Differs()
			j.otherHistory = h.m.DivergedFromLeader()
			if len(j.tail) > 0 {
				h.w.check.count("etcd transactions behind an image")
			}
		}
		if j.write.Kind == zab.InstallSnapshot || j.write.Kind == zab.Truncate {
			h.w.check.checkTruncation(h, j.write.Zxid)
			// The transactions after this zxid are about to be deleted, even if the write fails.
			h.logged = min(h.logged, j.write.Zxid)
		}
		return func() { h.wrote(j) }
	}
	limit := len(h.writes)
	if h.w.o.exactWrites {
		limit = h.queuedAtStart
	} else if h.w.chance(4) {
		limit = 1 + h.w.intn(10)
	}
	for len(h.writes) > 0 && h.writes[0].Kind == zab.AppendTxn && j.batch.Len() < limit {
		t := h.writes[0].Txn
		h.writes = withoutFirst(h.writes)
		j.batch.Add(t.Zxid, t.Data)
	}
	return func() { h.m.Synced(j.batch.Last()) }
}

// wrote reports a write other than a transaction.
func (h *Host) wrote(j *job) {
	h.w.tracef("%d disk: %s", h.id, writeEntry{&j.write})
	if j.write.Kind == zab.AcceptEpoch {
		h.epochs.stored = j.write.Epoch
		if h.role == proto.Leading && h.lacksKeys() {
			h.w.check.count("leaders without keys")
		}
	}
	if j.write.Kind == zab.EnterEpoch {
		h.entered = j.write.Epoch
	}
	if j.write.Kind == zab.Truncate || j.write.Kind == zab.InstallSnapshot {
		names := []string{zab.Truncate: "truncations", zab.InstallSnapshot: "snapshots installed"}
		h.w.check.count(names[j.write.Kind])
	}
	if j.cannotTruncate {
		h.w.check.count("impossible truncations")
		h.w.tracef("%d cannot truncate to %s", h.id, lazyZxid(j.write.Zxid))
		if j.otherHistory {
			h.m.LogDiffers()
		} else {
			h.m.CannotTruncate()
		}
		return
	}
	h.m.DiskWriteDone(j.state)
	if j.received != nil {
		h.discardEtcd(h.etcd)
		h.etcd = j.received
	}
	if j.write.Kind == zab.Truncate || j.write.Kind == zab.InstallSnapshot {
		h.lastSnapshot = h.rep.Applied()
		h.service.isReplaced = h.service.isReplaced || j.state != nil || j.img != nil
		h.w.check.checkState(h)
		if kept := h.history.DivergedFiles(); len(kept) > 0 && !h.w.dismissed {
			h.w.recordFailure("server %d keeps %v, but no quorum was restored", h.id, kept)
		}
	}
}

// runJob does the current job on the disk.
func (h *Host) runJob() error {
	j := &h.current
	if h.rollLog {
		h.rollLog = false
		h.store.Log().Roll()
	}
	if j.batch.Len() > 0 {
		return h.store.Log().Append(&j.batch)
	}
	switch j.write.Kind {
	case zab.AcceptEpoch:
		return h.store.SetAcceptedEpoch(j.write.Epoch)
	case zab.EnterEpoch:
		return h.store.SetCurrentEpoch(j.write.Epoch)
	case zab.SaveConfig:
		c, err := quorum.ParseConfig(string(j.write.Config))
		if err == nil {
			h.lastSeenConfig = c
		}
		return err
	case zab.InstallSnapshot:
		h.snapshotImage = nil
		if j.diverged {
			h.history.SetDiverged()
		}
		if j.otherHistory {
			h.history.SetOtherHistory()
		}
		_, err := h.history.Install(j.img, j.received, j.tail)
		return err
	case zab.Truncate:
		return h.truncate(j)
	}
	return nil
}

// configure saves a configuration that is now in force.
func (h *Host) configure(c *quorum.Config) {
	h.w.tracef("%d has configuration %s: %v, observers %v",
		h.id, lazyZxid(c.Version), c.Voters(), c.Observers())
	if c.Version < h.config.Version {
		h.w.recordFailure("server %d: configuration %s replaces %s",
			h.id, lazyZxid(c.Version), lazyZxid(h.config.Version))
	}
	if h.role != proto.Leading && c.Version > h.w.check.config.Version {
		h.w.recordFailure("server %d: configuration %s is not committed", h.id, lazyZxid(c.Version))
	}
	if h.role == proto.Leading && h.w.o.allEtcd {
		h.w.countEtcdChange(h.config, c)
	}
	h.config, h.w.configuredAt = c, h.w.now
	if h.lastSeenConfig != nil && h.lastSeenConfig.Version <= c.Version {
		h.lastSeenConfig = nil
	}
}

func (h *Host) truncate(j *job) (err error) {
	h.snapshotImage = nil
	// Only the keys that came with a snapshot may have transactions that are not committed.
	keys := h.rep.EtcdApplied()
	if snapshot, _ := h.store.LastSnapshot(); keys > max(j.write.Zxid, snapshot.Zxid) &&
		!h.keysChanged {
		h.w.recordFailure("server %d must truncate to %s, but its keys contain %s",
			h.id, lazyZxid(j.write.Zxid), lazyZxid(keys))
	}
	j.otherHistory = h.history.Contradicts(j.write.Txn.Data)
	switch {
	case j.otherHistory:
		err = storage.ErrCannotTruncate
	case h.rep.SurvivesTruncation(j.write.Zxid):
		h.w.check.count("truncations of the tail")
		err = h.history.TruncateLog(j.write.Zxid)
	default:
		j.state, err = h.history.Truncate(j.write.Zxid, keys)
	}
	if errors.Is(err, storage.ErrCannotTruncate) {
		// Like a server, it logs nothing that was meant to follow that zxid.
		j.cannotTruncate = true
		isTxn := func(w zab.Write) bool { return w.Kind == zab.AppendTxn }
		h.writes = slices.DeleteFunc(h.writes, isTxn)
		return nil
	}
	return err
}

// writeEntry formats a write for the trace.
type writeEntry struct{ *zab.Write }

func (w writeEntry) String() string {
	switch w.Kind {
	case zab.AcceptEpoch:
		return "accepted epoch " + lazyZxid(proto.MakeZxid(w.Epoch, 0)).String()
	case zab.EnterEpoch:
		return "current epoch " + lazyZxid(proto.MakeZxid(w.Epoch, 0)).String()
	case zab.Truncate:
		return "truncate to " + lazyZxid(w.Zxid).String()
	case zab.InstallSnapshot:
		return "snapshot of the leader " + lazyZxid(w.Zxid).String()
	}
	return "write"
}
