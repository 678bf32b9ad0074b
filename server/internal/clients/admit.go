package clients

import (
	"sync"

	"zebu/internal/sys/sleep"
	"zebu/proto"
	"zebu/replica"
	"zebu/server/admission"
	"zebu/server/internal/env"
)

// A connection takes turns with the others; see package admission. Only its reader waits for a
// turn, and it reads no more requests meanwhile. So the order of a session stays as it is, and the
// client feels backpressure through TCP.

// admitted is a batch that has had its turn, and has not been answered completely.
type admitted struct {
	write      admission.Write
	unanswered int
	hasWrites  bool
}

// costOf returns the cost of a request that goes to the loop. Pings and the end of a session cost
// nothing, so they wait only for earlier requests of their own session. Their number is limited
// nevertheless: pings by maxQueuedReads, and a session ends only once.
func (b *batch) costOf(req *replica.Request) int64 {
	switch {
	case len(req.Body) > 0:
	case req.Op == proto.OpPing:
		return 0
	case req.Op == proto.OpCloseSession && !b.hasClosed:
		b.hasClosed = true
		return 0
	}
	return admission.RequestCost + int64(len(req.Body))
}

// awaitAdmission waits until the batch may go to the loop. It returns false if the connection ends
// before that.
func (c *conn) awaitAdmission() bool {
	s, b := c.set.turns, &c.batch
	hasSeveralWrites := b.hasWrites && b.cost > 2*admission.RequestCost
	if hasSeveralWrites && s.HasLightClient() {
		c.pauseForEphemerals()
	}
	w, ok := s.TryWrite(&c.turns, b.cost)
	if !ok {
		c.flushOrDefer()
		var err error
		if w, err = s.AwaitWrite(c.ctx, &c.turns, b.cost); err != nil {
			return false
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.admitted = append(c.admitted, admitted{w, len(b.items), b.hasWrites})
	if c.closing {
		c.abandonWrites()
		// [Set.Drain] may have closed the connection while this goroutine was not scheduled. The
		// batch is then dropped, because it cannot be answered. If the connection closes for
		// another reason, the batch is still submitted, because it may contain closeSession.
		return !c.leaving.Load()
	}
	return true
}

// pauses puts the pauses of all connections one after the other, so that more connections do not
// create more nodes.
type pauses struct {
	mu  sync.Mutex
	end proto.Millis
}

// add returns how long a pause of d must last, but at most limit.
func (p *pauses) add(now, d, limit proto.Millis) proto.Millis {
	p.mu.Lock()
	defer p.mu.Unlock()
	end := min(max(p.end, now)+d, now+limit)
	p.end = max(p.end, end)
	return end - now
}

// pauseForEphemerals waits as [replica.Replica.EphemeralPause] asks, but not so long that the
// client would give up its connection.
func (c *conn) pauseForEphemerals() {
	now := c.env.Now()
	d := c.set.state.RLock().EphemeralPause(&c.rc, now)
	c.set.state.RUnlock()
	if d == 0 {
		return
	}
	c.set.turns.MarkBusy(&c.turns)
	c.flushOrDefer()
	sleep.For(c.ctx, env.Duration(c.set.pauses.add(now, d, c.timeout/4)))
}

// countAnswer records that the oldest request in flight has been answered. The caller holds c.mu.
func (c *conn) countAnswer() {
	if len(c.admitted) == 0 {
		return
	}
	a := &c.admitted[0]
	a.unanswered--
	if a.unanswered > 0 {
		return
	}
	c.set.turns.EndWrite(a.write, a.hasWrites)
	if len(c.admitted) == 1 {
		c.admitted = c.admitted[:0] // keeps the memory
	} else {
		c.admitted = c.admitted[1:]
	}
}

// abandonWrites leaves the room of the requests in flight to other clients, because they will not
// be answered. The caller holds c.mu.
func (c *conn) abandonWrites() {
	for _, a := range c.admitted {
		c.set.turns.EndWrite(a.write, false)
	}
	c.admitted = nil
}

// awaitAdmission waits until the reader may go on with costly reads. It must hold no lock.
func (d *directReads) awaitAdmission() error {
	d.c.pauseReading()
	defer d.c.resumeReading()
	if d.reading.Continue(d.c.ctx) != nil {
		return errClose
	}
	return nil
}

// isCostly reports whether the next read needs a turn. Its own cost is known only afterwards, so
// the reads of the previous input count too.
func (d *directReads) isCostly(req *replica.Request) bool {
	return req.Op != proto.OpPing && max(d.cost, d.c.lastReadCost) > admission.CheapRead
}

// finish ends the reads of one input.
func (d *directReads) finish() {
	d.release()
	if d.cost == 0 {
		return
	}
	c := d.c
	c.lastReadCost = d.cost
	if d.cost > admission.CheapRead {
		c.set.turns.MarkBusy(&c.turns)
	} else {
		c.set.turns.Served(&c.turns)
	}
}
