package client

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"zebu/internal/sys/sleep"
	"zebu/proto"
)

// Reasons why a connection ended, besides network errors.
var (
	errRefused = errors.New("the server closed the connection without opening a session: it " +
		"may be starting, electing a leader, limiting clients, or lagging behind, or the port " +
		"may require TLS")
	errExpired      = errors.New("session expired")
	errOutOfOrder   = errors.New("the server sent replies in the wrong order")
	errServerClosed = errors.New("the server closed the connection")
	errNoResponse   = errors.New("the server does not respond")
)

// Pauses between rounds over all servers, and the limit for connecting to one.
const (
	firstPause = 100 * time.Millisecond
	maxPause   = time.Second
	maxConnect = 10 * time.Second // limits dialling, and then the handshake
)

// run keeps the session connected until ctx ends, the session expires, or the connection ends
// during Close.
func (s *session) run(ctx context.Context) {
	defer close(s.done)
	defer close(s.events)
	var xid int32
	pause := firstPause
	since, wasOpen := time.Now(), false
	for next := 0; ctx.Err() == nil; next++ {
		addr := s.servers[next%len(s.servers)]
		err := s.connect(ctx, addr, &xid)
		if ctx.Err() != nil {
			break
		}
		if errors.Is(err, errExpired) {
			s.setState(ctx, Expired)
			return
		}
		if s.State() != Connecting { // the connection was open
			s.setState(ctx, Connecting)
			pause, since, wasOpen = firstPause, time.Now(), true
			next-- // try the same server first
			s.setConnError(addr, err)
			if s.isClosing() || !sleep.For(ctx, firstPause) {
				break
			}
			continue
		}
		s.setConnError(addr, err)
		if !wasOpen && errors.As(err, new(*LoginError)) {
			s.setState(ctx, AuthFailed)
			return
		}
		if (next+1)%len(s.servers) != 0 {
			continue
		}
		if next+1 == len(s.servers) && !wasOpen {
			close(s.failed)
		}
		if !wasOpen || time.Since(since) > s.o.ReconnectTimeout {
			s.failPending()
		}
		if !sleep.For(ctx, pause) {
			break
		}
		pause = min(2*pause, maxPause)
	}
	s.setState(ctx, Closed)
}

func (s *session) isClosing() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closing
}

// setServer records the address of the connected server.
func (s *session) setServer(addr string) {
	s.mu.Lock()
	s.addr, s.connErr = addr, nil
	s.mu.Unlock()
}

// setConnError records why there is no connection.
func (s *session) setConnError(addr string, err error) {
	var op *net.OpError
	if errors.As(err, &op) {
		err = op.Err // without the address, which is added below
	}
	if errors.Is(err, io.EOF) {
		err = errServerClosed
	}
	s.mu.Lock()
	s.addr, s.connErr = "", fmt.Errorf("%s: %w", addr, err)
	s.mu.Unlock()
}

// failPending fails all calls that wait for a connection.
func (s *session) failPending() {
	s.mu.Lock()
	err := &ConnectionError{Err: s.connErr}
	s.mu.Unlock()
	for {
		select {
		case r := <-s.requests:
			r.done <- reply{err: err}
		default:
			return
		}
	}
}

// connect opens a connection to one server and serves the session there. It returns the reason why
// the connection ended.
func (s *session) connect(ctx context.Context, addr string, xid *int32) error {
	s.mu.Lock()
	limit := min(max(s.timeout/time.Duration(len(s.servers)), time.Second), maxConnect)
	s.mu.Unlock()
	dialing, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	nc, err := s.o.Dial(dialing, "tcp", addr)
	if err != nil {
		return err
	}
	defer nc.Close()
	unhook := context.AfterFunc(ctx, func() { nc.Close() })
	defer unhook()
	c := &conn{
		s:       s,
		nc:      nc,
		in:      bufio.NewReaderSize(nc, 64<<10),
		xid:     xid,
		closing: make(chan struct{}),
	}
	endOpening, err := s.beginOpening()
	if err != nil {
		return err
	}
	defer endOpening()
	readOnly, err := c.handshake(limit)
	if err != nil {
		return err
	}
	if err := c.logIn(ctx, addr, limit); err != nil {
		return err
	}
	restore := c.restoreRequests()
	s.setServer(addr)
	writer := make(chan error, 1)
	go func() { writer <- c.write(restore) }()
	if readOnly {
		s.setState(ctx, ConnectedReadOnly)
	} else {
		s.setState(ctx, Connected)
	}
	endOpening()
	err = c.read(ctx)
	close(c.closing)
	nc.Close() // makes the writer end
	if werr := <-writer; err == nil {
		err = werr
	}
	c.fail(err)
	return err
}

