package recipes

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-zookeeper/zk"
)

// The xids, operations and error codes that a connection looks for.
const (
	xidEvent = -1
	xidPing  = -2

	opSetAuth    = 100
	opSetWatches = 101 // its request begins with the last zxid seen

	codeSessionExpired = -112
	codeAuthFailed     = -115
	codeSessionMoved   = -118
)

// dialer opens a client's connections. go-zookeeper uses one connection at a time, so the fields
// need no lock.
type dialer struct {
	client *Client
	o      Options

	timeouts     int       // connect requests that have timed out since the last connect response
	refusedSince time.Time // since when servers close connections without a connect response
	unused       int       // connections in a row that have got only the connect response
	outage       outage
}

// dial is a [zk.Dialer].
func (d *dialer) dial(network, address string, timeout time.Duration) (net.Conn, error) {
	c := d.client
	select { // go-zookeeper does not pause after a server has accepted the session
	case <-time.After(min(time.Duration(d.unused)*10*time.Millisecond, time.Second)):
	case <-c.done:
	}
	c.mu.Lock()
	reason, closed := c.connErr, c.closed
	c.mu.Unlock()
	if !closed {
		d.outage.onAttempt(c.logger, address, reason)
	}
	conn, err := d.o.Dial(network, address, timeout)
	servers := max(d.o.HostProvider.Len(), 3) // one address may lead to a whole ensemble
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		c.connErr = err
		if !strings.Contains(err.Error(), address) {
			c.connErr = fmt.Errorf("%s: %w", address, err)
		}
		return nil, err
	}
	c.connErr = fmt.Errorf("%s accepts connections but no session: it may have no quorum, or "+
		"require TLS", address)
	// Each server gets its share of the session timeout. The share grows, in case all are slow.
	share := c.granted.timeout * time.Duration(min(d.timeouts+1, servers)) / time.Duration(servers)
	mayHaveExpired := !d.refusedSince.IsZero() && time.Since(d.refusedSince) > c.granted.timeout*3/2
	return &trackedConn{
		Conn:       conn,
		dialer:     d,
		in:         bufio.NewReaderSize(conn, 32<<10),
		lastZxid:   c.lastZxid,
		connectBy:  time.Now().Add(max(share, timeout)),
		unanswered: sendTimes{byXid: map[int32][]time.Time{}},
		hasWatches: c.lastZxid == 0,
		isProbe:    mayHaveExpired && c.lastZxid != 0,
	}, nil
}

// trackedConn is a connection that decodes the frames from a server. That gives two facts that
// go-zookeeper does not offer: the session timeout that the server has granted, and when the
// answered requests were sent. It also corrects errors of go-zookeeper 1.0.4.
type trackedConn struct {
	net.Conn
	*dialer
	in        *bufio.Reader
	lastZxid  int64     // of the client, before this connection
	connectBy time.Time // deadline for the connect response
	// isProbe is set if the connection only asks whether the session has expired. A server that has
	// lost its data refuses a client that has seen a later zxid, so a probe states none.
	isProbe bool

	timeout time.Duration // of the session, from the connect response

	connectSent time.Time    // when the connect request was sent
	unanswered  sendTimes    // of the later requests
	watchesXid  atomic.Int32 // of the last request that sets watches again
	authXid     atomic.Int32 // of the request with the credentials from the options

	// hasWatches is set once all earlier watches have been set again. Until then, the client keeps
	// its last zxid, because the next connection would skip the changes before a later one.
	hasWatches      bool
	watchesAnswered time.Time // when the last request that sets them got its response
	seenZxid        int64     // greatest zxid in a response

	hasSession bool     // the connect response has arrived
	head       [20]byte // length and first bytes of the current frame
	got        int      // bytes of the current frame received so far, including the length
}

// sendTimes has the times at which requests were sent, by xid. All pings have the same xid.
type sendTimes struct {
	mu    sync.Mutex
	byXid map[int32][]time.Time
}

func (s *sendTimes) add(xid int32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.byXid[xid] = append(s.byXid[xid], time.Now())
}

func (s *sendTimes) has(xid int32) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.byXid[xid]) > 0
}

// take removes the oldest time of an xid. It returns zero if there is none.
func (s *sendTimes) take(xid int32) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	times := s.byXid[xid]
	delete(s.byXid, xid)
	if len(times) == 0 {
		return time.Time{}
	}
	if len(times) > 1 {
		s.byXid[xid] = times[1:]
	}
	return times[0]
}

// Read implements [net.Conn].
func (c *trackedConn) Read(b []byte) (int, error) {
	n, err := c.readPaced(b)
	if err := c.scan(b[:n]); err != nil {
		return 0, err
	}
	if err == nil {
		return n, nil
	}
	switch {
	case isAlert(err):
		c.client.mu.Lock()
		c.client.connErr = fmt.Errorf("TLS with %s: %w", c.RemoteAddr(), err)
		c.client.mu.Unlock()
	case c.hasSession:
		_ = c.Close() // go-zookeeper would wait for a blocked write before it reconnects
	case errors.Is(err, os.ErrDeadlineExceeded):
		c.timeouts++
	case c.refusedSince.IsZero():
		c.refusedSince = time.Now()
	}
	return n, err
}

