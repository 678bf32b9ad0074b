package client

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"zebu/proto"
)

// Options configure a session.
type Options struct {
	Servers string // host:port,host:port/chroot
	// Timeout is the session timeout to request. The server may grant another one. The default is
	// 30 s.
	Timeout time.Duration
	// ReconnectTimeout is how long calls wait after an established session has lost its connection.
	// Then they fail with a [ConnectionError]. Before the first connection, calls fail as soon as
	// every server has been tried.
	ReconnectTimeout time.Duration
	ReadOnly         bool // accept a server without a quorum
	// MaxFrame is the largest frame to accept from a server, in bytes. The default of 64 MiB is
	// enough for a large listing, but stops a faulty server from filling the client's memory.
	MaxFrame int
	// Dial opens connections. The default is plain TCP. [TLS.Dialer] returns one for TLS.
	Dial DialFunc
	// Login, if set, authenticates each connection.
	Login Login
}

// State is the state of a session, as in ZooKeeper.States.
type State int32

// States of a session. Expired and those after it are final.
const (
	Connecting State = iota
	Connected
	ConnectedReadOnly
	Expired
	Closed
	AuthFailed // the first login has failed
)

var stateNames = [...]string{
	"CONNECTING", "CONNECTED", "CONNECTEDREADONLY", "EXPIRED", "CLOSED", "AUTH_FAILED",
}

// String returns the name that ZooKeeper's shell shows in its prompt.
func (s State) String() string { return stateNames[s] }

// Alive reports whether the session can still be used.
func (s State) Alive() bool { return s < Expired }

// Types of events that the client creates itself when RemoveWatches has removed watches
// (docs/protocol/watches.md#events).
const (
	DataWatchRemoved       proto.EventType = 5
	ChildWatchRemoved      proto.EventType = 6
	PersistentWatchRemoved proto.EventType = 7
)

// Event reports that a watch was triggered or removed. With Path "" and Type 0 it reports a new
// state of the session.
type Event struct {
	Type  proto.EventType
	State State
	Path  string // without the chroot
	Zxid  proto.Zxid
}

// ErrClosed is the error of calls on a closed client.
var ErrClosed = errors.New("the session is closed")

// ConnectionError says why no server could be reached, or why the connection broke before the
// reply.
type ConnectionError struct {
	Lost bool // the request was sent, so it may have been executed
	Err  error
}

func (e *ConnectionError) Error() string {
	if e.Lost {
		return "connection lost before the reply: " + e.Err.Error()
	}
	return "no connection: " + e.Err.Error()
}

func (e *ConnectionError) Unwrap() error { return e.Err }

// Is makes a ConnectionError equal to [proto.ErrConnectionLoss].
func (e *ConnectionError) Is(target error) bool { return target == proto.ErrConnectionLoss }

// eventCapacity is the capacity of the channel of events. While the channel is full, nothing is
// read from the connection.
const eventCapacity = 1 << 14

// Client is one session with a chroot. Its methods may be called concurrently.
type Client struct {
	*session
	root string // prepended to every path
}

// session is shared by a client and those that [Client.Absolute] returns.
type session struct {
	o        Options
	servers  []string
	requests chan *request // received by the writer of the current connection
	events   chan Event
	stop     context.CancelFunc
	done     chan struct{} // closed when run has ended

	lacks34 atomic.Bool // checkMode has found no member that runs ZooKeeper 3.4

	mu       sync.Mutex
	state    State
	changed  chan struct{} // closed at the next change of state
	id       proto.SessionID
	passwd   []byte
	timeout  time.Duration // granted by the server
	lastZxid proto.Zxid    // highest zxid seen
	addr     string        // address of the current server
	connErr  error         // why there is no connection
	auths    []proto.AuthPacket
	watches  watches
	removed  []Event       // events to queue for watches that were just removed
	failed   chan struct{} // closed when every server has failed once
	opening  chan struct{} // closed at the end of the last handshake
	closing  bool          // Close was called, so losing the connection is not reported
	root     string        // stripped from events
	sent     uint64        // number of events sent to the channel
}