// beginOpening makes Close wait until end is called. It fails after Close.
func (s *session) beginOpening() (end func(), _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closing {
		return nil, ErrClosed
	}
	opening := make(chan struct{})
	s.opening = opening
	return sync.OnceFunc(func() { close(opening) }), nil
}

// conn is one connection. Its reader runs in the session's goroutine, and its writer in its own.
type conn struct {
	s       *session
	nc      net.Conn
	in      *bufio.Reader
	xid     *int32 // last xid; after the login, only the writer uses it
	closing chan struct{}

	mu      sync.Mutex
	pending []pendingRequest // oldest first
	auths   []pendingRequest
}

type pendingRequest struct {
	xid int32
	r   *request
}

// handshake opens or resumes the session (docs/protocol/sessions.md#connecting).
func (c *conn) handshake(limit time.Duration) (readOnly bool, err error) {
	s := c.s
	s.mu.Lock()
	req := proto.ConnectRequest{
		LastZxidSeen: s.lastZxid,
		Timeout:      int32(s.o.Timeout.Milliseconds()),
		SessionID:    s.id,
		Passwd:       s.passwd,
		ReadOnly:     s.o.ReadOnly,
		HasReadOnly:  true,
	}
	s.mu.Unlock()
	if err := c.nc.SetDeadline(time.Now().Add(limit)); err != nil {
		return false, err
	}
	if _, err := c.nc.Write(frame(req.Append(make([]byte, 4, 64)))); err != nil {
		return false, err
	}
	body, err := c.readFrame()
	if err != nil {
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			err = errRefused
		}
		return false, err
	}
	d := proto.NewDecoder(body)
	var resp proto.ConnectResponse
	resp.Decode(&d)
	if d.Err() != nil {
		return false, fmt.Errorf("not a ZooKeeper server: %w", d.Err())
	}
	if resp.Timeout <= 0 {
		return false, errExpired
	}
	s.mu.Lock()
	s.id, s.passwd = resp.SessionID, resp.Passwd
	s.timeout = time.Duration(resp.Timeout) * time.Millisecond
	s.mu.Unlock()
	return resp.ReadOnly, c.nc.SetDeadline(time.Time{})
}

// readFrame reads one frame.
func (c *conn) readFrame() ([]byte, error) {
	var head [4]byte
	if _, err := io.ReadFull(c.in, head[:]); err != nil {
		return nil, err
	}
	n := int32(binary.BigEndian.Uint32(head[:]))
	if n < 0 || int(n) > c.s.o.MaxFrame {
		return nil, fmt.Errorf("a reply of %d bytes is larger than the limit of %d: is this a "+
			"ZooKeeper client port?", n, c.s.o.MaxFrame)
	}
	body := make([]byte, n)
	_, err := io.ReadFull(c.in, body)
	return body, err
}

// frame sets the length of a frame. Its first four bytes are reserved for it.
func frame(b []byte) []byte {
	proto.PutInt32(b, int32(len(b)-4))
	return b
}

// packet encodes one request.
func packet(xid int32, op proto.OpCode, body []byte) []byte {
	h := proto.RequestHeader{Xid: xid, Op: op}
	return frame(append(h.Append(make([]byte, 4, 12+len(body))), body...))
}

// restoreRequests returns the first requests of a new connection. They set the identities and
// watches of the session again.
func (c *conn) restoreRequests() []byte {
	s := c.s
	s.mu.Lock()
	defer s.mu.Unlock()
	var b []byte
	for i := range s.auths {
		p := s.auths[i]
		b = append(b, packet(proto.XidAuth, proto.OpAuth, p.Append(nil))...)
		c.auths = append(c.auths, pendingRequest{r: &request{
			op:   proto.OpAuth,
			done: make(chan reply, 1),
			onReply: func(s *session, e proto.ErrCode) {
				if e != proto.OK { // this server refuses the identity: continue without it
					s.auths = slices.DeleteFunc(s.auths, func(a proto.AuthPacket) bool {
						return a.Scheme == p.Scheme && bytes.Equal(a.Auth, p.Auth)
					})
				}
			},
		}})
	}
	return append(b, s.watches.setWatchesRequests(s.lastZxid)...)
}

