package recipes

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"time"

	"github.com/go-zookeeper/zk"
)

// dialer returns a dialer whose connections also decode what the servers send. That gives two facts
// that go-zookeeper does not offer: the session timeout that the server has granted, and the time
// of its last response.
//
// The connections also correct an error of go-zookeeper 1.0.4. After a reconnect, it sets its
// watches again with the last zxid that it knows. That zxid may come from a response over the new
// connection, and the server then reports no changes of children before it.
func (c *Client) dialer(dial zk.Dialer) zk.Dialer {
	return func(network, address string, timeout time.Duration) (net.Conn, error) {
		conn, err := dial(network, address, timeout)
		c.mu.Lock()
		defer c.mu.Unlock()
		if err != nil {
			c.connErr = err
			return nil, err
		}
		c.connErr = fmt.Errorf("%s accepts connections but no session: it may have no quorum, or "+
			"require TLS", address)
		return &trackedConn{Conn: conn, c: c, first: true, lastZxid: c.lastZxid}, nil
	}
}

// trackedConn is a connection that decodes the frames from a server.
type trackedConn struct {
	net.Conn
	c        *Client
	lastZxid int64    // last zxid seen before this connection
	first    bool     // the next frame is the response to the connect request
	head     [20]byte // length and first bytes of the current frame
	got      int      // bytes of the current frame received so far, including the length
}

// Read implements [net.Conn].
func (l *trackedConn) Read(b []byte) (int, error) {
	n, err := l.Conn.Read(b)
	l.scan(b[:n])
	if err != nil && isAlert(err) {
		l.c.mu.Lock()
		defer l.c.mu.Unlock()
		l.c.connErr = fmt.Errorf("TLS with %s: %w", l.RemoteAddr(), err)
	}
	return n, err
}

// opSetWatches is the operation that sets watches again. Its request begins with the last zxid
// seen.
const opSetWatches = 101

// Write implements [net.Conn]. It corrects the zxid in requests that set watches again. It relies
// on go-zookeeper writing one request at a time: length, xid, operation, body.
func (l *trackedConn) Write(b []byte) (int, error) {
	if len(b) >= 20 && binary.BigEndian.Uint32(b[8:]) == opSetWatches {
		b = bytes.Clone(b)
		binary.BigEndian.PutUint64(b[12:], uint64(l.lastZxid))
	}
	return l.Conn.Write(b)
}

// scan processes the next bytes of the stream.
func (l *trackedConn) scan(b []byte) {
	for len(b) > 0 {
		want := 4
		if l.got >= 4 {
			want += int(binary.BigEndian.Uint32(l.head[:]))
		}
		n := min(want-l.got, len(b))
		if l.got < len(l.head) {
			copy(l.head[l.got:], b[:n])
		}
		l.got += n
		b = b[n:]
		if l.got >= 4 && l.got == 4+int(binary.BigEndian.Uint32(l.head[:])) {
			l.handleFrame()
			l.got = 0
		}
	}
}

// handleFrame processes a complete frame. Events do not count as responses, because a server sends
// them even if it has received nothing from this client.
func (l *trackedConn) handleFrame() {
	c := l.c
	c.mu.Lock()
	defer c.mu.Unlock()
	switch xid := int32(binary.BigEndian.Uint32(l.head[4:])); {
	case l.first: // connect response: protocol version, timeout, session id, password
		c.granted = grant{
			id:      int64(binary.BigEndian.Uint64(l.head[12:])),
			timeout: time.Duration(int32(binary.BigEndian.Uint32(l.head[8:]))) * time.Millisecond,
		}
		l.first = false
	case xid == -1: // event
		return
	case xid >= 0: // response: xid, zxid
		c.lastZxid = max(c.lastZxid, int64(binary.BigEndian.Uint64(l.head[8:])))
	}
	c.lastResponse = time.Now()
}
