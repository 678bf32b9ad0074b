package conns

import "zebu/proto"

// One transaction deletes all ephemeral nodes of a session, and all clients of all servers wait for
// it. That cannot be done in steps, or a session could outlive some of its nodes. But it can be
// made rare. After the end of a session with many nodes, sessions that have many create further
// ones slowly. So these ends take less than a hundredth of the time, even if a client does nothing
// else.

const (
	// manyEphemerals is the number of nodes whose deletion takes a few milliseconds.
	manyEphemerals = 2000
	// ephemeralsPerMilli is the slow rate.
	ephemeralsPerMilli = 2
)

// notePace is called when a session has ended that had so many ephemeral nodes.
func (x Exclusive) notePace(nodes int) {
	if nodes > manyEphemerals {
		x.paceUntil = max(x.paceUntil, x.now+proto.Millis(nodes/ephemeralsPerMilli))
	}
}

// EphemeralPause returns how long the next write of c should wait, for the ephemeral nodes that its
// session has got since the last call. The caller holds the state lock for reading, and only one
// goroutine may call it for c.
func (t *Table) EphemeralPause(c *Conn, now proto.Millis) proto.Millis {
	if now >= t.paceUntil {
		c.paced = 0
		return 0
	}
	owned := t.ephemeralsOf(c.Session)
	if owned <= manyEphemerals || c.paced == 0 || owned < c.paced {
		c.paced = owned
		return 0
	}
	pause := (owned - c.paced) / ephemeralsPerMilli
	c.paced += pause * ephemeralsPerMilli
	return min(proto.Millis(pause), t.paceUntil-now)
}

func (t *Table) ephemeralsOf(s proto.SessionID) int {
	_, n := t.state.Tree.SomeEphemerals(s, 0)
	return n
}