// write sends requests as they arrive, as many at a time as are waiting. It sends a ping when there
// are none for a third of the timeout (docs/protocol/sessions.md#expiry).
func (c *conn) write(restore []byte) error {
	out := bufio.NewWriterSize(c.nc, 64<<10)
	_, err := out.Write(restore)
	interval := c.pingInterval()
	idle := time.NewTimer(interval)
	defer idle.Stop()
	for err == nil {
		if err = out.Flush(); err != nil {
			break
		}
		select {
		case r := <-c.s.requests:
			err = c.writeRequest(out, r)
			for more := true; more && err == nil; {
				select {
				case r := <-c.s.requests:
					err = c.writeRequest(out, r)
				default:
					more = false
				}
			}
			idle.Reset(interval)
		case <-idle.C:
			_, err = out.Write(packet(proto.XidPing, proto.OpPing, nil))
			idle.Reset(interval)
		case <-c.closing:
			return nil
		}
	}
	c.nc.Close() // makes the reader end
	return err
}

// pingInterval returns a third of the session timeout, the interval of pings.
func (c *conn) pingInterval() time.Duration {
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	return c.s.timeout / 3
}

func (c *conn) nextXid() int32 {
	*c.xid = max(*c.xid+1, 1) // it can overflow
	return *c.xid
}

// writeRequest writes r and adds it to the requests that wait for a reply.
func (c *conn) writeRequest(out *bufio.Writer, r *request) error {
	w := pendingRequest{c.nextXid(), r}
	c.mu.Lock()
	if r.op == proto.OpAuth {
		w.xid = proto.XidAuth
		c.auths = append(c.auths, w)
	} else {
		c.pending = append(c.pending, w)
	}
	c.mu.Unlock()
	if err := c.nc.SetWriteDeadline(time.Now().Add(2 * c.pingInterval())); err != nil {
		return err
	}
	_, err := out.Write(packet(w.xid, r.op, r.body))
	return err
}

// read processes frames until the connection ends. It fails if the server sends nothing for two
// thirds of the session timeout, because a working server would have answered a ping.
func (c *conn) read(ctx context.Context) error {
	for {
		if err := c.nc.SetReadDeadline(time.Now().Add(2 * c.pingInterval())); err != nil {
			return err
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		body, err := c.readFrame()
		if err != nil {
			var ne net.Error
			if errors.As(err, &ne) && ne.Timeout() {
				return errNoResponse
			}
			return err
		}
		d := proto.NewDecoder(body)
		var h proto.ReplyHeader
		h.Decode(&d)
		if d.Err() != nil {
			return d.Err()
		}
		if err := c.dispatch(ctx, h, &d); err != nil {
			return err
		}
	}
}

// dispatch handles an event, or passes a reply to its request.
func (c *conn) dispatch(ctx context.Context, h proto.ReplyHeader, d *proto.Decoder) error {
	switch h.Xid {
	case proto.XidPing, proto.XidSetWatches:
		return nil
	case proto.XidWatcherEvent:
		var e proto.WatcherEvent
		e.Decode(d)
		if d.Err() != nil {
			return d.Err()
		}
		c.s.handleEvent(ctx, e, h.Zxid)
		return nil
	}
	c.mu.Lock()
	queue := &c.pending
	if h.Xid == proto.XidAuth {
		queue = &c.auths
	}
	if len(*queue) == 0 || (h.Xid != proto.XidAuth && (*queue)[0].xid != h.Xid) {
		c.mu.Unlock()
		return errOutOfOrder
	}
	r := (*queue)[0].r
	*queue = (*queue)[1:]
	c.mu.Unlock()
	c.s.mu.Lock()
	c.s.lastZxid = max(c.s.lastZxid, h.Zxid)
	var removed []Event
	if r.onReply != nil {
		r.onReply(c.s, h.Err)
		removed, c.s.removed = c.s.removed, nil
	}
	c.s.mu.Unlock()
	for _, e := range removed {
		c.s.queueEvent(ctx, e)
	}
	r.done <- reply{body: d.Rest(), zxid: h.Zxid, err: h.Err.Err()}
	return nil
}

// fail fails all requests that were sent but not answered. [session.send] repeats those that may be
// sent again.
func (c *conn) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, w := range append(c.pending, c.auths...) {
		w.r.done <- reply{err: &ConnectionError{Lost: true, Err: err}}
	}
	c.pending, c.auths = nil, nil
}

// handleEvent queues a watch event and forgets the one-shot watches that it has triggered.
func (s *session) handleEvent(ctx context.Context, e proto.WatcherEvent, z proto.Zxid) {
	s.mu.Lock()
	s.watches.removeTriggered(e)
	state := s.state
	s.lastZxid = max(s.lastZxid, z)
	root := s.root
	s.mu.Unlock()
	s.queueEvent(ctx, Event{Type: e.Type, State: state, Path: stripChroot(root, e.Path), Zxid: z})
}
