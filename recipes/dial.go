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
		return &trackedConn{Conn: conn, client: c, first: true, lastZxid: c.lastZxid}, nil
	}
}

// trackedConn is a connection that decodes the frames from a server.
type trackedConn struct {
	net.Conn
	client   *Client
	lastZxid int64    // last zxid seen before this connection
	first    bool     // the next frame is the response to the connect request
	head     [20]byte // length and first bytes of the current frame
	got      int      // bytes of the current frame received so far, including the length
}

// Read implements [net.Conn].
func (c *trackedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.scan(b[:n])
	if err != nil && isAlert(err) {
		c.client.mu.Lock()
		defer c.client.mu.Unlock()
		c.client.connErr = fmt.Errorf("TLS with %s: %w", c.RemoteAddr(), err)
	}
	return n, err
}

// opSetWatches is the operation that sets watches again. Its request begins with the last zxid
// seen.
const opSetWatches = 101

// Write implements [net.Conn]. It corrects the zxid in requests that set watches again. It relies
// on go-zookeeper writing one request at a time: length, xid, operation, body.
func (c *trackedConn) Write(b []byte) (int, error) {
	if len(b) >= 20 && binary.BigEndian.Uint32(b[8:]) == opSetWatches {
		b = bytes.Clone(b)
		binary.BigEndian.PutUint64(b[12:], uint64(c.lastZxid))
	}
	return c.Conn.Write(b)
}

// scan processes the next bytes of the stream.
func (c *trackedConn) scan(b []byte) {
	for len(b) > 0 {
		want := 4
		if c.got >= 4 {
			want += int(binary.BigEndian.Uint32(c.head[:]))
		}
		n := min(want-c.got, len(b))
		if c.got < len(c.head) {
			copy(c.head[c.got:], b[:n])
		}
		c.got += n
		b = b[n:]
		if c.got >= 4 && c.got == 4+int(binary.BigEndian.Uint32(c.head[:])) {
			c.handleFrame()
			c.got = 0
		}
	}
}

// handleFrame processes a complete frame. Events do not count as responses, because a server sends
// them even if it has received nothing from this client.
func (c *trackedConn) handleFrame() {
	client := c.client
	client.mu.Lock()
	defer client.mu.Unlock()
	switch xid := int32(binary.BigEndian.Uint32(c.head[4:])); {
	case c.first: // connect response: protocol version, timeout, session id, password
		client.granted = grant{
			id:      int64(binary.BigEndian.Uint64(c.head[12:])),
			timeout: time.Duration(int32(binary.BigEndian.Uint32(c.head[8:]))) * time.Millisecond,
		}
		c.first = false
	case xid == -1: // event
		return
	case xid >= 0: // response: xid, zxid
		client.lastZxid = max(client.lastZxid, int64(binary.BigEndian.Uint64(c.head[8:])))
	}
	client.lastResponse = time.Now()
}
