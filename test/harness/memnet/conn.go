package memnet

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// window is the number of unread bytes at which a writer blocks.
const window = 256 << 10

// segment is data on its way. One without data ends the stream.
type segment struct {
	data    []byte
	arrival time.Time
}

// conn is one end of a connection.
type conn struct {
	port      int
	peer      *conn
	roundTrip time.Duration // that it reports

	mu               *sync.Mutex // shared by both ends
	readers, writers waiters
	in               []segment
	unread           int
	isShutDown       bool  // for writing
	err              error // of all reads and writes after Close or a reset
}

// waiters are the goroutines that block in one direction.
type waiters struct {
	sync.Cond
	deadline time.Time
}

func (w *waiters) isLate() bool { return !w.deadline.IsZero() && !time.Now().Before(w.deadline) }

// waitUntil waits for a change, the deadline, or the time at, unless that is zero.
func (w *waiters) waitUntil(at time.Time) {
	if at.IsZero() || (!w.deadline.IsZero() && w.deadline.Before(at)) {
		at = w.deadline
	}
	if !at.IsZero() {
		defer time.AfterFunc(time.Until(at), w.Broadcast).Stop()
	}
	w.Wait() // the clock cannot advance before this blocks
}

func (w *waiters) setDeadline(at time.Time) error {
	w.L.Lock()
	defer w.L.Unlock()
	w.deadline = at
	w.Broadcast()
	return nil
}

func newPair(from, to int, roundTrip time.Duration) (a, b *conn) {
	mu := new(sync.Mutex)
	a, b = &conn{port: from, mu: mu}, &conn{port: to, mu: mu}
	a.roundTrip, b.roundTrip = roundTrip, roundTrip
	a.peer, a.readers.L, a.writers.L = b, mu, mu
	b.peer, b.readers.L, b.writers.L = a, mu, mu
	return a, b
}

func (c *conn) Read(p []byte) (n int, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for n < len(p) {
		hasArrived := len(c.in) > 0 && !c.in[0].arrival.After(time.Now())
		switch {
		case c.err != nil:
			return 0, opError("read", c.port, c.err)
		case c.readers.isLate():
			return 0, opError("read", c.port, os.ErrDeadlineExceeded)
		case hasArrived && c.in[0].data != nil:
			n += c.take(p[n:])
		case n > 0:
			return n, nil
		case hasArrived:
			return 0, io.EOF
		case len(c.in) > 0:
			c.readers.waitUntil(c.in[0].arrival)
		default:
			c.readers.waitUntil(time.Time{})
		}
	}
	return n, nil
}

// take reads from the first segment.
func (c *conn) take(p []byte) int {
	n := copy(p, c.in[0].data)
	c.in[0].data = c.in[0].data[n:]
	if len(c.in[0].data) == 0 {
		c.in = c.in[1:]
	}
	c.unread -= n
	c.peer.writers.Broadcast()
	return n
}

func (c *conn) Write(p []byte) (n int, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for n < len(p) {
		switch size := min(window-c.peer.unread, len(p)-n); {
		case c.err != nil:
			return n, opError("write", c.port, c.err)
		case c.writers.isLate():
			return n, opError("write", c.port, os.ErrDeadlineExceeded)
		case c.isShutDown, c.peer.err != nil && c.peer.unread > 0:
			// As in TCP, the first write after an orderly close of the peer succeeds.
			return n, opError("write", c.port, syscall.EPIPE)
		case size > 0:
			c.send(bytes.Clone(p[n : n+size]))
			n += size
		default:
			c.writers.waitUntil(time.Time{})
		}
	}
	return n, nil
}

func (c *conn) send(data []byte) {
	c.peer.in = append(c.peer.in, segment{data, time.Now().Add(Latency)})
	c.peer.unread += len(data)
	c.peer.readers.Broadcast()
}

// shutDown ends the outgoing stream. Unless err is nil, reads and writes fail with it.
func (c *conn) shutDown(err error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		c.err, c.in = err, nil
	}
	c.isShutDown = true
	c.send(nil)
	c.readers.Broadcast()
	c.writers.Broadcast()
	c.peer.writers.Broadcast()
	return nil
}

func (c *conn) reset() {
	_, _ = c.shutDown(syscall.ECONNRESET), c.peer.shutDown(syscall.ECONNRESET)
}

// MinRoundTrip replaces the kernel's measurement in sock.MinRoundTrip.
func (c *conn) MinRoundTrip() time.Duration { return c.roundTrip }

func (c *conn) Close() error                        { return c.shutDown(net.ErrClosed) }
func (c *conn) CloseWrite() error                   { return c.shutDown(nil) }
func (c *conn) LocalAddr() net.Addr                 { return loopback(c.port) }
func (c *conn) RemoteAddr() net.Addr                { return loopback(c.peer.port) }
func (c *conn) SetReadDeadline(at time.Time) error  { return c.readers.setDeadline(at) }
func (c *conn) SetWriteDeadline(at time.Time) error { return c.writers.setDeadline(at) }

func (c *conn) SetDeadline(at time.Time) error {
	return errors.Join(c.SetReadDeadline(at), c.SetWriteDeadline(at))
}
