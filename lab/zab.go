package lab

import (
	"errors"
	"fmt"
	"slices"

	"zebu/election"
	"zebu/proto"
	"zebu/quorum"
	"zebu/replica"
	"zebu/zab"
)

// zabProtocol runs zebu's packages election and zab.
type zabProtocol struct {
	apache bool // behave as Apache ZooKeeper does; see zookeeper.go
}

func (p zabProtocol) Name() string {
	if p.apache {
		return ZooKeeper
	}
	return ZAB
}

func (zabProtocol) Reads(s Strategy) string {
	switch s {
	case ReadLeader:
		return "sync"
	case ReadQuorum:
		return "quorum-sync"
	}
	return "local"
}

func (zabProtocol) Linearizable(s Strategy) bool { return s == ReadQuorum }

func (p zabProtocol) Boot(s *Server) Node {
	n := &zabNode{zabHost: newZabHost(s), apache: p.apache}
	n.command, n.roleEpoch = commandOf, n.epoch
	n.snapshotSent = func(to proto.ServerID) {
		n.step(func() {
			if n.leader != nil {
				n.leader.BatchSent(to)
			}
		})
	}
	n.restore()
	n.config, n.lastSeenConfig = n.disk.config, nil
	n.election = election.New(election.Options{
		ID:        n.id(),
		Committed: n.config,
		Reconfig:  n.reconfig(),
	})
	return n
}

// zabConfig returns a configuration with the given voters.
func zabConfig(voters []int) *quorum.Config {
	c := &quorum.Config{}
	for _, id := range voters {
		addr := quorum.PeerAddr{Host: fmt.Sprintf("h%d", id), Quorum: 2888, Election: 3888}
		c.Members = append(c.Members, quorum.Member{
			ID:    proto.ServerID(id),
			Addrs: []quorum.PeerAddr{addr},
		})
	}
	_ = c.Check() // cannot fail for these members
	return c
}

// zabDisk is the content of a server's disk.
type zabDisk struct {
	accepted, current proto.Epoch
	snap              []zab.Txn // the snapshot, as the list of all transactions that it contains
	snapZxid          proto.Zxid
	log               []zab.Txn // transactions after the snapshot, and some from before it
	config            *quorum.Config
	lastSeen          *quorum.Config // only of a zebuNode, like the next field
	voting            replica.VotingRecord
}

// lastZxid returns the zxid that the server reports in elections.
func (d *zabDisk) lastZxid() proto.Zxid {
	if n := len(d.log); n > 0 {
		return max(d.snapZxid, d.log[n-1].Zxid)
	}
	return d.snapZxid
}

// history returns the transactions that the server has after a restart.
func (d *zabDisk) history() []zab.Txn {
	at, _ := slices.BinarySearchFunc(d.log, d.snapZxid+1, func(t zab.Txn, z proto.Zxid) int {
		return int(t.Zxid - z)
	})
	return slices.Concat(d.snap, d.log[at:])
}

// zabNode is the process of a server.
type zabNode struct {
	zabHost
	election *election.Election
	leader   *zab.Leader
	learner  *zab.Learner
	log      *zab.CommitLog

	apache     bool   // see zookeeper.go
	finalizeAt Micros // when ZooKeeper's wait for a better vote ends
	listensAt  Micros // when ZooKeeper's leader opens its port

	config, lastSeenConfig *quorum.Config
	proposedConfig         *quorum.Config
	committedConfig        *zabConfigCommit // to be activated
	// nextRole is set if a configuration names another leader. It begins when this role has ended.
	nextRole *zabConfigCommit

	ended, needsSnapshot bool
	pendingWrites        int // writes in progress
	durable              proto.Zxid

	writes         []*Command // writes of this server's clients, not answered yet
	syncs          []*Command // reads that wait for a SYNC packet
	quorumSyncs    []quorumSync
	pendingPackets []zab.Delivery // for handlePendingPackets

	wakeAt, electionWake, roleWake proto.Millis
}

// quorumSync is a sync that waits until a quorum has confirmed the leader.
type quorumSync struct {
	ticket uint64
	from   proto.ServerID
}

// zabConfigCommit is a committed configuration.
type zabConfigCommit struct {
	config *quorum.Config
	leader proto.ServerID
	zxid   proto.Zxid
}

func (n *zabNode) now() proto.Millis { return proto.Millis(n.s.Clock() / Millisecond) }

// restore reads the disk.
func (n *zabNode) restore() {
	d := n.disk
	d.current = max(d.current, d.lastZxid().Epoch())
	d.accepted = max(d.accepted, d.current)
	n.applied = d.history()
	n.log = zab.NewCommitLog(0)
	for _, t := range n.applied[max(0, len(n.applied)-n.s.Settings().Retain):] {
		if err := n.log.Append(t); err != nil {
			n.s.w.reportViolation("server %d: log: %v", n.s.ID(), err)
		}
	}
}

// Start starts the first election.
func (n *zabNode) Start() { n.step(n.startElection) }

