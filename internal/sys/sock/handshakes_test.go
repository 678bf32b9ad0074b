package sock

import (
	"net"
	"testing"
)

type connFrom struct {
	net.Conn
	host   byte
	closed bool
}

func (c *connFrom) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, c.host)} }

func (c *connFrom) Close() error {
	c.closed = true
	return nil
}

func TestBusiestHostLosesItsHandshakes(t *testing.T) {
	var h Handshakes
	slow, finished := &connFrom{host: 1}, &connFrom{host: 2}
	h.Add(slow)
	h.Add(finished)
	h.Remove(finished)
	idle := make([]*connFrom, 2*MaxHandshakes())
	for i := range idle {
		idle[i] = &connFrom{host: 2}
		h.Add(idle[i])
	}
	if slow.closed || finished.closed {
		t.Errorf("closed: the slow one %t, the finished one %t; want neither", slow.closed, finished.closed)
	}
	for i, c := range idle {
		if want := i <= MaxHandshakes(); c.closed != want {
			t.Fatalf("connection %d: closed is %t, want %t", i, c.closed, want)
		}
	}
}
