package lab

import (
	"slices"

	"zebu/proto"
	"zebu/quorum"
	"zebu/zab"
)

// handleRole handles everything that the leader or learner requests: writes, deliveries, messages.
// It reports whether there was anything to do.
func (n *zabNode) handleRole() bool {
	var r zab.Ready
	switch {
	case n.leader != nil:
		r = n.leader.Ready()
	case n.learner != nil:
		r = n.learner.Ready()
	default:
		n.roleWake = 0
		return false
	}
	n.roleWake = r.Wake
	busy := len(r.Writes)+len(r.Deliver)+len(r.Messages)+len(r.Drop)+len(r.Queries) > 0 ||
		r.Serving || r.Confirmed > 0 || r.Ended != nil
	for i := range r.Writes {
		n.write(&r.Writes[i])
	}
	if r.Serving {
		n.startServing(&r)
	}
	for i := range r.Deliver {
		n.deliver(&r.Deliver[i])
	}
	for i := range r.Messages {
		if m := &r.Messages[i]; n.apache {
			n.sendAsZooKeeper(*m)
		} else {
			n.send(m)
		}
	}
	for _, d := range r.Drop {
		n.closeLink(int(d.ID))
	}
	n.handleConfirmed(r.Confirmed)
	if len(r.Queries) > 0 {
		for _, q := range slices.Clone(r.Queries) {
			n.leader.LogQueryResult(q, n.disk.queryLog(q))
		}
	}
	if r.Ended != nil {
		n.endRole(r.Ended)
	}
	n.startNextRole()
	return busy
}

// startServing begins to serve clients, because the epoch is established. The whole history of the
// leader is committed now.
func (n *zabNode) startServing(r *zab.Ready) {
	n.serving, n.needsSnapshot = true, false
	epoch := n.epoch()
	n.election.Synced(proto.Epoch(epoch))
	c, leader := n.proposedConfig, proto.ServerID(n.leaderID)
	role := "following"
	if n.leader != nil {
		c, _ = n.leader.Configs()
		leader, role = r.Leader, "leading"
	}
	n.s.RecordRole(role, n.leaderID, epoch, "")
	n.checkAgreement()
	n.s.RecordServing(n.leader != nil, epoch, int64(lastZxid(n.applied).Counter()))
	if n.leader != nil && len(n.applied) > 0 {
		z := lastZxid(n.applied)
		n.s.RecordCommitIndex(int64(z.Epoch()), int64(z.Counter()))
	}
	if n.reconfig() && c != nil && c != n.config && c.Version >= n.config.Version {
		n.committedConfig = &zabConfigCommit{c, leader, c.Version}
	}
}

func lastZxid(txns []zab.Txn) proto.Zxid {
	if len(txns) == 0 {
		return 0
	}
	return txns[len(txns)-1].Zxid
}

func (n *zabNode) deliver(d *zab.Delivery) {
	switch d.Kind {
	case zab.TakeImage:
		n.snapshots[int(d.From)] = slices.Clip(n.applied)
	case zab.Pass:
		n.pendingPackets = append(n.pendingPackets, *d)
	case zab.Replay:
		n.applied = append(n.applied, d.Txn)
	case zab.Apply:
		if n.receivingSnapshot {
			n.receivedSnapshot = append(n.receivedSnapshot, d.Txn)
			return
		}
		n.applied = append(n.applied, d.Txn)
		if !n.serving {
			return
		}
		z := d.Txn.Zxid
		n.checkAgreement()
		n.s.RecordCommitIndex(int64(z.Epoch()), int64(z.Counter()))
		n.answer(commandOf(d.Txn.Data))
		if d.Activate {
			if c, err := quorum.ParseConfig(configOf(d.Txn.Data)); err == nil && n.reconfig() {
				n.committedConfig = &zabConfigCommit{c, d.Leader, z}
			}
		}
	}
}

// answer answers the client of a command, if it is connected to this server.
func (n *zabNode) answer(cmd int) {
	if at := slices.IndexFunc(n.writes, func(c *Command) bool { return c.ID == cmd }); at >= 0 {
		n.s.Answer(n.writes[at], len(n.applied)-1)
		n.writes = slices.Delete(n.writes, at, at+1)
	}
}

// write starts a write to the disk.
func (n *zabNode) write(wr *zab.Write) {
	n.pendingWrites++
	w := *wr
	out := n.diskWrite(w)
	done := func() { n.step(func() { n.handleWritten(w.Kind) }) }
	switch w.Kind {
	case zab.AppendTxn:
		n.append(w.Txn)
		return
	case zab.SaveConfig:
		if c, err := quorum.ParseConfig(string(w.Config)); err == nil && n.reconfig() {
			n.proposedConfig = c
			n.setLastSeenConfig(c)
		}
	case zab.Truncate:
		done = func() { n.step(n.handleTruncated) }
	case zab.InstallSnapshot:
		done = func() {
			n.applied, n.receivedSnapshot, n.receivingSnapshot = n.disk.history(), nil, false
			n.committed = 0
			n.step(func() { n.handleWritten(zab.InstallSnapshot) })
		}
	}
	out.Done = func(bool) {
		n.pendingWrites--
		done()
	}
	n.s.Write(out)
}

// headerBytes is the size of a transaction in the log without its data: length, checksum and
// header.
const headerBytes = 48

// append appends a transaction to the log.
func (n *zabNode) append(t zab.Txn) {
	if c := configOf(t.Data); c != "" {
		if cfg, err := quorum.ParseConfig(c); err == nil {
			n.setLastSeenConfig(cfg)
		}
	}
	n.writeTxn(t, func(more bool) {
		n.pendingWrites--
		n.durable = t.Zxid
		if !more {
			n.step(n.handleLogSynced)
		}
	})
}

func (n *zabNode) handleLogSynced() {
	switch {
	case n.leader != nil:
		n.leader.Synced(n.durable)
	case n.learner != nil:
		n.learner.Synced(n.durable)
	}
	n.maybeSnapshot()
}

func (n *zabNode) handleWritten(k zab.WriteKind) {
	switch {
	case n.leader != nil:
		n.leader.DiskWriteDone(k)
	case n.learner != nil:
		n.learner.DiskWriteDone(k)
	}
}

func (n *zabNode) handleTruncated() {
	if n.truncateFailed {
		n.learner.CannotTruncate()
		return
	}
	n.applied = n.disk.history()
	n.committed = min(n.committed, len(n.applied))
	n.handleWritten(zab.Truncate)
}

// queryLog answers a query of the leader about its log.
func (d *zabDisk) queryLog(q zab.LogQuery) (a zab.LogAnswer) {
	for _, t := range d.log {
		afterGap := t.Zxid.Epoch() == a.Through.Epoch() && t.Zxid != a.Through+1
		switch {
		case t.Zxid <= q.Last:
			a.Prev, a.Through = t.Zxid, t.Zxid
		case a.Prev == 0 || t.Zxid > q.Max || afterGap:
			return a
		default:
			if a.Next == 0 {
				a.Next = t.Zxid
			}
			a.Through = t.Zxid
		}
	}
	return a
}