// step passes the current time to the election and the role, and calls do, which passes an input to
// them. Then it handles everything that they request.
func (n *zabNode) step(do func()) {
	now := n.now()
	n.election.Tick(now)
	switch {
	case n.leader != nil:
		n.leader.Tick(now)
	case n.learner != nil:
		n.learner.Tick(now)
	}
	do()
	for n.handleElection() || n.handleRole() || n.handlePendingPackets() {
	}
	n.resetTimer()
}

func (n *zabNode) startElection() {
	n.leaderID = 0
	n.election.Start(n.now(), n.disk.lastZxid(), n.disk.current)
	n.s.RecordElection(int64(n.election.Round()))
	n.s.RecordRole("looking", 0, int64(n.disk.current), "")
}

// resetTimer sets a timer for the next time that the election or the role needs.
func (n *zabNode) resetTimer() {
	at := minDeadline(n.electionWake, n.roleWake)
	if at == 0 || at == n.wakeAt {
		return
	}
	n.wakeAt = at
	n.s.At(Micros(at)*Millisecond, func() {
		if n.wakeAt == at {
			n.wakeAt = 0
			n.step(func() {})
		}
	})
}

func minDeadline(a, b proto.Millis) proto.Millis {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}

// handleElection sends the messages of the election and begins a role when the election has ended.
// It reports whether there was anything to do.
func (n *zabNode) handleElection() bool {
	r := n.election.Ready()
	n.electionWake = r.Wake
	for i := range r.Messages {
		n.sendNotification(&r.Messages[i])
	}
	if r.Config != nil {
		n.setConfig(r.Config)
	}
	if n.election.State() == proto.Looking {
		n.recordVote(n.election.Vote())
	}
	if d := r.Decision; d != nil && n.finalizeAt > n.s.Clock() {
		n.s.At(n.finalizeAt, func() { n.step(func() { n.startRole(d) }) })
	} else if d != nil {
		n.startRole(d)
	}
	return len(r.Messages) > 0 || r.Decision != nil
}

// Sizes of messages without their variable parts.
const (
	notificationBytes = 4 + 44
	packetBytes       = 4 + 4 + 8 + 4 + 4
)

func notificationNote(n *proto.Notification) string {
	if n.Leader == proto.NoServer {
		return fmt.Sprintf("%v, round %d: who leads?", n.State, n.Round)
	}
	return fmt.Sprintf("%v, round %d: server %d, epoch %d, zxid %s", n.State, n.Round, n.Leader,
		n.PeerEpoch, formatZxid(n.Zxid))
}

func formatZxid(z proto.Zxid) string { return fmt.Sprintf("%d:%d", z.Epoch(), z.Counter()) }

// startRole begins the role that an election has decided.
func (n *zabNode) startRole(d *election.Decision) {
	n.leaderID, n.ended, n.serving, n.truncateFailed = int(d.Vote.Leader), false, false, false
	n.durable = n.disk.lastZxid()
	if n.apache {
		n.listensAt = n.s.Clock() + listenDelay
	}
	if d.State == proto.Leading {
		n.leader = zab.NewLeader(zab.LeaderOptions{
			ID:            n.id(),
			AcceptedEpoch: n.disk.accepted,
			CurrentEpoch:  n.disk.current,
			Last:          n.disk.lastZxid(),
			Log:           n.log,
			Committed:     n.config,
			LastSeen:      n.lastSeenConfig,
			Reconfig:      n.reconfig(),
			LogSync:       true,
			Timing:        n.timing(),
		}, n.now())
		n.s.RecordRole("leading", n.leaderID, int64(n.disk.current), "")
		return
	}
	n.s.RecordRole("following", n.leaderID, int64(n.disk.current), "")
	leaderID := n.leaderID
	limit := Micros(n.timing().Tick) * Micros(n.timing().InitLimit) * Millisecond
	n.s.dial(leaderID, n.s.Clock()+limit, n.s.w.system.redials, func() bool {
		return n.leaderID == leaderID && n.learner == nil && n.leader == nil
	})
}

// Accepts reports whether learners may connect.
func (n *zabNode) Accepts() bool {
	return n.leader != nil && !n.ended && n.s.Clock() >= n.listensAt
}

// Linked starts to follow the leader.
func (n *zabNode) Linked(l *Link) {
	if n.leaderID != l.Peer(n.s) || n.learner != nil || n.leader != nil {
		l.Close(n.s)
		return
	}
	n.leaderLink = l
	n.step(func() {
		o := zab.LearnerOptions{
			ID:            n.id(),
			Leader:        proto.ServerID(n.leaderID),
			AcceptedEpoch: n.disk.accepted,
			CurrentEpoch:  n.disk.current,
			Last:          n.disk.lastZxid(),
			Log:           n.log,
			Refetch:       n.needsSnapshot,
			Timing:        n.timing(),
		}
		if n.reconfig() {
			o.ConfigVersion = n.config.Version
		}
		n.learner = zab.NewLearner(o, n.now())
	})
}

