package lab

import (
	"fmt"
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
		n.send(&r.Messages[i])
	}
	for _, d := range r.Drop {
		if l := n.learnerLinks[int(d.ID)]; l != nil {
			delete(n.learnerLinks, int(d.ID))
			l.Close(n.s)
		}
	}
	n.handleConfirmed(r.Confirmed)
	if len(r.Queries) > 0 {
		for _, q := range slices.Clone(r.Queries) {
			n.leader.LogAnswer(q, n.disk.queryLog(q))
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

// checkAgreement compares newly committed transactions with those of other servers.
func (n *zabNode) checkAgreement() {
	for ; n.committed < len(n.applied); n.committed++ {
		t := &n.applied[n.committed]
		n.s.RecordCommit(n.committed, commandOf(t.Data), int64(t.Zxid.Epoch()),
			int64(t.Zxid.Counter()))
	}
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
	out := Write{Index: -1, Bytes: 8}
	done := func() { n.step(func() { n.handleWritten(w.Kind) }) }
	switch w.Kind {
	case zab.AppendTxn:
		n.append(w.Txn)
		return
	case zab.AcceptEpoch:
		out.Kind = "epoch"
		out.Persist = func() { n.disk.accepted = w.Epoch }
	case zab.EnterEpoch:
		out.Kind = "epoch"
		out.Persist = func() { n.disk.current = w.Epoch }
	case zab.SaveConfig:
		c, err := quorum.ParseConfig(string(w.Config))
		out.Kind, out.Lazy, out.Persist = "epoch", true, func() {}
		if err == nil && n.reconfig() {
			n.proposedConfig = c
			n.setLastSeenConfig(c)
		}
	case zab.Truncate:
		out.Kind, out.Index = "truncate", int64(w.Zxid.Counter())
		out.Persist = func() { n.truncate(w.Zxid) }
		done = func() { n.step(n.handleTruncated) }
	case zab.InstallSnapshot:
		out.Kind, out.Index, out.Bytes = "snapshot", int64(w.Zxid.Counter()),
			snapshotBytes(len(n.applied), n.s.Settings().Size)
		out.Persist = func() { n.installSnapshot(w.Zxid) }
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
	n.s.Write(Write{
		Kind:  "log",
		Index: int64(t.Zxid.Counter()),
		Bytes: len(t.Data) + headerBytes,
		Persist: func() {
			if !n.truncateFailed {
				n.disk.log = append(n.disk.log, t)
				n.s.Logged(commandOf(t.Data), int64(t.Zxid.Epoch()), int64(t.Zxid.Counter()))
			}
		},
		Done: func(more bool) {
			n.pendingWrites--
			n.durable = t.Zxid
			if !more {
				n.step(n.handleLogSynced)
			}
		},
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
		n.leader.Wrote(k)
	case n.learner != nil:
		n.learner.Wrote(k)
	}
}

// truncate removes the transactions after z from the log.
func (n *zabNode) truncate(z proto.Zxid) {
	at := slices.IndexFunc(n.disk.log, func(t zab.Txn) bool { return t.Zxid == z })
	unknown := at < 0 && z != n.disk.snapZxid
	if unknown || z < n.disk.snapZxid {
		n.truncateFailed = true
		return
	}
	n.reportRemoved(n.disk.log[at+1:], nil,
		fmt.Sprintf("TRUNC to %s by server %d, the leader of epoch %d", formatZxid(z), n.leaderID,
			n.epoch()))
	n.disk.log = n.disk.log[: at+1 : at+1]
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

// installSnapshot replaces the history with the leader's snapshot.
func (n *zabNode) installSnapshot(z proto.Zxid) {
	n.reportRemoved(n.disk.log, n.receivedSnapshot,
		fmt.Sprintf("the snapshot of server %d, the leader of epoch %d, "+
			"does not contain it", n.leaderID, n.epoch()))
	n.disk.snap, n.disk.snapZxid, n.disk.log = slices.Clip(n.receivedSnapshot), z, nil
}

// reportRemoved reports the removal of transactions, except those in kept.
func (n *zabNode) reportRemoved(txns, kept []zab.Txn, why string) {
	for _, t := range txns {
		if !slices.ContainsFunc(kept, func(k zab.Txn) bool { return k.Zxid == t.Zxid }) {
			n.s.Removed(commandOf(t.Data), int64(t.Zxid.Epoch()), int64(t.Zxid.Counter()), why)
		}
	}
}

// maybeSnapshot creates a snapshot if enough transactions have been applied. It also removes old
// transactions from the log.
func (n *zabNode) maybeSnapshot() {
	sc := n.s.Settings()
	if !n.serving || n.ended || len(n.applied)-len(n.disk.snap) < sc.Snapshot ||
		n.disk.lastZxid() < lastZxid(n.applied) {
		return
	}
	n.disk.snap, n.disk.snapZxid = slices.Clip(n.applied), lastZxid(n.applied)
	at := slices.IndexFunc(n.disk.log, func(t zab.Txn) bool { return t.Zxid == n.disk.snapZxid })
	if from := at + 1 - sc.Retain; from > 0 {
		n.disk.log = slices.Clone(n.disk.log[from:])
	}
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

// send sends a message of the leader or learner.
func (n *zabNode) send(m *zab.Message) {
	to := int(m.To)
	l := n.learnerLinks[to]
	if n.learner != nil {
		l = n.leaderLink
	}
	if l == nil {
		return
	}
	if m.LogThrough != 0 {
		for _, t := range n.disk.log {
			if t.Zxid > m.LogAfter && t.Zxid <= m.LogThrough {
				n.sendPacket(l, proto.QuorumPacket{
					Type: proto.PacketProposal,
					Zxid: t.Zxid,
					Data: t.Data,
				})
				n.sendPacket(l, proto.QuorumPacket{Type: proto.PacketCommit, Zxid: t.Zxid})
			}
		}
		return
	}
	switch m.Packet.Type {
	case proto.PacketDiff, proto.PacketTrunc, proto.PacketSnap:
		z := m.Packet.Zxid
		n.s.RecordLearnerSync(to, m.Packet.Type.String(), int64(z.Epoch()), int64(z.Counter()), "")
	}
	n.sendPacket(l, m.Packet)
}

func (n *zabNode) sendPacket(l *Link, p proto.QuorumPacket) {
	m := &Message{
		Name:  p.Type.String(),
		Epoch: int64(p.Zxid.Epoch()),
		Index: int64(p.Zxid.Counter()),
		Bytes: packetBytes + len(p.Data),
		Body:  &zabPacket{QuorumPacket: p},
	}
	switch p.Type {
	case proto.PacketUpToDate, proto.PacketSync, proto.PacketRequest:
		m.Epoch, m.Index = n.epoch(), -1
	case proto.PacketAckEpoch:
		if current, err := proto.DecodeInt32(p.Data); err == nil && n.s.Recording() {
			m.Note = fmt.Sprintf("current epoch %d", current)
		}
	case proto.PacketSnap:
		to := l.Peer(n.s)
		state := n.snapshots[to]
		delete(n.snapshots, to)
		m.Body = &zabPacket{QuorumPacket: p, state: state}
		m.Bytes += snapshotBytes(len(state), n.s.Settings().Size)
		m.Sent = func(bool) {
			n.step(func() {
				if n.leader != nil {
					n.leader.Sent(proto.ServerID(to))
				}
			})
		}
	}
	l.Send(n.s, m)
}
