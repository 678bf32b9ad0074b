package lab

import (
	"zebu/proto"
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

// sendAfterWrites sends LEADERINFO only when the leader has stored the new epoch, as
// Leader.getEpochToPropose does. zebu stores it while the followers do.
func (n *zabNode) sendAfterWrites(m zab.Message) {
	l := n.learnerLinks[int(m.To)]
	if l == nil || n.disk.accepted >= m.Packet.Zxid.Epoch() {
		n.send(&m)
		return
	}
	n.s.Write(Write{Lazy: true, Persist: func() {}, Done: func(bool) { n.sendPacket(l, m.Packet) }})
}
