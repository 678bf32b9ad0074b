package clients

import (
	"maps"
	"net"
	"runtime"
	"slices"
	"time"

	"zebu/internal/monitor/metrics"
	"zebu/proto"
	"zebu/replica"
	"zebu/server/internal/state"
)

// The tests in package clients_test run a whole server, which imports this package. This file lets
// them look inside.

const (
	BusyReadBuffer = busyReadBuffer
	EventHighWater = eventHighWater
	ManyOutputs    = manyOutputs
	MaxIdentities  = maxIdentities
	MaxInlineConns = maxInlineConns
	MaxQueuedReads = maxQueuedReads
	ReadHighWater  = readHighWater
)

type Conn = conn

func ConnOf(rc *replica.Conn) *Conn { return connOf(rc) }

func (c *conn) Set() *Set            { return c.set }
func (c *conn) Remote() string       { return c.remote.String() }
func (c *conn) Socket() *net.TCPConn { return c.raw.(*net.TCPConn) }
func (c *conn) Gone() bool           { return c.gone.Load() }
func (c *conn) Abort()               { c.abort() }
func (c *conn) ReadBufferSize() int  { return cap(c.in) }
func (c *conn) IsBusy() bool         { return c.set.turns.IsBusy(&c.turns) }

// EndAsStalled ends the reader as if it had found the server stalled.
func (c *conn) EndAsStalled() bool {
	c.noteError(errNoProgress)
	return c.Socket().CloseRead() == nil
}

// OutboxState is a copy of the state of an outbox.
type OutboxState struct {
	Buffered, Pending    int
	Sending, FlushQueued bool
}

func (c *conn) Outbox() OutboxState {
	c.mu.Lock()
	defer c.mu.Unlock()
	return OutboxState{len(c.out), c.pendingBytes, c.sending, c.flushQueued}
}

func (c *conn) UnsentBytes() int {
	o := c.Outbox()
	return max(o.Pending, o.Buffered)
}

// AddAndFlush adds the result of next, which runs under the lock of the outbox. It waits while the
// outbox is full, and then flushes as the loop does.
func (c *conn) AddAndFlush(next func() []byte) {
	c.mu.Lock()
	frame := next()
	c.out, c.pendingBytes = append(c.out, frame...), c.pendingBytes+len(frame)
	for c.sending && c.pendingBytes > readHighWater && !c.dead {
		c.drained.Wait()
	}
	c.mu.Unlock()
	c.flushOrDefer()
}

// All reports whether f is true for every connection.
func (s *Set) All(f func(*Conn) bool) bool {
	s.mu.Lock()
	conns := slices.Collect(maps.Keys(s.conns))
	s.mu.Unlock()
	return !slices.ContainsFunc(conns, func(c *conn) bool { return !f(c) })
}

func (s *Set) Metrics() *metrics.Server        { return s.env.Metrics }
func (s *Set) State() *state.State             { return s.state }
func (s *Set) SetCloseTimeout(d time.Duration) { s.sender.closeTimeout = d }
func (s *Set) AddInFlight(n int64)             { s.capacity.inflight.Add(n) }
func (s *Set) Waiters() int64                  { return s.capacity.waiters.Load() }
func (s *Set) LargeBytes() int64               { return s.capacity.largeBytes.Load() }
func (s *Set) Handshakes() chan struct{}       { return s.security.tls.handshakes }

// MoveAndWait changes the port for plain text and waits until that is done.
func (s *Set) MoveAndWait(addr proto.HostPort) {
	s.plain.moveMu.Lock() // moveTo must not wait for this lock
	s.plain.moveTo(addr)
	s.Addrs()
	s.plain.moveMu.Unlock()
	for s.plain.wanted.Load() != nil {
		runtime.Gosched()
	}
}
