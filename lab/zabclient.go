package lab

import (
	"slices"

	"zebu/proto"
	"zebu/quorum"
	"zebu/zab"
)

// The data of a transaction is a client's command, which begins with its number, or eight zeros and
// the text of a configuration. The data of a learner's request is a client's command, or eight
// zeros and one of these numbers.
const (
	opSync       = 1
	opQuorumSync = 2
)

var noCommand [8]byte

// configOf returns the text of the configuration that a transaction proposes, or "".
func configOf(data []byte) string {
	if len(data) <= 8 || commandOf(data) != 0 {
		return ""
	}
	return string(data[8:])
}

func (n *zabNode) acceptsClients() bool { return n.serving && !n.ended }

// Write handles a client's command. The leader proposes it, and a learner forwards it to the
// leader.
func (n *zabNode) Write(c *Command) {
	if !n.acceptsClients() {
		n.s.refuseConnection(c, n.leaderHint())
		return
	}
	if !slices.Contains(n.writes, c) {
		n.writes = append(n.writes, c)
	}
	n.step(func() {
		if n.leader != nil {
			n.propose(zab.Proposal{Txn: zab.Txn{Data: c.payload}})
			return
		}
		n.learner.Send(proto.QuorumPacket{Type: proto.PacketRequest, Zxid: -1, Data: c.payload})
	})
}

func (n *zabNode) propose(p zab.Proposal) {
	p.Zxid = n.leader.NextZxid()
	if p.Config != nil {
		c := *p.Config
		c.Version = p.Zxid
		p.Config, p.Data = &c, append(noCommand[:], c.String()...)
	}
	if n.leader.Propose(p) == nil {
		n.s.Proposed(commandOf(p.Data), int64(p.Zxid.Epoch()), int64(p.Zxid.Counter()))
	}
}

// Read answers a local read at once. For the other strategies, the leader must answer a sync first.
func (n *zabNode) Read(c *Command, how Strategy) {
	switch {
	case !n.acceptsClients():
		n.s.refuseConnection(c, n.leaderHint())
		return
	case how == ReadLocal, how == ReadLeader && n.apache && n.leader != nil:
		// ZooKeeper's leader lets the sync of its own client pass its outstanding proposals.
		n.s.AnswerRead(c, len(n.applied))
		return
	}
	n.syncs = append(n.syncs, c)
	op := byte(opSync)
	if how == ReadQuorum {
		op = opQuorumSync
	}
	n.step(func() {
		if n.leader != nil {
			n.sync(n.id(), op)
			return
		}
		n.learner.Send(proto.QuorumPacket{
			Type: proto.PacketRequest,
			Zxid: -1,
			Data: append(noCommand[:], op),
		})
	})
}

// sync answers a server's sync when all earlier proposals are committed. For opQuorumSync, a
// quorum must also confirm that this server still leads. Syncs of the same server are answered in
// order.
func (n *zabNode) sync(from proto.ServerID, op byte) {
	behind := slices.ContainsFunc(n.quorumSyncs, func(c quorumSync) bool { return c.from == from })
	switch {
	case op == opQuorumSync:
		n.quorumSyncs = append(n.quorumSyncs, quorumSync{n.leader.Confirm(), from})
	case behind:
		n.quorumSyncs = append(n.quorumSyncs, quorumSync{0, from})
	default:
		n.leader.Sync(from)
	}
}

// handleConfirmed continues the syncs whose tickets have been confirmed.
func (n *zabNode) handleConfirmed(ticket uint64) {
	if ticket == 0 {
		return
	}
	due := 0
	for due < len(n.quorumSyncs) && n.quorumSyncs[due].ticket <= ticket {
		due++
	}
	now := slices.Clone(n.quorumSyncs[:due])
	n.quorumSyncs = slices.Delete(n.quorumSyncs, 0, due)
	for _, c := range now {
		n.leader.Sync(c.from)
	}
}

