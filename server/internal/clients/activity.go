package clients

import (
	"sync"
	"sync/atomic"

	"zebu/proto"
	"zebu/replica"
)

// activity records when a client last sent something. The loop keeps its session alive with that.
type activity struct {
	lastSeen atomic.Int64 // in milliseconds of the server's clock
	// paused is true while the server itself delays the reading from the socket, so that it cannot
	// notice packets of the client.
	paused atomic.Bool
	// reported is the last time that the session tracker has got. Only the loop uses it.
	reported int64
	listed   atomic.Bool // the connection is in [activeConns]
}

// activeConns are the connections that have received something since the loop last looked. With
// them it renews leases soon after a ping, without looking at all connections.
type activeConns struct {
	on bool // sessions have leases

	mu    sync.Mutex
	conns []*conn

	// Only the loop uses these.
	taken   []*conn
	takenAt proto.Millis
}

// recordActivity records that the client has sent something.
func (c *conn) recordActivity(at proto.Millis) {
	c.activity.lastSeen.Store(int64(at))
	a := &c.set.active
	if a.on && !c.activity.listed.Load() {
		c.activity.listed.Store(true)
		a.mu.Lock()
		a.conns = append(a.conns, c)
		a.mu.Unlock()
	}
}

// TouchActive is [TouchSessions] for the clients that have just sent something. Only the loop calls
// it.
func (s *Set) TouchActive(r *replica.Replica, now proto.Millis) {
	a := &s.active
	if !a.on || now < a.takenAt+replica.TouchInterval {
		return
	}
	a.mu.Lock()
	a.conns, a.taken, a.takenAt = a.taken[:0], a.conns, now
	a.mu.Unlock()
	for _, c := range a.taken {
		c.activity.listed.Store(false)
		c.touch(r)
	}
	clear(a.taken)
}

// pauseReading keeps the session alive until resumeReading, while the reader waits for the server.
func (c *conn) pauseReading() { c.activity.paused.Store(true) }

func (c *conn) resumeReading() {
	c.activity.lastSeen.Store(int64(c.env.Now()))
	c.activity.paused.Store(false)
}

// lastActivity returns when the client last sent something. If the server itself has stopped
// reading, it returns the current time: pings of the client may be waiting in the socket.
func (c *conn) lastActivity() int64 {
	if c.activity.paused.Load() {
		return int64(c.env.Now())
	}
	return c.activity.lastSeen.Load()
}

// TouchSessions reports the activity of the clients to the session tracker of r. Only the loop
// calls it.
func TouchSessions(r *replica.Replica) {
	for rc := range r.Conns {
		connOf(rc).touch(r)
	}
}

func (c *conn) touch(r *replica.Replica) {
	if seen := c.lastActivity(); seen != c.activity.reported {
		c.activity.reported = seen
		r.Touch(&c.rc, proto.Millis(seen))
	}
}

// CloseOverdue closes the connections whose sessions another server may expire soon, because the
// loop is still late. A standalone server keeps them.
func (s *Set) CloseOverdue(now proto.Millis) {
	if gap := s.progress.Gap(now); gap > s.progress.LateLimit {
		s.sendAway(func(c *conn) bool { return c.isOverdue(gap) })
	}
}

// Resume is called when a loop that may have been late runs again. With session leases, the danger
// has passed then: the replica answers only for sessions that the leader has renewed. Without
// them, nobody knows whether a session has outlasted the gap.
func (s *Set) Resume(now proto.Millis) {
	if !s.usesLeases.Load() {
		s.CloseOverdue(now)
	}
}

// SetUsesLeases records whether the leader grants session leases. Only the loop calls it.
func (s *Set) SetUsesLeases(uses bool) { s.usesLeases.Store(uses) }

// CloseStalled closes all connections with a session, because the loop still hangs and their
// clients are better off at another server. A standalone server keeps them.
func (s *Set) CloseStalled() { s.sendAway(func(*conn) bool { return true }) }

func (s *Set) sendAway(selects func(*conn) bool) {
	if !s.isMember {
		return
	}
	s.each(func(c *conn) {
		if c.timeout != 0 && !c.dead && selects(c) {
			c.noteCause(errNoProgress)
			c.cutOff()
		}
	})
}

// isOverdue reports whether the session may expire soon, if the loop has made no progress for gap.
func (c *conn) isOverdue(gap proto.Millis) bool {
	if !c.set.isMember || c.timeout == 0 {
		return false
	}
	role := proto.PeerState(c.set.role.Load())
	return gap > c.set.progress.SessionLimit(c.timeout, role, c.set.usesLeases.Load())
}

// checkProgress must precede every answer of a reader. A member ends the connection if the loop
// hangs, or if the session is in danger and no lease guards the answer. The client then continues
// at another server. A process that has only been suspended keeps the other connections. On a
// standalone server the reader waits for the loop.
func (c *conn) checkProgress() error {
	progress := c.set.progress
	gap, limit := progress.Gap(c.readAt), progress.Limit
	switch {
	case !c.set.usesLeases.Load() && c.isOverdue(gap):
		return errNoProgress
	case gap <= limit:
		return nil
	case c.set.isMember:
		if progress.ConfirmStall() || c.env.Stopping() {
			return errNoProgress
		}
		return nil
	}
	c.pauseReading()
	defer c.resumeReading()
	a := c.set.capacity
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.waitWhile(c, func() bool { return progress.Gap(c.readAt) > limit }) {
		return errClose
	}
	return nil
}
