package budget

import (
	"container/list"
	"net"
	"slices"
	"sync/atomic"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"zebu/internal/sys/sock"
	"zebu/server/admission"
)

// Conn is a client's connection and what its requests hold.
type Conn struct {
	net.Conn
	Admission  admission.Client // the connection in the admission scheduler
	limit      *Limit
	writing    atomic.Int32 // the number of handlers that are passing output to the client
	hasMoved   atomic.Bool  // a response has been sent since the last check
	hasFlowed  atomic.Bool  // the socket has taken minProgress bytes at once since then
	isHeldBack atomic.Bool  // the server does not read it, and so misses its window updates
	wasRefused atomic.Bool  // too many calls have waited since the last Read
	// These let Read wait for the write in progress. pieces is incremented before and after each
	// write to the socket, so it is odd during one. wrote signals the end of a write.
	pieces atomic.Int64
	wrote  chan struct{}

	// limit.mu guards the fields below.
	accounts   [numResources][numPools]account
	lanes      [numLanes]account
	unsent     map[*Reservation]struct{} // those that gRPC releases; nil once it is closed
	calls      list.List                 // of *waiter: the waiting calls, oldest first
	weight     int64                     // of those calls
	idleChecks int
	watches    map[Watches]struct{}
	// unreadChecks is like idleChecks, but small responses do not reset it.
	unreadChecks int
	acked        int64 // see hasAckedMore
	ended        error // if set, requests do not wait but fail with it
}

// errClosed ends requests whose connection is closed.
var errClosed = status.Error(codes.Unavailable, "etcdserver: the connection is closed")

// Close implements net.Conn. It releases the memory of the unsent answers, because gRPC drops
// them. Handlers release their own.
func (c *Conn) Close() error {
	l := c.limit
	l.mu.Lock()
	delete(l.conns, c)
	c.endWaiting(errClosed)
	for r := range c.unsent {
		r.lower(0)
	}
	c.unsent = nil
	l.mu.Unlock()
	return c.Conn.Close()
}

// endWaiting lets the requests fail that wait now or later.
func (c *Conn) endWaiting(err error) {
	c.ended = err
	end := func(a *account) {
		if a.waiting.Len() > 0 {
			for a.waiting.Len() > 0 {
				a.oldest().end(err)
			}
			a.serve()
		}
	}
	for i := range c.lanes {
		end(&c.lanes[i])
	}
	for i := range c.accounts {
		end(&c.accounts[i][mainPool])
	}
}

// Read implements net.Conn. It reads nothing while many writes of the client wait. These end within
// the timeout of a request. After a refusal it waits for the socket, because gRPC queues refusals
// without a limit.
func (c *Conn) Read(b []byte) (int, error) {
	if c.wasRefused.Swap(false) {
		c.awaitWrite()
	}
	c.isHeldBack.Store(true)
	c.Admission.AwaitFewWaiting()
	c.isHeldBack.Store(false)
	return c.Conn.Read(b)
}

// Write implements net.Conn. It records the client's progress.
func (c *Conn) Write(b []byte) (written int, _ error) {
	for piece := range slices.Chunk(b, pieceBytes) {
		c.pieces.Add(1)
		n, err := c.Conn.Write(piece)
		c.pieces.Add(1)
		select {
		case c.wrote <- struct{}{}:
		default:
		}
		written += n
		if err != nil {
			return written, err
		}
		if n >= minProgress {
			c.hasFlowed.Store(true)
		}
	}
	return written, nil
}

// awaitWrite waits for the end of the current write to the socket, if there is one.
func (c *Conn) awaitWrite() {
	for n := c.pieces.Load(); n%2 == 1 && c.pieces.Load() == n; {
		<-c.wrote
	}
}

// hasAckedMore reports whether TCP shows progress. On a slow link, one write can take seconds.
func (c *Conn) hasAckedMore() bool {
	before := c.acked
	c.acked = sock.BytesAcked(c.Conn)
	return c.acked-before >= minProgress
}

// countIdleness records whether the client has read anything since the last check.
func (c *Conn) countIdleness() {
	hasOutput := len(c.unsent) > 0 || c.writing.Load() > 0
	if c.hasFlowed.Swap(false) || !hasOutput || c.hasAckedMore() {
		c.idleChecks, c.unreadChecks = 0, 0
	} else if !c.isHeldBack.Load() {
		c.idleChecks++
		c.unreadChecks++
	}
	if c.hasMoved.Swap(false) {
		c.idleChecks = 0
	}
}

func (c *Conn) isStalled() bool { return c.idleChecks >= stallChecks }

// clientAddr is the address of a client, with its connection. gRPC passes the address to handlers,
// and [ConnOf] gets the connection from it.
type clientAddr struct {
	net.Addr
	conn *Conn
}

// RemoteAddr implements net.Conn.
func (c *Conn) RemoteAddr() net.Addr { return clientAddr{c.Conn.RemoteAddr(), c} }

// ConnOf returns the connection with a remote address, or nil if no [Limit] has opened it.
func ConnOf(remote net.Addr) *Conn {
	a, _ := remote.(clientAddr)
	return a.conn
}

// BeginOutput reports that a handler passes output to the client, until [Conn.EndOutput].
// Only a connection with output can stall.
func (c *Conn) BeginOutput() { c.writing.Add(1) }

// EndOutput ends what [Conn.BeginOutput] has begun.
func (c *Conn) EndOutput() { c.writing.Add(-1) }
