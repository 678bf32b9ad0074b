package clients

import (
	"time"

	"zebu/proto"
	"zebu/replica"
)

// QueueOutputs adds replies and watch events of the replica to the outboxes. buf contains the
// replies. Only the loop calls it, and it calls Flush afterwards.
//
// The caller holds the state lock. So a client gets the reply to a read before the events of the
// watch that it sets, and an event before it can read the newer data.
func (s *Set) QueueOutputs(outs []replica.Output, buf []byte) {
	now := s.env.Now()
	var first map[*replica.Conn]bool
	if hasManyFrames(outs) {
		first = connsWithReply(outs)
	}
	add := func(isFirst bool) {
		for i := range outs {
			if o := &outs[i]; first[o.Conn] == isFirst {
				connOf(o.Conn).addOutput(o, buf, now, &s.toFlush)
			}
		}
	}
	if len(first) > 0 {
		add(true)
		for rc := range first {
			connOf(rc).flushOrDefer()
		}
	}
	add(false)
}

// Flush ends an iteration of the loop. It writes the outboxes that QueueOutputs has filled to the
// sockets, passes on the audit events, and lets readers continue that wait for room.
func (s *Set) Flush() {
	if !s.toFlush.empty() {
		start := time.Now()
		s.toFlush.flush(s.env)
		s.env.Metrics.ReplyTime.Observe(time.Since(start).Microseconds())
	}
	s.enforceEventBudget()
	s.security.Audit.flush()
	s.capacity.signalRoom()
}

// hasManyFrames reports whether the outputs have at least manyOutputs replies and events.
func hasManyFrames(outs []replica.Output) bool {
	n := 0
	for i := 0; i < len(outs) && n < manyOutputs; i++ {
		if outs[i].Reply {
			n++
		}
		for _, run := range outs[i].Events {
			n += int(run.Count)
		}
	}
	return n >= manyOutputs
}

// connsWithReply returns the connections that get a reply. It returns nil if there are too many
// replies to send under the state lock.
func connsWithReply(outs []replica.Output) map[*replica.Conn]bool {
	conns, replies := map[*replica.Conn]bool{}, 0
	for i := range outs {
		if !outs[i].Reply {
			continue
		}
		replies++
		if replies > maxInlineConns {
			return nil
		}
		conns[outs[i].Conn] = true
	}
	return conns
}

// addOutput adds an output of the replica to the outbox. It adds the connection to flush if
// necessary. now is the server's clock. The caller holds the state lock.
func (c *conn) addOutput(o *replica.Output, buf []byte, now proto.Millis, flush *flushLists) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if o.Reply && (o.Lost || c.dead) {
		c.env.Metrics.StaleReplies.Inc() // the client has disconnected
	}
	if o.Lost {
		c.auditReply(o, buf[o.Start:o.End])
		return
	}
	size := o.End - o.Start
	if o.Reply {
		c.recordReply(o, buf[o.Start:o.End], now)
	}
	if o.Close {
		c.noteCause(c.causeOf(o))
		c.abandonWrites()
		if size == 0 {
			c.closeSoon()
		} else {
			c.closeAfterFlush()
		}
		select {
		case c.connected <- false: // the connection is refused without an answer
		default:
		}
	}
	if c.dead {
		return
	}
	if o.Events != nil {
		c.addEvents(o.Events)
	}
	answer := o.Reply && o.Op != proto.OpCreateSession
	if size > 0 {
		// Thousands of clients can get a few bytes each. Only the first ones get large buffers.
		if answer && len(flush.high) < maxInlineConns {
			c.ensureOut()
		}
		c.addShared(len(c.out), o.Shared, o.Shared.Size())
		c.out = append(c.out, buf[o.Start:o.End]...)
		c.pendingBytes += size
	}
	flush.add(&c.outbox, answer)
}

// recordReply updates the counters and metrics for a reply. The caller holds c.mu.
func (c *conn) recordReply(o *replica.Output, frame []byte, now proto.Millis) {
	size := len(frame) + o.Shared.Size()
	c.traceReply(o, now)
	c.record(o.Op, o.Xid, o.Zxid, o.At, now, size)
	c.set.ops.count(o.Op, o.Err)
	c.sampleReply(o.Op, size)
	if o.Op == proto.OpCreateSession {
		c.timeout = proto.Millis(c.rc.Timeout)
		c.connected <- o.Err == proto.OK
		return
	}
	c.set.capacity.inflight.Add(-1)
	c.countAnswer()
	left := c.inflight.Add(-1)
	if left == 0 {
		c.drained.Broadcast()
	}
	if len(c.largeSizes) > 0 {
		c.set.capacity.largeBytes.Add(-c.largeSizes[0])
		c.largeSizes = c.largeSizes[1:]
	}
	if !replica.IsWrite(o.Op) {
		c.queued.Add(-1)
	} else {
		c.env.Metrics.UpdateLatency.Observe(max(0, int64(now-o.At)))
		if !c.set.isMember { // a member measures that in package links
			c.env.Metrics.PropagationLatency.Observe(max(0, int64(now-o.At)))
		}
		c.auditReply(o, frame)
	}
}
