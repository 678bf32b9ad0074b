package conns

import "zebu/proto"

// A single transaction deletes all ephemeral nodes of a closed session, and blocks all clients of
// all servers meanwhile. It cannot be split, or a session could outlive some of its nodes. So this
// file makes large deletions rare: after one, sessions with many ephemeral nodes are throttled when
// they create more. The servers then spend less than 1 % of their time on large deletions, even if
// a client causes them in a loop.

const (
	// manyEphemerals is the number of ephemeral nodes above which a session is throttled. Deleting
	// that many takes a few milliseconds.
	manyEphemerals = 2000
	// ephemeralsPerMilli is how many ephemeral nodes a throttled session may create per
	// millisecond.
	ephemeralsPerMilli = 2
)

// startThrottling starts a period of throttling if nodes, the number of ephemeral nodes of a
// closing session, exceeds manyEphemerals. The period is proportional to that number.
func (x Exclusive) startThrottling(nodes int) {
	if nodes > manyEphemerals {
		x.throttleUntil = max(x.throttleUntil, x.now+proto.Millis(nodes/ephemeralsPerMilli))
	}
}

// EphemeralPause returns how long to delay the next write of c, in proportion to the ephemeral
// nodes that its session has created since the last call. It returns 0 unless the session is
// throttled. The caller holds the state lock for reading, and only one goroutine may call it for c.
func (t *Table) EphemeralPause(c *Conn, now proto.Millis) proto.Millis {
	if now >= t.throttleUntil {
		c.countedEphemerals = 0
		return 0
	}
	owned := t.ephemeralsOf(c.Session)
	if owned <= manyEphemerals || c.countedEphemerals == 0 || owned < c.countedEphemerals {
		c.countedEphemerals = owned
		return 0
	}
	pause := (owned - c.countedEphemerals) / ephemeralsPerMilli
	c.countedEphemerals += pause * ephemeralsPerMilli
	return min(proto.Millis(pause), t.throttleUntil-now)
}

// ephemeralsOf returns the number of ephemeral nodes that a session owns.
func (t *Table) ephemeralsOf(s proto.SessionID) int {
	_, n := t.state.Tree.SomeEphemerals(s, 0)
	return n
}