// New starts a session in the background and returns at once. It returns an error only if o is
// wrong. The caller must call [Client.Close] in the end, and read [Client.Events] if it sets
// watches.
func New(o Options) (*Client, error) {
	servers, root, err := ParseServers(o.Servers)
	if err != nil {
		return nil, err
	}
	rand.Shuffle(len(servers), func(i, j int) { servers[i], servers[j] = servers[j], servers[i] })
	if o.Timeout <= 0 {
		o.Timeout = 30 * time.Second
	}
	if o.MaxFrame <= 0 {
		o.MaxFrame = 64 << 20
	}
	if o.Dial == nil {
		o.Dial = new(net.Dialer).DialContext
	}
	ctx, stop := context.WithCancel(context.Background())
	s := &session{
		o:        o,
		servers:  servers,
		root:     root,
		stop:     stop,
		timeout:  o.Timeout,
		requests: make(chan *request),
		events:   make(chan Event, eventCapacity),
		done:     make(chan struct{}),
		changed:  make(chan struct{}),
		failed:   make(chan struct{}),
		passwd:   make([]byte, 16),
	}
	go s.run(ctx)
	return &Client{session: s, root: root}, nil
}

// Absolute returns a client of the same session without the chroot. It gives access to the nodes
// below /zookeeper.
func (c *Client) Absolute() *Client { return &Client{session: c.session} }

// Root returns the chroot, or "" if there is none.
func (c *Client) Root() string { return c.root }

// Events returns the channel of watch events and changes of the session's state, in the order of
// the connection. The channel is closed when the session has ended. A program that sets watches
// must read it: once 16384 events are waiting, replies are delayed.
func (s *session) Events() <-chan Event { return s.events }

// State returns the current state of the session.
func (s *session) State() State {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state
}

// Server returns the address of the connected server, or "" if there is no connection.
func (s *session) Server() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.addr
}

// SessionID returns the id of the session. It is 0 before the first connection.
func (s *session) SessionID() proto.SessionID {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.id
}

// LastZxid returns the highest zxid that the session has seen.
func (s *session) LastZxid() proto.Zxid {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lastZxid
}

// Connected waits until there is a connection or ctx ends. It does not give up when connecting
// fails.
func (s *session) Connected(ctx context.Context) error {
	for {
		s.mu.Lock()
		state, changed, connErr := s.state, s.changed, s.connErr
		s.mu.Unlock()
		switch state {
		case Connected, ConnectedReadOnly:
			return nil
		case Expired, Closed, AuthFailed:
			return s.finalError()
		}
		select {
		case <-changed:
		case <-ctx.Done():
			if connErr == nil {
				connErr = ctx.Err()
			}
			return &ConnectionError{Err: connErr}
		}
	}
}

// Opened is like Connected, but fails as soon as every server has been tried.
func (s *session) Opened(ctx context.Context) error {
	for {
		s.mu.Lock()
		state, changed, failed := s.state, s.changed, s.failed
		s.mu.Unlock()
		if state != Connecting {
			return s.Connected(ctx)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return s.Connected(ctx)
		case <-failed:
			now, cancel := context.WithCancel(ctx)
			cancel()
			return s.Connected(now)
		}
	}
}

// Close ends the session and waits until its goroutines have ended. If there is a connection, it
// also closes the session on the server, for which it waits until ctx ends. A handshake may have
// created the session already, so Close waits for its end.
func (s *session) Close(ctx context.Context) error {
	s.mu.Lock()
	s.closing = true
	opening := s.opening
	s.mu.Unlock()
	if opening != nil {
		select {
		case <-opening:
		case <-ctx.Done():
		}
	}
	var err error
	if st := s.State(); st == Connected || st == ConnectedReadOnly {
		_, _, err = s.send(ctx, &request{op: proto.OpCloseSession})
		if errors.Is(err, ErrClosed) || errors.Is(err, proto.ErrConnectionLoss) {
			err = nil // the server closes the connection right after its reply
		}
	}
	s.stop()
	<-s.done
	return err
}