// Write implements [net.Conn]. It relies on go-zookeeper writing one request at a time: length,
// xid, operation, body.
func (c *trackedConn) Write(b []byte) (int, error) {
	op := int32At(b, 8)
	if !c.connectSent.IsZero() && op != opSetAuth { // ZooKeeper renews no session for credentials
		c.unanswered.add(int32At(b, 4))
	}
	switch {
	case c.connectSent.IsZero(): // connect request: length, protocol version, last zxid seen
		c.connectSent = time.Now()
		b = withTimeout(b, c.o.SessionTimeout)
		if c.isProbe {
			b = withZxid(b, 8, 0)
		}
	case op == opSetWatches:
		// go-zookeeper's zxid may come from a response over this connection. The server would
		// report no changes of children before it.
		b = withZxid(b, 12, c.lastZxid)
		c.watchesXid.Store(int32At(b, 4))
	case op == opSetAuth && c.hasOwnCredentials(b):
		c.authXid.Store(int32At(b, 4))
	}
	c.client.sizes.onSent(len(b) - 4)
	if _, err := c.Conn.Write(b); err != nil {
		// The next read reports the failure. After a failed write, go-zookeeper would fail the
		// request twice, and block forever if it had the credentials.
		_ = c.Close()
	}
	return len(b), nil
}

// hasOwnCredentials reports whether a request to authenticate has the credentials from the options.
func (c *trackedConn) hasOwnCredentials(request []byte) bool {
	const schemeAt = 20 // after the header, a type and the scheme's length
	scheme := request[schemeAt:][:int32At(request, schemeAt-4)]
	auth := request[schemeAt+len(scheme)+4:]
	return c.o.Scheme != "" && string(scheme) == c.o.Scheme && bytes.Equal(auth, c.o.Auth)
}

func int32At(b []byte, offset int) int32 { return int32(binary.BigEndian.Uint32(b[offset:])) }

// withZxid returns a copy of a request with another zxid.
func withZxid(request []byte, offset int, zxid int64) []byte {
	request = bytes.Clone(request)
	binary.BigEndian.PutUint64(request[offset:], uint64(zxid))
	return request
}

// scan processes the next bytes of the stream.
func (c *trackedConn) scan(b []byte) error {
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
		if c.got < 4 || c.got < 4+int(binary.BigEndian.Uint32(c.head[:])) {
			continue
		}
		c.got = 0
		if c.hasSession {
			c.handleFrame()
		} else if err := c.handleConnectResponse(); err != nil {
			return err
		}
	}
	return nil
}

var errProbed = errors.New("the session still exists: reconnecting with the last zxid")

// handleConnectResponse processes the first frame: protocol version, timeout, session id, password.
func (c *trackedConn) handleConnectResponse() error {
	c.timeouts, c.refusedSince = 0, time.Time{}
	c.outage.onResponse(c.client.logger)
	id := int64(binary.BigEndian.Uint64(c.head[12:]))
	switch {
	case id == 0: // expired
		_ = c.Close() // go-zookeeper leaves it open
		return nil
	case c.isProbe: // this server may have older data than the client has seen
		return errProbed
	}
	c.hasSession = true
	c.unused++
	c.client.mu.Lock()
	defer c.client.mu.Unlock()
	c.client.granted = grant{id, c.timeout}
	c.client.renewSession(c.connectSent)
	return nil
}

// handleFrame processes a later frame: xid, zxid, error code. Events do not count as responses,
// because a server sends them even if it has received nothing from this client.
func (c *trackedConn) handleFrame() {
	client, xid, code := c.client, int32At(c.head[:], 4), int32At(c.head[:], 16)
	if xid == xidEvent || code == codeSessionExpired || code == codeSessionMoved {
		return
	}
	if code == codeAuthFailed && xid == c.authXid.Load() {
		client.stop(fmt.Errorf("%w: %s has rejected its credentials for the scheme %q: %w",
			ErrClosed, c.RemoteAddr(), c.o.Scheme, zk.ErrAuthFailed))
		go client.Close() // it waits for this goroutine
		return
	}
	c.unused = 0
	// go-zookeeper sets watches again in a series of requests, whose end is not marked. It has ended
	// if none was in flight during a ping's whole round trip.
	sent, watchesXid := c.unanswered.take(xid), c.watchesXid.Load()
	if xid == watchesXid {
		c.watchesAnswered = time.Now()
	} else if xid == xidPing && sent.After(c.watchesAnswered) && !c.unanswered.has(watchesXid) {
		c.hasWatches = true
	}
	if xid >= 0 {
		c.seenZxid = max(c.seenZxid, int64(binary.BigEndian.Uint64(c.head[8:])))
	}
	client.mu.Lock()
	defer client.mu.Unlock()
	if c.hasWatches {
		client.lastZxid = max(client.lastZxid, c.seenZxid)
	}
	client.renewSession(sent)
}