// handlePendingPackets handles the packets that the leader or learner has passed on. It also
// activates a committed configuration. It reports whether there was anything to do.
func (n *zabNode) handlePendingPackets() bool {
	packets := n.pendingPackets
	n.pendingPackets = nil
	for i := range packets {
		p := &packets[i].Packet
		switch {
		case p.Type == proto.PacketSync:
			n.syncDone()
		case n.learner != nil && p.Type == proto.PacketPing:
			n.learner.Send(*p)
		case n.leader != nil && p.Type == proto.PacketRequest && !n.ended:
			n.handleRequest(packets[i].From, p.Data)
		}
	}
	a := n.committedConfig
	n.committedConfig = nil
	if a != nil && !n.ended {
		n.activateConfig(*a)
	}
	return len(packets) > 0 || a != nil
}

func (n *zabNode) syncDone() {
	if len(n.syncs) > 0 {
		n.s.AnswerRead(n.syncs[0], len(n.applied))
		n.syncs = n.syncs[1:]
	}
}

// handleRequest handles a learner's request for one of its clients.
func (n *zabNode) handleRequest(from proto.ServerID, data []byte) {
	if commandOf(data) == 0 && len(data) == 9 {
		n.sync(from, data[8])
		return
	}
	n.propose(zab.Proposal{Txn: zab.Txn{Data: data}})
}

// Change proposes a new configuration.
func (n *zabNode) Change(voters []int) {
	if n.leader == nil || !n.serving {
		return
	}
	next := zabConfig(voters)
	if code := n.checkReconfig(next); n.apache && code != proto.OK {
		n.s.w.refusal()(reconfigError(code))
		return
	}
	n.step(func() { n.propose(zab.Proposal{Config: next}) })
}

// setLastSeenConfig records a proposed configuration.
func (n *zabNode) setLastSeenConfig(c *quorum.Config) {
	newest := n.config
	if n.lastSeenConfig != nil {
		newest = n.lastSeenConfig
	}
	if c.Version > newest.Version {
		n.lastSeenConfig = c
		n.election.SetConfigs(n.now(), n.config, n.lastSeenConfig)
	}
}

// setConfig records a committed configuration.
func (n *zabNode) setConfig(c *quorum.Config) {
	n.config, n.disk.config = c, c
	if n.lastSeenConfig != nil && n.lastSeenConfig.Version <= c.Version {
		n.lastSeenConfig = nil
	}
	n.s.RecordVoters(voters(c))
}

func voters(c *quorum.Config) []int {
	var ids []int
	for _, id := range c.Voters().IDs() {
		ids = append(ids, int(id))
	}
	return ids
}

// activateConfig begins to use a committed configuration. If that names another leader, the current
// role ends, and the next one begins without an election.
func (n *zabNode) activateConfig(a zabConfigCommit) {
	n.setConfig(a.config)
	n.election.SetConfigs(n.now(), n.config, n.lastSeenConfig)
	switch {
	case n.leader != nil && a.leader != n.id():
		n.nextRole = &a
	case n.learner != nil && int(a.leader) != n.leaderID:
		n.nextRole = &a
		n.learner.LinkDown()
	}
}

// State returns a description of the server.
func (n *zabNode) State() State {
	st := State{
		Serving: n.serving && !n.ended,
		Epoch:   n.epoch(),
		Round:   int64(n.election.Round()),
		Voters:  voters(n.config),
	}
	if v := n.election.Vote(); v.Leader > 0 {
		st.Vote = int(v.Leader)
	}
	switch {
	case n.leader != nil:
		st.Phase = zabPhases[n.leader.Stage()]
	case n.learner != nil:
		st.Phase = zabPhases[n.learner.Stage()]
	default:
		st.Phase = "election"
	}
	return n.describe(st)
}

var zabPhases = [...]string{
	zab.Discovery:       "discovery",
	zab.Synchronization: "synchronization",
	zab.Broadcast:       "broadcast",
}
