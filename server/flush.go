package server

import (
	"runtime"
	"slices"
	"sync"

	"zebu/proto"
	"zebu/replica"
)

const (
	// maxInlineConns is the number of connections with low priority that the loop flushes itself.
	maxInlineConns = 32
	// highPriorityBytes is the size from which an outbox has high priority. So the loop cannot make
	// events faster than the server can send them.
	highPriorityBytes = 8 << 10
	// manyOutputs is the number of outputs from which replies are sent before the events for other
	// clients enter their outboxes. Filling a thousand outboxes takes 0.4 ms.
	manyOutputs = 2 * applyChunk
)

// flushLists has the connections to whose outboxes the loop has added something.
//
// One write can trigger the watches of thousands of clients, and each needs a system call. Neither
// the reply to that write nor later writes should wait for these. So connections with replies are
// flushed first, and other goroutines flush the rest if there are many. A connection is in at
// most one list with low priority, which limits the number of these goroutines.
type flushLists struct{ high, low []*conn }

// addOutputs adds the outputs of the replica to the outboxes. The caller holds the state lock. So
// no client can read new data before it has its event, even if the writer already has its reply.
func (f *flushLists) addOutputs(outs []replica.Output, buf []byte, now proto.Millis) {
	var first map[*replica.Conn]bool
	if len(outs) >= manyOutputs {
		first = connsWithReply(outs)
	}
	add := func(isFirst bool) {
		for i := range outs {
			if o := &outs[i]; first[o.Conn] == isFirst {
				o.Conn.Handle.(*conn).addOutput(o, buf, now, f)
			}
		}
	}
	if len(first) > 0 {
		add(true)
		for c := range first {
			c.Handle.(*conn).flushOrDefer()
		}
	}
	add(false)
}

// connsWithReply returns the connections that get a reply. It returns nil if there are too many
// replies to send under the state lock.
func connsWithReply(outs []replica.Output) map[*replica.Conn]bool {
	conns, replies := map[*replica.Conn]bool{}, 0
	for i := range outs {
		if !outs[i].Reply {
			continue
		}
		if replies++; replies > maxInlineConns {
			return nil
		}
		conns[outs[i].Conn] = true
	}
	return conns
}

// add adds a connection. The caller holds c.mu.
func (f *flushLists) add(c *conn, reply bool) {
	switch {
	case reply || c.pendingBytes >= highPriorityBytes:
		if n := len(f.high); n == 0 || f.high[n-1] != c {
			f.high = append(f.high, c)
		}
	case !c.flushQueued:
		c.flushQueued = true
		f.low = append(f.low, c)
	}
}

func (f *flushLists) empty() bool { return len(f.high)+len(f.low) == 0 }

// flush flushes the connections and empties the lists.
func (f *flushLists) flush(tasks *sync.WaitGroup) {
	for _, c := range f.high {
		c.flushOrDefer()
	}
	if low := f.low; len(low) > maxInlineConns {
		f.low = nil
		workers := max(1, runtime.GOMAXPROCS(0)/2)
		for part := range slices.Chunk(low, max(maxInlineConns, len(low)/workers+1)) {
			tasks.Go(func() { flushQueued(part) })
		}
	}
	flushQueued(f.low)
	clear(f.high)
	clear(f.low)
	f.high, f.low = f.high[:0], f.low[:0]
}

func flushQueued(conns []*conn) {
	for _, c := range conns {
		c.mu.Lock()
		c.flushQueued = false
		c.mu.Unlock()
		c.flushOrDefer()
	}
}

// maxIdleFlushers limits the goroutines that wait for [Server.flushInBackground].
const maxIdleFlushers = 32

// flushInBackground flushes a connection with TLS, whose writes can block. It reuses goroutines,
// because growing the stack of a new one costs almost as much as the encryption.
func (s *Server) flushInBackground(c *conn) {
	select {
	case s.flushRequests <- c:
	default:
		s.tasks.Go(func() {
			for next := c; next != nil; next = s.awaitFlushRequest() {
				next.flush()
			}
		})
	}
}

// awaitFlushRequest returns nil if enough goroutines wait already, or if the server stops.
func (s *Server) awaitFlushRequest() *conn {
	defer s.idleFlushers.Add(-1)
	if s.idleFlushers.Add(1) > maxIdleFlushers {
		return nil
	}
	select {
	case c := <-s.flushRequests:
		return c
	case <-s.stopped:
		return nil
	}
}
