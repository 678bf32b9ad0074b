package recipes

import (
	"bytes"
	"encoding/binary"
	"time"
)

// A server that is cut off from its leader still responds for a while, so a response guarantees the
// session for only two thirds of its timeout T (docs/protocol/sessions.md#leases). After the last
// request that got a response, a client therefore has this schedule:
//
//	T/12  next ping
//	T/3   it tries another server
//	T/2   the session's period ends, and with it all leases
//	2T/3  the session may expire
//
// go-zookeeper would ping only after T/3, and has no option for that. So a connection tells it a
// quarter of the granted timeout, and corrects everything else that it derives from the timeout.

// period returns how long the client relies on the session after it has sent an answered request.
func (g grant) period() time.Duration { return g.timeout / 2 }

// margin returns the time from the end of the period to the earliest expiry.
func (g grant) margin() time.Duration { return g.timeout*2/3 - g.period() }

// readPaced reads from the server, and replaces the timeout in the connect response.
func (c *trackedConn) readPaced(b []byte) (int, error) {
	switch {
	case !c.hasSession && c.got == 0:
		head, err := c.in.Peek(12) // length, protocol version, timeout
		if err != nil {
			return 0, err
		}
		millis := int32At(head, 8)
		c.timeout = time.Duration(millis) * time.Millisecond
		binary.BigEndian.PutUint32(head[8:], uint32(max(millis/4, 1)))
	case c.hasSession && c.got > 0 && c.in.Buffered() == 0:
		// A large response may take long, as long as it makes progress. The read reports any error.
		_ = c.Conn.SetReadDeadline(time.Now().Add(c.timeout / 3))
	}
	return c.in.Read(b)
}

// withTimeout returns a copy of a connect request with another session timeout.
func withTimeout(request []byte, timeout time.Duration) []byte {
	request = bytes.Clone(request)
	binary.BigEndian.PutUint32(request[16:], uint32(timeout.Milliseconds()))
	return request
}

// SetReadDeadline implements [net.Conn]. go-zookeeper would wait for the connect response for
// several session timeouts.
func (c *trackedConn) SetReadDeadline(t time.Time) error {
	if !c.hasSession {
		t = c.connectBy
	} else if !t.IsZero() {
		t = time.Now().Add(c.timeout / 3)
	}
	return c.Conn.SetReadDeadline(t)
}

// SetWriteDeadline implements [net.Conn]. It restores go-zookeeper's usual limit.
func (c *trackedConn) SetWriteDeadline(t time.Time) error {
	if c.timeout > 0 && !t.IsZero() {
		t = time.Now().Add(c.timeout * 2 / 3)
	}
	return c.Conn.SetWriteDeadline(t)
}
