package server

import (
	"encoding/binary"
	"runtime"
	"slices"
	"time"

	"zebu/internal/dev/mutant"
	"zebu/proto"
	"zebu/replica"
)

// directReads serves reads in the reader's goroutine. It holds the state lock for several reads in
// succession.
type directReads struct {
	c    *conn
	held bool
	n    int
	now  proto.Millis // when the lock was taken
}

func (d *directReads) serve(req *replica.Request) error {
	c, s := d.c, d.c.s
	if replica.Exclusive(req.Op) {
		d.release()
		var fx replica.Effect
		c.withWriteLock(req.Op, func() { fx = c.read(req, s.now()) })
		c.waitForOutbox()
		return closeAfter(fx)
	}
	if !d.held {
		s.state.RLock()
		c.mu.Lock()
		d.held, d.n, d.now = true, 0, s.now()
	}
	if isChildrenRead(req.Op) && s.rep.AnswerSize(req) >= longList {
		d.release()
		fx := c.readLongList(req)
		c.waitForOutbox()
		return closeAfter(fx)
	}
	fx := c.read(req, d.now)
	if fx.Watch.Path != "" {
		if mutant.On(mutant.WatchSetAfterRead) {
			d.release()
			runtime.Gosched() // otherwise a write seldom comes in between
		}
		s.watchMu.Lock()
		s.rep.Register(&c.rc, fx.Watch)
		s.watchMu.Unlock()
	}
	if d.n++; d.n >= maxDirectReads || c.pendingBytes > busyReadBuffer {
		d.release()
		c.waitForOutbox()
	}
	return closeAfter(fx)
}

func closeAfter(fx replica.Effect) error {
	if fx.Close {
		return errClose
	}
	return nil
}

func (d *directReads) release() {
	if !d.held {
		return
	}
	d.held = false
	d.c.mu.Unlock()
	d.c.s.state.RUnlock()
}

// read serves one read and puts the reply into the outbox. now is the server's clock. The caller
// holds the state lock and c.mu.
func (c *conn) read(req *replica.Request, now proto.Millis) replica.Effect {
	c.ensureOut()
	n := len(c.out)
	var fx replica.Effect
	c.out, fx = c.s.rep.Read(&c.rc, req, c.out)
	size := len(c.out) - n
	if size == 0 {
		// The replica has already removed the connection.
		return fx
	}
	c.recordRead(req, fx.Err, c.s.rep.Applied(), now, size)
	return fx
}

// recordRead counts a reply that has been added to the outbox. The caller holds c.mu.
func (c *conn) recordRead(req *replica.Request, code proto.ErrCode, z proto.Zxid, now proto.Millis, size int) {
	c.pendingBytes += size
	c.received(1)
	c.record(req.Op, req.Xid, z, req.At, now, size)
	c.s.metrics.ReadLatency.Observe(max(0, int64(now-req.At)))
	if code == proto.OK {
		c.s.countRead(req, size)
	}
}

// withWriteLock calls f with the state lock held for writing, and with c.mu. Only one reader at a
// time waits for the state lock. Otherwise the loop would wait behind thousands of clients that
// reconnect and set their watches.
func (c *conn) withWriteLock(op proto.OpCode, f func()) {
	c.pauseReading()
	defer c.resumeReading()
	c.s.exclusiveMu.Lock()
	defer c.s.exclusiveMu.Unlock()
	if op == proto.OpSetWatches || op == proto.OpSetWatches2 {
		defer c.s.pauseSetWatches(time.Now())
	}
	c.s.state.Lock()
	defer c.s.state.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

// setWatchesPause is how long the server handles setWatches requests before it pauses, and the
// length of the pause.
const setWatchesPause = 500 * time.Microsecond

// pauseSetWatches leaves the state lock and the processors to other requests from time to time. The
// caller holds exclusiveMu, and has handled a setWatches request since start.
func (s *Server) pauseSetWatches(start time.Time) {
	if s.setWatchesTime += time.Since(start); s.setWatchesTime >= setWatchesPause {
		s.setWatchesTime = 0
		time.Sleep(setWatchesPause)
	}
}

// shrinkBeforeWaiting returns the large read buffer if the next request needs [conn.withWriteLock].
// Thousands of readers can wait there after a reconnect.
func (c *conn) shrinkBeforeWaiting() {
	const opOffset = 8 // after the length and the xid
	if len(c.in) < opOffset+4 {
		return
	}
	if in := c.in; replica.Exclusive(proto.OpCode(int32(binary.BigEndian.Uint32(in[opOffset:])))) {
		c.in = slices.Clone(in)
		putBuffer(in)
	}
}

// longList is the estimated size in bytes from which a list of children is encoded without the
// state lock. That is 10,000 children.
const longList = 400_000

func isChildrenRead(op proto.OpCode) bool {
	return op == proto.OpGetChildren || op == proto.OpGetChildren2
}

// readLongList serves a getChildren request without delaying writes. Events that arrive while it
// encodes the reply must follow the reply. So it sets c.sending, which keeps other goroutines from
// sending them. If one of these is sending already, the request is served like any other read.
func (c *conn) readLongList(req *replica.Request) (fx replica.Effect) {
	var reply *replica.ChildrenReply
	var earlier []byte
	c.withWriteLock(req.Op, func() {
		if !c.sending {
			reply = c.s.rep.ReadChildren(&c.rc, req)
		}
		if reply != nil {
			c.sending = true
			earlier, c.out = c.out, nil
		} else if fx = c.read(req, c.s.now()); fx.Watch.Path != "" {
			c.s.rep.Register(&c.rc, fx.Watch)
		}
	})
	if reply == nil {
		return fx
	}
	// This thread has probably just stopped polling the network. Go wakes another one to do that
	// only when a goroutine yields. Otherwise no request would be noticed during the encoding.
	runtime.Gosched()
	out := reply.Append(append(*listBuffers.Get().(*[]byte), earlier...))
	c.mu.Lock()
	if !c.dead {
		c.recordRead(req, proto.OK, reply.Zxid, c.s.now(), len(out)-len(earlier))
		c.out, c.hasListBuffer = append(out, c.out...), true
	}
	c.mu.Unlock()
	c.resume()
	return fx
}
