package lab

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

const (
	// healthInterval is how long a peer must have been connected until etcd counts it as healthy.
	healthInterval = 5 * Second
	// A stream breaks when a write has waited for streamTimeout (--raft-write-timeout). Writes wait
	// once the socket's buffer is full. sendBuffer is Linux's on a quiet Ethernet connection. The
	// kernel of a paused peer still acknowledges, so the buffer grows to its limit, pausedBuffer.
	streamTimeout = 5 * Second
	sendBuffer    = 46080
	pausedBuffer  = 4 << 20
)

// connection is the stream to a peer.
type connection struct {
	healthyAt, heardAt Micros // in the simulation's time
	generation         int    // of the peer's process
	unsent             int    // bytes that the peer has not read
	fullAt             Micros // when these exceeded the buffer
}

// countUnsent adds a message to a stream's buffer, which is emptied while the peer reads.
func (n *raftNode) countUnsent(to, bytes int) {
	if c, connected := n.connections[to]; connected && c.unsent <= n.bufferTo(to) {
		c.unsent, c.fullAt = c.unsent+bytes, n.s.w.now
		n.connections[to] = c
	}
}

func (n *raftNode) bufferTo(id int) int {
	if w := n.s.w; w.servers[id-1].paused() && w.reaches(n.s.id, id) {
		return pausedBuffer
	}
	return sendBuffer
}

// watchPeers keeps track of the streams to the other members, as rafthttp's peerStatus does. Those
// from before the scenario count as old.
func (n *raftNode) watchPeers() {
	w := n.s.w
	for _, id := range ints(n.voters) {
		c, connected := n.connections[id]
		peer := w.servers[id-1]
		isHeard := peer.up && w.reaches(n.s.id, id)
		switch {
		case isHeard && !peer.paused():
			if w.started && (!connected || c.generation != peer.generation) {
				c.healthyAt = w.now + healthInterval
			}
			c.heardAt, c.generation, c.unsent = w.now, peer.generation, 0
			n.connections[id] = c
		case !isHeard && w.now-c.heardAt > w.connTimeout(),
			c.unsent > n.bufferTo(id) && w.now-c.fullAt > streamTimeout:
			delete(n.connections, id)
		case isHeard && connected: // its kernel answers keepalives
			c.heardAt = w.now
			n.connections[id] = c
		}
	}
}

// changeMembers changes the voters as successive calls of MemberAdd or MemberRemove do.
func (n *raftNode) changeMembers(voters []int) {
	switch refuse := n.s.w.refusal(); {
	case n.changing != nil, n.applied+1 < n.termStartIndex, n.rn.BasicStatus().LeadTransferee != 0:
		refuse("another reconfiguration or a leader change is in progress") // the library drops it
	case len(n.changesTo(voters)) == 0:
		refuse("the member exists already, or is not found")
	default:
		n.refuse = refuse
		n.changeNextMember(voters)
	}
}

func (n *raftNode) changeNextMember(voters []int) {
	n.changing = nil
	switch changes := n.changesTo(voters); {
	case len(changes) == 0:
	case n.state != raft.StateLeader:
		n.refuse(noLeader)
	case !n.keepsQuorum(changes[0]):
		n.refuse("unhealthy cluster: too few members have been connected for 5 s")
	default:
		n.changing = append([]int{}, voters...)
		n.proposeChanges(changes[:1])
	}
}

// keepsQuorum is --strict-reconfig-check: mayAddMember and mayRemoveMember. A new member counts as
// down. Their check of the started members adds nothing while the cluster has a quorum.
func (n *raftNode) keepsQuorum(c raftpb.ConfChangeSingle) bool {
	healthy, size := 0, len(n.voters)
	for _, id := range ints(n.voters) {
		if c, ok := n.connections[id]; id == n.s.id || (ok && c.healthyAt <= n.s.w.now) {
			healthy++
		}
	}
	if c.Type == raftpb.ConfChangeAddNode {
		return size == 1 || healthy >= Quorum(Etcd, size+1)
	}
	_, connected := n.connections[int(c.NodeID)]
	return (!connected && int(c.NodeID) != n.s.id) || healthy-1 >= Quorum(Etcd, size-1)
}