// LinkFailed starts a new election, because the leader could not be reached.
func (n *zabNode) LinkFailed(to int) {
	if n.leaderID != to || n.learner != nil || n.leader != nil {
		return
	}
	n.step(func() {
		if !n.apache {
			n.election.Unreachable(n.now(), proto.ServerID(to))
		}
		n.startElection()
	})
}

// LinkRecv handles a packet from the leader or from a learner.
func (n *zabNode) LinkRecv(l *Link, m *Message) {
	peer := l.Peer(n.s)
	p := *m.Body.(*zabPacket)
	n.step(func() {
		switch {
		case n.learner != nil && l == n.leaderLink:
			n.handleLeaderPacket(p)
		case n.leader != nil && !n.ended:
			if n.greet(l) {
				n.leader.LinkUp(proto.ServerID(peer))
			}
			if n.learnerLinks[peer] != l {
				return
			}
			if p.Type == proto.PacketAck {
				l.recordAck(p.Zxid)
			}
			n.leader.Recv(proto.ServerID(peer), p.QuorumPacket)
		default:
			l.Close(n.s)
		}
	})
}

// zabPacket is a packet in transit. If it is SNAP, it includes the snapshot.
type zabPacket struct {
	proto.QuorumPacket
	state []zab.Txn
}

// handleLeaderPacket handles a packet from the leader, including a snapshot.
func (n *zabNode) handleLeaderPacket(p zabPacket) {
	n.learner.Recv(p.QuorumPacket)
	if p.Type == proto.PacketSnap && !n.ended {
		n.receivedSnapshot, n.receivingSnapshot = slices.Clip(p.state), true
		n.learner.SnapshotLoaded()
	}
}

// LinkClosed handles the end of a connection.
func (n *zabNode) LinkClosed(l *Link) {
	n.step(func() {
		switch peer := l.Peer(n.s); {
		case l == n.leaderLink:
			n.leaderLink = nil
			if n.learner != nil {
				n.learner.LinkDown()
			}
		case n.leader != nil && n.learnerLinks[peer] == l:
			delete(n.learnerLinks, peer)
			n.leader.LinkDown(proto.ServerID(peer))
			if a := n.nextRole; a != nil && int(a.leader) == peer {
				n.leader.Resign()
			}
		}
	})
}

// Recv handles a notification.
func (n *zabNode) Recv(from int, m *Message) {
	nt := *m.Body.(*proto.Notification)
	n.step(func() {
		if n.apache {
			n.receiveAsZooKeeper(&nt)
		}
		if err := n.election.Recv(n.now(), proto.ServerID(from), &nt); err != nil {
			n.s.w.reportViolation("server %d: notification from %d: %v", n.s.ID(), from, err)
		}
		if n.leader != nil && nt.State == proto.Looking {
			n.leader.Looking(proto.ServerID(from))
		}
	})
}

// PeerUp tells the election that a server accepts connections.
func (n *zabNode) PeerUp(id int) {
	n.step(func() { n.election.PeerUp(n.now(), proto.ServerID(id)) })
}

// PeerDown tells the election that a server refuses connections.
func (n *zabNode) PeerDown(id int) {
	if !n.apache {
		n.step(func() { n.election.PeerDown(n.now(), proto.ServerID(id)) })
	}
}

// PeerLost does nothing, because the election repeats its notifications.
func (n *zabNode) PeerLost(int) {}

// endRole ends the role. It closes the links and refuses the waiting commands of clients.
func (n *zabNode) endRole(err error) {
	n.ended, n.serving = true, false
	n.needsSnapshot = n.needsSnapshot || errors.Is(err, zab.ErrNoHistory)
	n.closeLinks()
	for _, c := range n.writes {
		n.s.Refuse(c, 0)
	}
	for _, c := range n.syncs {
		n.s.Refuse(c, 0)
	}
	n.writes, n.syncs, n.quorumSyncs, n.pendingPackets, n.proposedConfig = nil, nil, nil, nil, nil
	n.s.RecordRole("looking", 0, n.epoch(), err.Error())
}

// startNextRole drops a role that has ended, once its last write has finished. Then it starts an
// election. If a new configuration names the leader, it starts the next role without one.
func (n *zabNode) startNextRole() {
	hasRole := n.leader != nil || n.learner != nil
	if !n.ended || n.pendingWrites > 0 || !hasRole {
		return
	}
	n.leader, n.learner, n.receivedSnapshot, n.receivingSnapshot = nil, nil, nil, false
	if h := n.disk.history(); len(h) != len(n.applied) {
		n.s.w.reportViolation("server %d: memory holds %d transactions, the disk %d", n.s.ID(),
			len(n.applied), len(h))
		n.restore()
	}
	if s := n.nextRole; s != nil {
		n.nextRole = nil
		n.election.Designate(s.leader, s.zxid)
		n.startRole(&election.Decision{State: n.election.State(), Vote: n.election.Vote()})
		return
	}
	n.startElection()
}

func (n *zabNode) epoch() int64 {
	switch {
	case n.leader != nil:
		return int64(n.leader.Epoch())
	case n.learner != nil && n.learner.Epoch() != 0:
		return int64(n.learner.Epoch())
	}
	return int64(n.disk.current)
}
