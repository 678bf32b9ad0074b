package lab

import (
	"cmp"

	"zebu/proto"
	"zebu/quorum"
	"zebu/zab"
)

// The model of Apache ZooKeeper 3.9 is a zabNode without zebu's shortcuts. Besides the rules here,
// its election ignores refused connections, and does not pass over a winner that it cannot reach.

// finalizeWait is FastLeaderElection.finalizeWait.
const finalizeWait = 200 * Millisecond

// listenDelay is the time from an election's end until the winner listens on its quorum port. A
// nearby follower decides one message earlier than the winner, so its first connection is refused.
const listenDelay = Millisecond

// exitDelay is how long an exiting JVM waits for threads in system calls, such as accept. Its other
// threads have stopped, but its connections are still open.
const exitDelay = 300 * Millisecond

// handOver transfers nothing, because ZooKeeper does not handle SIGTERM.
func (n *zabNode) handOver(exit func()) {
	if !n.apache {
		exit()
		return
	}
	n.s.pause(exitDelay)
	n.s.after(0, exit)
}

// receiveAsZooKeeper applies FastLeaderElection's rules to a notification. An election ends only
// when no vote has arrived for finalizeWait, unless the server joins an established leader. A vote
// that arrives before the election is answered, but not kept.
func (n *zabNode) receiveAsZooKeeper(nt *proto.Notification) {
	switch {
	case n.election.State() != proto.Looking:
		nt.Round = min(nt.Round, n.election.Round())
	case nt.State == proto.Looking:
		n.finalizeAt = n.s.Clock() + finalizeWait
	default:
		n.finalizeAt = 0
	}
}

// sentProposal is a proposal that a follower has not acknowledged yet.
type sentProposal struct {
	zxid proto.Zxid
	at   Micros
}

// sendAsZooKeeper applies the rules of ZooKeeper's leader to a packet. In place of a ping, it
// closes a link with a proposal that has been unacknowledged for syncLimit ticks (SyncLimitCheck).
// Unlike zebu, it does so even if the quorum needs that follower.
func (n *zabNode) sendAsZooKeeper(m zab.Message) {
	l, now := n.learnerLinks[int(m.To)], n.s.Clock()
	switch p := m.Packet; {
	case l == nil:
	case p.Type == proto.PacketLeaderInfo:
		n.sendAfterWrites(l, m)
		return
	case p.Type == proto.PacketProposal && n.serving:
		l.unacked = append(l.unacked, sentProposal{p.Zxid, now})
	case p.Type == proto.PacketPing && len(l.unacked) > 0 &&
		now-l.unacked[0].at >= n.s.Settings().Timeout:
		l.Close(n.s)
		n.s.after(0, func() { n.LinkClosed(l) })
	}
	n.send(&m)
}

func (l *Link) recordAck(z proto.Zxid) {
	for len(l.unacked) > 0 && l.unacked[0].zxid <= z {
		l.unacked = l.unacked[1:]
	}
}

// sendAfterWrites sends LEADERINFO only when the leader has stored the new epoch, as
// Leader.getEpochToPropose does. zebu stores it while the followers do.
func (n *zabNode) sendAfterWrites(l *Link, m zab.Message) {
	if n.disk.accepted >= m.Packet.Zxid.Epoch() {
		n.send(&m)
		return
	}
	n.s.Write(Write{Lazy: true, Persist: func() {}, Done: func(bool) { n.sendPacket(l, m.Packet) }})
}

// checkReconfig applies the checks of PrepRequestProcessor to a new configuration.
func (n *zabNode) checkReconfig(next *quorum.Config) proto.ErrCode {
	switch committed, lastSeen := n.leader.Configs(); {
	case lastSeen.Version > committed.Version:
		return proto.ErrReconfigInProgress
	case len(next.Members) == 0, len(next.Members) == 1 && n.standaloneEnabled():
		return proto.ErrBadArguments
	case !next.Verifier().HasQuorum(n.leader.InSync()):
		return proto.ErrNewConfigNoQuorum
	}
	return proto.OK
}

// reconfigError explains why ZooKeeper or zebu has refused a reconfiguration.
func reconfigError(code proto.ErrCode) string {
	return cmp.Or(map[proto.ErrCode]string{
		proto.ErrReconfigInProgress: "ReconfigInProgress: another reconfiguration is in progress",
		proto.ErrBadArguments:       "BadArguments: too few voters would remain",
		proto.ErrNewConfigNoQuorum:  "NewConfigNoQuorum: too few of the new voters are in sync",
	}[code], code.String())
}
