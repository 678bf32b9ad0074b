package certs

import (
	"errors"
	"net"
	"os"
	"time"
)

// recordHeaderSize is the number of bytes that tell TLS from plain text: the header of a TLS
// record.
const recordHeaderSize = 5

// IsTLS reports whether a connection that begins with these bytes is TLS. If enough is false, more
// bytes are needed to decide. Five bytes are always enough.
func IsTLS(first []byte) (yes, enough bool) {
	switch {
	case len(first) > 0 && (first[0] < 0x14 || first[0] > 0x18): // the type of the record
		return false, true
	case len(first) > 1 && first[1] != 3: // the major version
		return false, true
	case len(first) < recordHeaderSize:
		return false, false
	}
	return first[3] != 0 || first[4] != 0, true // the length
}

// Detect reads the first bytes of a connection and reports whether they are TLS. It returns a
// connection that begins with the same bytes. A peer that sends too few bytes within the timeout
// speaks plain text, as in ZooKeeper. Detect removes the read deadline of the connection.
func Detect(c net.Conn, timeout time.Duration) (again net.Conn, isTLS bool, err error) {
	if err := c.SetReadDeadline(time.Now().Add(timeout)); err != nil {
		return nil, false, err
	}
	first := make([]byte, 0, recordHeaderSize)
	for enough := false; !enough; {
		n, err := c.Read(first[len(first):recordHeaderSize])
		first = first[:len(first)+n]
		isTLS, enough = IsTLS(first)
		if enough {
			break
		}
		if errors.Is(err, os.ErrDeadlineExceeded) {
			break
		}
		if err != nil {
			return nil, false, err
		}
	}
	if err := c.SetReadDeadline(time.Time{}); err != nil {
		return nil, false, err
	}
	return &bufferedConn{Conn: c, first: first}, isTLS, nil
}

// bufferedConn is a connection of which some bytes have been read. Its first reads return them.
type bufferedConn struct {
	net.Conn
	first []byte
}

// Read implements net.Conn.
func (c *bufferedConn) Read(p []byte) (int, error) {
	if len(c.first) == 0 {
		return c.Conn.Read(p)
	}
	n := copy(p, c.first)
	c.first = c.first[n:]
	return n, nil
}

// NetConn returns the underlying connection.
func (c *bufferedConn) NetConn() net.Conn { return c.Conn }
