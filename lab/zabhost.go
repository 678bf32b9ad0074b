package lab

import (
	"fmt"
	"maps"
	"slices"

	"zebu/election"
	"zebu/proto"
	"zebu/zab"
)

// zabHost is the disk and the links of a process that speaks ZAB: a [zabNode] or a [zebuNode].
type zabHost struct {
	s    *Server
	disk *zabDisk

	command      func(txn []byte) int // returns the client's command in a transaction, or 0
	roleEpoch    func() int64
	snapshotSent func(to proto.ServerID)

	leaderID  int // the server that the last election has chosen, 0 during an election
	vote      election.Vote
	applied   []zab.Txn // applied transactions
	committed int       // number of these that are known to be committed

	serving, truncateFailed bool

	leaderLink        *Link
	learnerLinks      map[int]*Link     // by server id
	snapshots         map[int][]zab.Txn // to be sent, by server id
	receivedSnapshot  []zab.Txn
	receivingSnapshot bool // transactions go to receivedSnapshot
}

func newZabHost(s *Server) zabHost {
	if s.Stored == nil {
		s.Stored = &zabDisk{config: zabConfig(s.InitialVoters())}
	}
	return zabHost{
		s:            s,
		disk:         s.Stored.(*zabDisk),
		learnerLinks: map[int]*Link{},
		snapshots:    map[int][]zab.Txn{},
	}
}

func (n *zabHost) id() proto.ServerID { return proto.ServerID(n.s.ID()) }

// reconfig reports whether reconfiguration is enabled. It is off by default, as in ZooKeeper,
// unless the scenario changes the membership.
func (n *zabHost) reconfig() bool { return n.s.Settings().changesVoters() }

// standaloneEnabled has ZooKeeper's default, unless a single server is to be an ensemble.
func (n *zabHost) standaloneEnabled() bool { return n.s.Settings().Servers > 1 }

func (n *zabHost) timing() zab.Timing { return n.s.w.zabTiming() }

func (n *zabHost) sendNotification(m *election.Message) {
	nt := m.Notification
	msg := &Message{
		Name:  "notification",
		Epoch: int64(nt.PeerEpoch),
		Index: -1,
		Bytes: notificationBytes + len(nt.Config),
		Body:  &nt,
	}
	if nt.Leader == proto.NoServer {
		msg.Epoch = 0
	}
	if n.s.Recording() {
		msg.Note = notificationNote(&nt)
	}
	n.s.Send(int(m.To), msg)
}

// leaderHint returns the server that a client should try instead, or 0.
func (n *zabHost) leaderHint() int {
	if n.leaderID == n.s.ID() {
		return 0
	}
	return n.leaderID
}

// checkAgreement compares newly committed transactions with those of other servers.
func (n *zabHost) checkAgreement() {
	for ; n.committed < len(n.applied); n.committed++ {
		t := &n.applied[n.committed]
		n.s.RecordCommit(n.committed, n.command(t.Data), int64(t.Zxid.Epoch()),
			int64(t.Zxid.Counter()))
	}
}

// truncate removes the transactions after z from the log.
func (n *zabHost) truncate(z proto.Zxid) {
	at := slices.IndexFunc(n.disk.log, func(t zab.Txn) bool { return t.Zxid == z })
	unknown := at < 0 && z != n.disk.snapZxid
	if unknown || z < n.disk.snapZxid {
		n.truncateFailed = true
		return
	}
	n.reportRemoved(n.disk.log[at+1:], nil,
		fmt.Sprintf("TRUNC to %s by server %d, the leader of epoch %d", formatZxid(z), n.leaderID,
			n.roleEpoch()))
	n.disk.log = n.disk.log[: at+1 : at+1]
}

// installSnapshot replaces the history with the leader's snapshot.
func (n *zabHost) installSnapshot(z proto.Zxid) {
	n.reportRemoved(n.disk.log, n.receivedSnapshot,
		fmt.Sprintf("the snapshot of server %d, the leader of epoch %d, "+
			"does not contain it", n.leaderID, n.roleEpoch()))
	n.disk.snap, n.disk.snapZxid, n.disk.log = slices.Clip(n.receivedSnapshot), z, nil
}

// reportRemoved reports the removal of transactions, except those in kept.
func (n *zabHost) reportRemoved(txns, kept []zab.Txn, why string) {
	for _, t := range txns {
		if !slices.ContainsFunc(kept, func(k zab.Txn) bool { return k.Zxid == t.Zxid }) {
			n.s.Removed(n.command(t.Data), int64(t.Zxid.Epoch()), int64(t.Zxid.Counter()), why)
		}
	}
}

// maybeSnapshot creates a snapshot if enough transactions have been applied. It also removes old
// transactions from the log.
func (n *zabHost) maybeSnapshot() {
	sc := n.s.Settings()
	if !n.serving || len(n.applied)-len(n.disk.snap) < sc.Snapshot ||
		n.disk.lastZxid() < lastZxid(n.applied) {
		return
	}
	n.disk.snap, n.disk.snapZxid = slices.Clip(n.applied), lastZxid(n.applied)
	at := slices.IndexFunc(n.disk.log, func(t zab.Txn) bool { return t.Zxid == n.disk.snapZxid })
	if from := at + 1 - sc.Retain; from > 0 {
		n.disk.log = slices.Clone(n.disk.log[from:])
	}
}

