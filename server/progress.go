package server

import (
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"zebu/proto"
)

// Connection readers answer pings and reads without the loop. But only the loop tells the leader
// that a session is alive, and only the loop notices that the server's role has ended. So the loop
// records its progress, and whatever answers in its name checks that record first
// (docs/consistency.md#a-server-that-hangs).

const (
	// minStallLimit is the smallest [progress.limit], for servers with a short tickTime.
	minStallLimit proto.Millis = 2000
	// tickSlack is how late a tick of a healthy loop may be.
	tickSlack proto.Millis = 250
	// watchdogInterval is the interval of the watchdog's checks while the loop is late.
	watchdogInterval = 50 * time.Millisecond
)

// progress records when the loop has last finished an iteration and could take new inputs. An idle
// loop does that at each tick.
type progress struct {
	// lateLimit is the longest time without progress that has no consequences. After limit, the
	// server is stalled: it serves no client, and its health checks fail.
	lateLimit, limit proto.Millis

	last atomic.Int64 // in milliseconds of the server's clock
	// noticed is when a caller of [Server.Stalled] has first seen the current stall.
	noticed atomic.Int64
	// timer wakes the watchdog. A healthy loop resets it before it fires.
	timer *time.Timer
}

func newProgress(tickTime, now proto.Millis) *progress {
	p := &progress{
		lateLimit: millis(tickInterval(tickTime)) + tickSlack,
		limit:     max(2*tickTime, minStallLimit),
		timer:     time.NewTimer(time.Hour),
	}
	p.record(now)
	return p
}

func duration(m proto.Millis) time.Duration { return time.Duration(m) * time.Millisecond }

func (p *progress) record(now proto.Millis) {
	p.last.Store(int64(now))
	p.timer.Reset(duration(p.lateLimit))
}

// gap returns the time without progress.
func (p *progress) gap(now proto.Millis) proto.Millis { return now - proto.Millis(p.last.Load()) }

func (p *progress) late(now proto.Millis) bool { return p.gap(now) > p.lateLimit }

func (p *progress) stalled(now proto.Millis) bool { return p.gap(now) > p.limit }

// sessionLimit returns the time without progress after which a member closes a connection. The
// client then knows of the problem before another server can expire its session.
//
// A learner's last report of the session can be a third of the timeout old, because clients ping at
// that interval, and another three quarters of a tick, which the report takes. With the shortest
// usual timeout of two ticks, a little more than a quarter of it remains. A leader has more time,
// because the next leader starts with the full timeout.
func (p *progress) sessionLimit(timeout proto.Millis, role proto.PeerState) proto.Millis {
	limit := timeout / 4
	if role == proto.Leading {
		limit = timeout * 2 / 3
	}
	return min(max(limit, p.lateLimit), p.limit)
}

// recordProgress ends an iteration of the loop. blocked says that the loop waits for a disk, which
// is no progress.
func (l *loop) recordProgress(blocked bool) {
	now := l.s.now()
	if blocked || l.s.progress.gap(now) < millis(minTick)/2 {
		return
	}
	// The watchdog has not seen the gap if the whole process was suspended. The connections must be
	// closed before their readers see the new time.
	l.s.closeOverdue(now)
	l.s.progress.record(now)
}

// closeOverdue closes the connections whose sessions another server may expire soon, because the
// loop is late. A standalone server keeps them.
func (s *Server) closeOverdue(now proto.Millis) {
	gap := s.progress.gap(now)
	if gap <= s.progress.lateLimit || s.ensemble == nil {
		return
	}
	s.connMu.Lock()
	defer s.connMu.Unlock()
	for c := range s.conns {
		c.mu.Lock()
		if c.stallLimit != 0 && gap > c.stallLimit && !c.dead {
			c.closeLocked()
		}
		c.mu.Unlock()
	}
}

// setStallLimit sets the limit of a connection that has got its session. The loop calls it with
// c.mu held.
func (c *conn) setStallLimit() {
	c.stallLimit = c.s.progress.limit
	if e := c.s.ensemble; e != nil {
		c.stallLimit = c.s.progress.sessionLimit(proto.Millis(c.rc.Timeout), e.m.State())
	}
}

// checkProgress must precede every answer of a reader. If the loop has made no progress for limit,
// a member ends the connection, so that the client continues at another server. On a standalone
// server the reader waits for the loop.
func (c *conn) checkProgress(limit proto.Millis) error {
	s := c.s
	if s.progress.gap(c.readAt) <= limit {
		return nil
	}
	if s.ensemble != nil {
		return errClose
	}
	c.pauseReading()
	defer c.resumeReading()
	s.roomMu.Lock()
	defer s.roomMu.Unlock()
	s.roomWaiters.Add(1)
	defer s.roomWaiters.Add(-1)
	for s.progress.gap(c.readAt) > limit {
		if s.ending.Load() || c.gone.Load() {
			return errClose
		}
		s.room.Wait()
	}
	return nil
}

// watchLoop is the watchdog. It sleeps until the loop is late, and ends when the server stops.
func (s *Server) watchLoop() {
	for {
		select {
		case <-s.progress.timer.C:
			s.watchLateLoop()
		case <-s.stopped:
			return
		}
	}
}

// watchLateLoop sends clients away until the loop makes progress again or the server stops.
func (s *Server) watchLateLoop() {
	check := time.NewTicker(watchdogInterval)
	defer check.Stop()
	logged := false
	for now := s.now(); s.progress.gap(now) >= s.progress.lateLimit; now = s.now() {
		s.closeOverdue(now)
		if s.Stalled() {
			s.etcd.endStreams(errStalled)
			if !logged {
				s.log.Error("this server serves no clients", zap.String("reason", s.stallReason()))
			}
			logged = true
		}
		select {
		case <-check.C:
		case <-s.stopped:
			return
		}
	}
	if logged {
		s.log.Info("this server makes progress again")
	}
}
