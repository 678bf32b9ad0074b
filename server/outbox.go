package server

import (
	"sync"

	"zebu/proto"
	"zebu/replica"
)

// buffers contains free buffers of busyReadBuffer bytes. Busy connections use them for input and
// output. It keeps up to maxFreeBuffers, somewhat more than two processors can use at a time. The
// garbage collector takes the rest. A sync.Pool would allocate a slice header for each returned
// buffer.
var buffers struct {
	mu   sync.Mutex
	free [][]byte
}

const maxFreeBuffers = 64

func getBuffer() []byte {
	buffers.mu.Lock()
	defer buffers.mu.Unlock()
	n := len(buffers.free) - 1
	if n < 0 {
		return make([]byte, 0, busyReadBuffer)
	}
	b := buffers.free[n]
	buffers.free = buffers.free[:n]
	return b
}

// listBuffers has buffers for long lists of children, as *[]byte. Without it, a client that reads
// such a list again and again would keep the garbage collector running.
var listBuffers = sync.Pool{New: func() any { return new([]byte) }}

// putBuffer returns a buffer. It ignores buffers of another size.
func putBuffer(b []byte) {
	if cap(b) != busyReadBuffer {
		return
	}
	buffers.mu.Lock()
	defer buffers.mu.Unlock()
	if len(buffers.free) < maxFreeBuffers {
		buffers.free = append(buffers.free, b[:0])
	}
}

// ensureOut allocates the outbox. The caller holds c.mu.
func (c *conn) ensureOut() {
	if c.out == nil {
		c.out = getBuffer()
	}
}

// addOutput adds an output of the replica to the outbox. It adds the connection to flush if
// necessary. now is the server's clock. The caller holds the state lock.
func (c *conn) addOutput(o *replica.Output, buf []byte, now proto.Millis, flush *flushLists) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if o.Reply && (o.Lost || c.dead) {
		c.s.metrics.StaleReplies.Inc() // the client has disconnected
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
		c.closeAfterFlush()
		select {
		case c.connected <- false: // the connection is refused without an answer
		default:
		}
	}
	if c.dead {
		return
	}
	if !o.Reply && size > 0 {
		c.s.metrics.WatchBytes.Add(int64(size))
		if c.pendingBytes+size > eventHighWater {
			c.closeLocked()
			return
		}
	}
	answer := o.Reply && o.Op != proto.OpCreateSession
	if size > 0 {
		// Thousands of clients can get a few bytes each. Only the first ones get large buffers.
		if answer && len(flush.high) < maxFreeBuffers/2 {
			c.ensureOut()
		}
		c.out = append(c.out, buf[o.Start:o.End]...)
		c.pendingBytes += size
	}
	flush.add(c, answer)
}

// recordReply updates the counters and metrics for a reply. The caller holds c.mu.
func (c *conn) recordReply(o *replica.Output, frame []byte, now proto.Millis) {
	c.record(o.Op, o.Xid, o.Zxid, o.At, now, len(frame))
	if o.Op == proto.OpCreateSession {
		c.setStallLimit()
		c.connected <- o.Err == proto.OK
		return
	}
	c.s.inflight.Add(-1)
	if c.inflight.Add(-1) == 0 {
		c.drained.Broadcast()
	}
	if len(c.largeSizes) > 0 {
		c.s.largeBytes.Add(-c.largeSizes[0])
		c.largeSizes = c.largeSizes[1:]
	}
	if !replica.IsWrite(o.Op) {
		c.queued.Add(-1)
	} else {
		c.s.metrics.UpdateLatency.Observe(max(0, int64(now-o.At)))
		if c.s.ensemble == nil { // for a member see memberStats.applied
			c.s.metrics.PropagationLatency.Observe(max(0, int64(now-o.At)))
		}
		c.auditReply(o, frame)
	}
}

// hasMorePending reports whether more than n bytes wait to be sent.
func (c *conn) hasMorePending(n int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.pendingBytes > n
}

// waitForOutbox waits while more than readHighWater bytes wait to be sent.
func (c *conn) waitForOutbox() {
	if !c.hasMorePending(readHighWater) {
		return
	}
	c.flush()
	c.mu.Lock()
	for c.pendingBytes > readHighWater && !c.dead {
		c.drained.Wait()
	}
	c.mu.Unlock()
}

// flush writes the outbox to the socket, unless another goroutine is doing that. Then it closes the
// connection if it is to end.
func (c *conn) flush() { c.write(false) }

// flushOrDefer is the flush for the loop, which must not block. It writes what the socket accepts
// at once. Another goroutine writes the rest.
func (c *conn) flushOrDefer() {
	if c.sock == nil {
		c.s.flushInBackground(c)
		return
	}
	c.write(true)
}

func (c *conn) write(try bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.sending {
		return
	}
	c.sending = true
	for len(c.out) > 0 && !c.dead {
		buf := c.out
		c.out = nil
		c.mu.Unlock()
		left, err := c.send(buf, try)
		c.s.metrics.ResponseBytes.Add(int64(len(buf) - len(left)))
		c.mu.Lock()
		if c.dead {
			break
		}
		c.pendingBytes -= len(buf) - len(left)
		if err != nil {
			c.closeLocked()
			break
		}
		if len(left) > 0 {
			// The socket is full. New output comes after the rest of this buffer.
			c.out = append(append(make([]byte, 0, len(left)+len(c.out)), left...), c.out...)
			c.s.tasks.Go(func() { c.resume() })
			return // sending stays true until resume continues
		}
		if c.hasListBuffer {
			empty := buf[:0]
			listBuffers.Put(&empty)
			c.hasListBuffer = false
		} else {
			putBuffer(buf)
		}
		c.drained.Broadcast()
	}
	c.finishFlush()
}

// resume continues a flush that stopped because the socket was full.
func (c *conn) resume() {
	c.mu.Lock()
	c.sending = false
	c.mu.Unlock()
	c.flush()
}

// finishFlush ends a flush. The caller holds c.mu.
func (c *conn) finishFlush() {
	c.sending = false
	if c.closing && !c.dead {
		c.closeSending()
	}
}

// send writes buf to the socket. If try is true, it writes only what the socket accepts at once,
// and returns the rest.
func (c *conn) send(buf []byte, try bool) (left []byte, err error) {
	if !try {
		_, err = c.nc.Write(buf)
		return nil, err
	}
	n, err := c.sock.Try(buf)
	return buf[n:], err
}