func (s *session) finalError() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch s.state {
	case Expired:
		return proto.ErrSessionExpired
	case AuthFailed:
		return s.connErr
	}
	return ErrClosed
}

// setState changes the state and sends an event, as ZooKeeper's clients do for their watchers. It
// ignores changes of a final state, and a lost connection after Close.
func (s *session) setState(ctx context.Context, to State) {
	s.mu.Lock()
	if s.state == to || !s.state.Alive() || (s.closing && to == Connecting) {
		s.mu.Unlock()
		return
	}
	s.state = to
	close(s.changed)
	s.changed = make(chan struct{})
	s.mu.Unlock()
	if to.Alive() {
		s.queueEvent(ctx, Event{State: to, Zxid: -1})
		return
	}
	select {
	case s.events <- Event{State: to, Zxid: -1}:
		s.countEvent()
	default: // the channel is full, but its reader will see it closed
	}
}

func (s *session) countEvent() {
	s.mu.Lock()
	s.sent++
	s.mu.Unlock()
}

// Queued returns the number of events sent to [Client.Events] so far. When a call returns, this
// includes all events that the server sent before the reply.
func (s *session) Queued() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sent
}

// queueEvent sends an event to the channel. It waits for a slow reader, until ctx ends.
func (s *session) queueEvent(ctx context.Context, e Event) {
	select {
	case s.events <- e:
		s.countEvent()
	case <-ctx.Done():
	}
}

// stripChroot removes the chroot from a path that a server sent.
func stripChroot(root, path string) string {
	if root == "" || !strings.HasPrefix(path, root) {
		return path
	}
	if rest := path[len(root):]; rest == "" {
		return "/"
	} else if rest[0] == '/' {
		return rest
	}
	return path
}

// serverPath returns the server's path for a path of this client.
func (c *Client) serverPath(path string) string {
	if c.root == "" {
		return path
	}
	if path == "/" {
		return c.root
	}
	return c.root + path
}

// request is one operation.
type request struct {
	op   proto.OpCode
	body []byte
	// idempotent allows sending the request again if the connection breaks before the reply. It is
	// set only for operations that can be repeated safely.
	idempotent bool
	// onReply, if set, records watches and identities that later connections must set again. The
	// reader of the connection calls it with the result, while it holds session.mu and before it
	// reads the next frame. So no event can arrive before its watch is recorded.
	onReply func(*session, proto.ErrCode)
	done    chan reply // buffered
}

type reply struct {
	body []byte
	zxid proto.Zxid
	err  error
}

// maxAttempts is how often a read is sent. The number is limited because some replies break the
// connection every time.
const maxAttempts = 3

// send waits for a connection, sends r and waits for the reply.
func (s *session) send(ctx context.Context, r *request) ([]byte, proto.Zxid, error) {
	for try := 1; ; try++ {
		r.done = make(chan reply, 1)
		select {
		case s.requests <- r:
		case <-s.done:
			return nil, 0, s.finalError()
		case <-ctx.Done():
			return nil, 0, s.contextError(ctx)
		}
		var got reply
		select {
		case got = <-r.done:
		case <-ctx.Done():
			return nil, 0, s.contextError(ctx)
		}
		var lost *ConnectionError
		if !r.idempotent || try == maxAttempts || !errors.As(got.err, &lost) || !lost.Lost {
			return got.body, got.zxid, got.err
		}
	}
}

// contextError returns the error for a call whose context has ended.
func (s *session) contextError(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.connErr != nil && s.state == Connecting && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return &ConnectionError{Err: s.connErr}
	}
	return fmt.Errorf("no response: %w", context.Cause(ctx))
}
