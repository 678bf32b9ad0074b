package clients

import (
	"context"
	"time"

	"zebu/proto"
)

// ZooKeeper's protocol has no way to ask a client to leave, and a request that crosses the end of
// the connection fails. So a connection is closed in a pause between requests, if there is one.

const (
	// quietTime is the shortest pause. A client that works sends its next request sooner than that
	// after a reply.
	quietTime proto.Millis = 5
	// pauseWait is how long the server waits for a pause. Then it takes no more requests.
	pauseWait proto.Millis = 100
	// lingerTime is how long clients get to read their last replies and close their side.
	lingerTime proto.Millis = 50
	// drainCheck is the interval at which the connections are checked.
	drainCheck = time.Millisecond
)

// Drain ends the connections that exist now, each after its requests have been answered. When ctx
// ends, it ends the remaining ones at once. The sessions stay.
func (s *Set) Drain(ctx context.Context) {
	busyAt := map[*conn]proto.Millis{}
	s.each(func(c *conn) {
		if !c.word {
			busyAt[c] = 0
			c.noteCause(errSentAway)
		}
	})
	start := s.env.Now()
	for len(busyAt) > 0 {
		now, giveUp := s.env.Now(), ctx.Err() != nil || s.env.Stopping()
		next := make(map[*conn]proto.Millis, len(busyAt))
		s.each(func(c *conn) {
			last, ok := busyAt[c]
			switch {
			case !ok || c.word:
			case c.dead:
				if now < last+quietTime+lingerTime {
					next[c] = last
				}
			case giveUp:
				c.closeLocked()
			default:
				next[c] = c.closeIfQuiet(now, last)
				c.leaving.Store(c.closing || now >= start+pauseWait)
			}
		})
		busyAt = next
		if len(busyAt) > 0 {
			time.Sleep(drainCheck)
		}
	}
}

// closeIfQuiet closes the connection if it has not been busy for quietTime. It gets and returns
// the last time at which it was. The caller holds c.mu.
func (c *conn) closeIfQuiet(now, busyAt proto.Millis) proto.Millis {
	if c.inflight.Load() > 0 || c.pendingBytes > 0 || c.sending {
		return now
	}
	busyAt = max(busyAt, proto.Millis(c.lastActivity()))
	if now-busyAt < quietTime {
		return busyAt
	}
	c.closeAfterFlush()
	c.finishFlush()
	return now
}
