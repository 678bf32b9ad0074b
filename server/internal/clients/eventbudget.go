package clients

import (
	"cmp"
	"slices"
	"time"

	"zebu/internal/sys/sock"
	"zebu/proto"
	"zebu/server/internal/env"
)

// One budget covers the watch events in the outboxes, and those that the replica holds back for a
// leader or a session lease. While it is exceeded, connections whose events do not move are closed.
// Only time tells a frozen client from a slow one, but a fast writer can fill the memory meanwhile.
// So the allowed stall shrinks as the excess grows.

const (
	// longStall is how long a connection's events may stall just above the budget.
	longStall = 3 * time.Second
	// eventCheckInterval is the minimum time between two checks of the budget.
	eventCheckInterval proto.Millis = 100
)

// stalledEvents are events of a connection that have not moved for at least some time.
type stalledEvents struct {
	conn  *conn
	stall time.Duration
	size  int
}

// hasReadNothingFor reports whether the client has accepted no output for so long. On a slow link,
// a write blocks for longer although the kernel keeps sending. If the kernel has nothing left to
// send, the server itself has paused. The caller holds o.mu.
func (o *outbox) hasReadNothingFor(d time.Duration) bool {
	return !o.blockedAt.IsZero() && time.Since(o.blockedAt) >= d &&
		!sock.IsDrained(o.raw) && !sock.HasSentWithin(o.raw, d)
}

// measureStall halves longStall until hasLasted is true for it. It returns 0 if the result would be
// less than least.
func measureStall(least time.Duration, hasLasted func(time.Duration) bool) time.Duration {
	for d := longStall; d >= least; d /= 2 {
		if hasLasted(d) {
			return d
		}
	}
	return 0
}

// findStalledEvents returns the events that have stalled for at least the given time. The longest
// stalls come first, and among those the largest.
func (s *Set) findStalledEvents(least time.Duration) (all []stalledEvents) {
	s.state.RLock()
	defer s.state.RUnlock()
	now := s.env.Now()
	s.each(func(c *conn) {
		// A client that reads in bursts has not stopped as long as its pause is a usual one.
		unusual := min(max(least, 2*c.longestPause), longStall)
		if stall := measureStall(unusual, c.hasReadNothingFor); stall > 0 {
			all = append(all, stalledEvents{c, stall, c.eventBytes})
		}
		isHeldFor := func(d time.Duration) bool { return env.Duration(c.rc.HeldFor(now)) >= d }
		if stall := measureStall(least, isHeldFor); stall > 0 {
			all = append(all, stalledEvents{c, stall, c.rc.HeldShare()})
		}
	})
	// Closing a connection with few events would free too little.
	all = slices.DeleteFunc(all, func(e stalledEvents) bool { return e.size <= readHighWater })
	slices.SortFunc(all, func(a, b stalledEvents) int {
		return cmp.Or(cmp.Compare(b.stall, a.stall), cmp.Compare(b.size, a.size))
	})
	return all
}

// allowedStall returns how long events may stall at present. There is no limit within the budget.
func (s *Set) allowedStall() (d time.Duration, isLimited bool) {
	total := s.sender.events.Load() + int64(s.state.RLock().HeldEventBytes())
	s.state.RUnlock()
	switch budget := s.env.Memory.ForEvents(); {
	case total > 6*budget: // three quarters of the memory limit
		return longStall / 8, true // more than a long round trip
	case total > 3*budget:
		return longStall / 2, true // more than a step takes at 100 kB/s
	default:
		return longStall, total > budget
	}
}

// enforceEventBudget closes connections whose events have stalled for too long. Only the loop calls
// it, without the state lock.
func (s *Set) enforceEventBudget() {
	if s.env.Now() < s.nextEventCheck {
		return
	}
	s.nextEventCheck = s.env.Now() + eventCheckInterval
	allowed, isLimited := s.allowedStall()
	if !isLimited {
		return
	}
	for _, e := range s.findStalledEvents(allowed) {
		allowed, isLimited = s.allowedStall()
		if !isLimited || e.stall < allowed {
			return
		}
		e.conn.closeForEvents()
	}
}

// closeForEvents closes the connection, and frees its events immediately.
func (c *conn) closeForEvents() {
	c.mu.Lock()
	wasOpen := !c.dead
	c.noteCause(errEventBudget)
	c.cutOff()
	c.mu.Unlock()
	c.set.state.Lock().DropHeldEvents(&c.rc)
	c.set.state.Unlock()
	if wasOpen {
		c.recordLimit(errEventBudget)
	}
}
