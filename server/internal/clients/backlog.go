package clients

import (
	"bytes"
	"errors"
	"net"
	"os"
	"time"

	"zebu/internal/sys/sock"
)

// A reader handles no requests while its outbox is congested, or while a rate limit delays it
// (probe.go). It still receives input, into a backlog. Otherwise it would miss the pings of a
// client on a slow link, and deadlock with one that reads nothing while it sends, such as kazoo.

const (
	// maxBacklogs is the budget of all backlogs if memory is ample. One of them may take half of
	// what the others leave.
	maxBacklogs = 64 << 20
	// minBacklog is what each may hold even if the budget is spent, so that pings still arrive.
	minBacklog = 16 << 10
	// minThrottledBacklog replaces it under a rate limit, which refuses requests sooner if the
	// backlog is full.
	minThrottledBacklog = 1 << 20
	// smallChunk is the size up to which a backlog joins the pieces of its input.
	smallChunk = 1 << 10
)

// backlog is input that is not in the read buffer yet. With TLS, it is still encrypted. Only the
// reader uses it.
type backlog struct {
	chunks  net.Buffers
	size    int // of the chunks
	counted int // its share of Set.backlogBytes
	// isFull stops it from taking input until it is empty. What has waited in the sockets meanwhile
	// does not show that the client is alive.
	isFull  bool
	silence silence // since the socket last had input
}

// add appends a copy of input.
func (b *backlog) add(input []byte) {
	b.size += len(input)
	if last := len(b.chunks) - 1; last >= 0 && len(b.chunks[last])+len(input) <= smallChunk {
		b.chunks[last] = append(b.chunks[last], input...)
		return
	}
	b.chunks = append(b.chunks, bytes.Clone(input))
}

// take moves the oldest input to p, and returns its size.
func (b *backlog) take(p []byte) int {
	n, _ := b.chunks.Read(p) // the error only says that nothing is left
	b.size -= n
	return n
}

// BacklogBytes returns the size of all backlogs.
func (s *Set) BacklogBytes() int64 { return s.backlogBytes.Load() }

// backlogRoom returns how much more input the backlog may take. It may hold least bytes even if the
// budget is spent.
func (c *conn) backlogRoom(least int) int {
	b := &c.backlog
	others := c.set.BacklogBytes() - int64(b.counted)
	room := max(least, int(c.env.Memory.ForQueue(maxBacklogs)-others)/2) - b.size
	b.isFull = b.isFull || room <= 0
	if b.isFull {
		return 0
	}
	return room
}

// addToBacklog stores input that has just arrived.
func (c *conn) addToBacklog(input []byte) {
	c.backlog.add(input)
	c.backlog.silence = silence{}
	c.countBacklog()
}

// countBacklog follows each change of the backlog.
func (c *conn) countBacklog() {
	b := &c.backlog
	c.set.backlogBytes.Add(int64(b.size - b.counted))
	b.counted = b.size
	if b.counted == 0 {
		b.chunks, b.isFull = nil, false
	}
}

// readAhead moves the input that has arrived to the backlog, without waiting for more.
func (c *conn) readAhead(least int) {
	buf := getBuffer()
	defer putBuffer(buf)
	for room := c.backlogRoom(least); room > 0; room = c.backlogRoom(least) {
		n := sock.TryRead(c.raw, buf[:min(room, cap(buf))])
		if n == 0 {
			return
		}
		c.addToBacklog(buf[:n])
	}
}

// receiveWhileCongested waits until the outbox is no longer congested. Input that arrives meanwhile
// goes to the backlog and renews the session. The waiting itself renews nothing.
//
// It must not be called within [socket.readEach], which excludes other reads of the socket.
func (c *conn) receiveWhileCongested() {
	var buf []byte // small, because thousands of readers can wait here
	canReceive := true
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.isCongested() {
		room := c.backlogRoom(minBacklog)
		if room == 0 || !canReceive {
			c.awaitProgress()
			continue
		}
		if buf == nil {
			buf = make([]byte, smallChunk)
		}
		c.readerAwaitsRoom = true
		c.mu.Unlock()
		n, err := c.raw.Read(buf[:min(room, len(buf))])
		if n > 0 {
			c.addToBacklog(buf[:n])
			c.readAhead(minBacklog)
			c.recordActivity(c.env.Now())
		}
		// After the end of the input, the backlog is still served. A later read finds that end.
		canReceive = err == nil || errors.Is(err, os.ErrDeadlineExceeded)
		c.mu.Lock()
		if !c.readerAwaitsRoom && !c.dead {
			_ = c.raw.SetReadDeadline(time.Time{}) // undoes [outbox.signalSent]
		}
		c.readerAwaitsRoom = false
	}
}

// awaitProgress waits for a change of the outbox while the reader cannot receive. It would miss any
// pings, so the session is renewed when the client has read some output. The caller holds c.mu.
func (c *conn) awaitProgress() {
	before := c.steps
	c.drained.Wait()
	if c.steps != before {
		c.recordActivity(c.env.Now())
	}
}

// readInput reads from the backlog, or else from the connection.
func (c *conn) readInput(p []byte) (int, error) {
	if c.below != nil || c.backlog.size == 0 {
		return c.nc.Read(p)
	}
	return c.backlog.take(p), nil
}