// send sends a message of the leader or learner.
func (n *zabHost) send(m *zab.Message) {
	to := int(m.To)
	l := n.learnerLinks[to]
	if to == n.leaderID {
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

func (n *zabHost) sendPacket(l *Link, p proto.QuorumPacket) {
	m := &Message{
		Name:  p.Type.String(),
		Epoch: int64(p.Zxid.Epoch()),
		Index: int64(p.Zxid.Counter()),
		Bytes: packetBytes + len(p.Data),
		Body:  &zabPacket{QuorumPacket: p},
	}
	switch p.Type {
	case proto.PacketUpToDate, proto.PacketSync, proto.PacketRequest, proto.PacketAsk,
		proto.PacketRenew:
		m.Epoch, m.Index = n.roleEpoch(), -1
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
		m.Sent = func(bool) { n.snapshotSent(proto.ServerID(to)) }
	}
	if w := n.s.w; p.Type == proto.PacketTrunc || p.Type == proto.PacketSnap {
		w.servers[l.Peer(n.s)-1].outstandingAtSync = maps.Clone(w.stats.proposals)
	}
	l.Send(n.s, m)
}

// greet reports whether a learner's link is new. It then replaces an older one.
func (n *zabHost) greet(l *Link) bool {
	if l.Greeted {
		return false
	}
	n.closeLink(l.Peer(n.s))
	l.Greeted, n.learnerLinks[l.Peer(n.s)] = true, l
	return true
}

func (n *zabHost) closeLink(learner int) {
	if l := n.learnerLinks[learner]; l != nil {
		delete(n.learnerLinks, learner)
		l.Close(n.s)
	}
}

func (n *zabHost) closeLinks() {
	if n.leaderLink != nil {
		n.leaderLink.Close(n.s)
		n.leaderLink = nil
	}
	for id := 1; id <= len(n.s.w.servers); id++ {
		n.closeLink(id)
	}
}

// writeTxn appends a transaction to the log.
func (n *zabHost) writeTxn(t zab.Txn, done func(more bool)) {
	n.s.Write(Write{
		Kind:  "log",
		Index: int64(t.Zxid.Counter()),
		Bytes: len(t.Data) + headerBytes,
		Persist: func() {
			if !n.truncateFailed {
				n.disk.log = append(n.disk.log, t)
				n.s.Logged(n.command(t.Data), int64(t.Zxid.Epoch()), int64(t.Zxid.Counter()))
			}
		},
		Done: done,
	})
}

// diskWrite converts a write that is not a transaction.
func (n *zabHost) diskWrite(w zab.Write) Write {
	out := Write{Kind: "epoch", Index: -1, Bytes: 8}
	switch w.Kind {
	case zab.AcceptEpoch:
		out.Persist = func() { n.disk.accepted = w.Epoch }
	case zab.EnterEpoch:
		out.Persist = func() { n.disk.current = w.Epoch }
	case zab.Truncate:
		out.Kind, out.Index = "truncate", int64(w.Zxid.Counter())
		out.Persist = func() { n.truncate(w.Zxid) }
	case zab.InstallSnapshot:
		out.Kind, out.Index = "snapshot", int64(w.Zxid.Counter())
		out.Bytes = snapshotBytes(len(n.applied), n.s.Settings().Size)
		out.Persist = func() { n.installSnapshot(w.Zxid) }
	default:
		out.Lazy, out.Persist = true, func() {}
	}
	return out
}

// recordVote reports the vote in an election, if it has changed.
func (n *zabHost) recordVote(v election.Vote) {
	if v != n.vote {
		n.vote = v
		n.s.RecordElection(int64(v.Round))
		if n.s.Recording() && v.Leader > 0 {
			n.s.Voted(int(v.Leader), int64(v.Round),
				fmt.Sprintf("round %d: epoch %d, zxid %s", v.Round, v.Epoch, formatZxid(v.Zxid)))
		}
	}
}

// describe adds the role and the log to a description of the server.
func (n *zabHost) describe(st State) State {
	st.Role, st.Leader, st.Accepted = n.s.role, n.leaderID, int64(n.disk.accepted)
	st.Applied, st.Committed = len(n.applied), -1
	if n.committed > 0 {
		z := n.applied[n.committed-1].Zxid
		st.Committed, st.CommitIn = int64(z.Counter()), int64(z.Epoch())
	}
	txns := n.disk.history()
	from := max(0, len(txns)-maxStateEntries)
	st.Skipped = from
	for i, t := range txns[from:] {
		st.Log = append(st.Log, LogEntry{
			Epoch:     int64(t.Zxid.Epoch()),
			Index:     int64(t.Zxid.Counter()),
			Command:   n.command(t.Data),
			Durable:   true,
			Committed: from+i < n.committed,
		})
	}
	return st
}
