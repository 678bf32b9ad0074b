package recipes

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/go-zookeeper/zk"
)

// Errors of this package. Test for them with errors.Is.
var (
	// ErrLost is the cause of a lease's context, and the result of its release, if the session
	// ended or the node was deleted while the lease was held. Another client may have held the
	// lease since.
	ErrLost = errors.New("recipes: the session or the node of the lease no longer exists")
	// ErrReleased is the cause of a lease's context after its release.
	ErrReleased = errors.New("recipes: released")
	// ErrNotAcquired is returned by Try methods if other clients hold what was requested.
	ErrNotAcquired = errors.New("recipes: held by other clients")
	// ErrDeadlock is returned by a call that would wait for its own caller: its context belongs to
	// a lease of the same lock, and the lock is not reentrant or would have to be upgraded from
	// reading to writing.
	ErrDeadlock = errors.New("recipes: the context already holds this lock")
	// ErrClosed is returned by calls on a closed client.
	ErrClosed = errors.New("recipes: the client is closed")
	// ErrUnknownOutcome means that the connection was lost during a change, and that the current
	// state does not show whether the change was made.
	ErrUnknownOutcome = errors.New("recipes: connection lost, the outcome is unknown")
)

// Options configure [Connect]. The zero value is valid.
type Options struct {
	// SessionTimeout is the timeout to request; 0 means 10 s. The server may grant another.
	SessionTimeout time.Duration
	// Dial opens a connection; nil means net.DialTimeout.
	Dial zk.Dialer
	// HostProvider selects a server. If it is nil, the client tries the servers in random order,
	// and resolves their names again after all have failed.
	HostProvider zk.HostProvider
	// Logger receives the messages of this package, such as why it cannot connect, and those of
	// go-zookeeper. If it is nil, the former go to package log, and the latter are discarded.
	Logger zk.Logger
	// ACL is the ACL of all nodes that the recipes create. If it is nil, they ask for the open ACL,
	// which gives every client all permissions unless the parent's ACL has "inherit". Below a
	// protected parent without it, other than "/", they return [ErrProtectedParent] instead.
	ACL []zk.ACL
	// Scheme and Auth are the client's credentials, such as "digest" and "user:password". They are
	// used if Scheme is not empty. If a server rejects them, the client closes, and calls return an
	// error that is both zk.ErrAuthFailed and [ErrClosed].
	Scheme string
	Auth   []byte
	// TLS makes the client use TLS on the connections that Dial opens. If its ServerName is empty,
	// a server's certificate must be for the host that was passed to [Connect], or for the host
	// that HostProvider returns. Set GetClientCertificate to use renewed certificates without a
	// restart.
	TLS *tls.Config
	// TLSForHost is an alternative to TLS. It returns the configuration for one server. Package
	// zebu/zktls makes such functions from the settings of zkCli.sh or from a zoo.cfg.
	TLSForHost func(host string) *tls.Config
}

// Client is a ZooKeeper session for the recipes. When the session expires, the client opens
// another. All recipes are safe for concurrent use.
type Client struct {
	acl           []zk.ACL
	hasDefaultACL bool // Options.ACL is nil
	asksForOpen   bool // acl is the open ACL
	parents       parentCache

	conn       *zk.Conn
	logger     zk.Logger
	sizes      requestSizes
	done       chan struct{} // closed when the client is closed: no new requests
	closeErr   error         // ErrClosed, or an error that wraps it; set before done is closed
	connClosed chan struct{} // closed when the connection is closed: no more responses
	// authenticated is closed when the credentials have been sent. All requests wait for it.
	authenticated  chan struct{}
	stopOnce       sync.Once
	connClosedOnce sync.Once // closes connClosed

	mu       sync.Mutex
	closed   bool
	granted  grant         // from the connect response of the current connection
	connErr  error         // why there is no connection; nil if there is one
	lastZxid int64         // the watches have reported all changes up to it
	current  *session      // nil if there is no session to rely on
	changed  chan struct{} // closed and replaced when current is set
	hooks    map[int]func(zk.Event)
	nextHook int
	watches  map[watchKey]*watch // watches that have not fired
	tasks    sync.WaitGroup
}

// session is a period during which this client can rely on its ZooKeeper session. If no server
// responds for too long, the period ends. If the ZooKeeper session still exists, a new period
// begins with the next timely response.
type session struct {
	id     int64
	ctx    context.Context // ends with the cause ErrLost
	cancel context.CancelCauseFunc
	// Client.mu guards these fields.
	until time.Time   // the end of the period, unless a response arrives
	timer *time.Timer // fires at until
}

// grant is what a server states about a session in its connect response.
type grant struct {
	id      int64
	timeout time.Duration
}

// dialTimeout opens connections if [Options.Dial] is nil. Tests replace it, because the examples
// contain the name of a server.
var dialTimeout zk.Dialer = net.DialTimeout

type noLogger struct{}

func (noLogger) Printf(string, ...any) {}

// Connect returns a client for the given servers, each "host:port". It returns at once and connects
// in the background; the first call waits for the connection. It returns an error if the arguments
// are invalid or no name can be resolved. An address cannot have a chroot.
func Connect(servers []string, o Options) (*Client, error) {
	servers, err := checkAddresses(servers)
	if err != nil {
		return nil, err
	}
	if o.SessionTimeout == 0 {
		o.SessionTimeout = 10 * time.Second
	}
	if o.Dial == nil {
		o.Dial = dialTimeout
	}
	logger := o.Logger
	if logger == nil {
		logger, o.Logger = log.Default(), noLogger{}
	}
	if o.HostProvider == nil {
		o.HostProvider = &hosts{lookup: net.DefaultResolver.LookupHost}
	}
	if o.TLS != nil {
		if o.TLSForHost != nil {
			return nil, errors.New("recipes: the options TLS and TLSForHost cannot be combined")
		}
		o.TLSForHost = func(string) *tls.Config { return o.TLS }
	}
	if o.TLSForHost != nil {
		o.Dial = withTLS(o.Dial, o.TLSForHost, o.HostProvider)
	}
	c := &Client{
		acl:           o.ACL,
		hasDefaultACL: o.ACL == nil,
		logger:        logger,
		granted:       grant{timeout: o.SessionTimeout},
		done:          make(chan struct{}),
		connClosed:    make(chan struct{}),
		authenticated: make(chan struct{}),
		changed:       make(chan struct{}),
		hooks:         map[int]func(zk.Event){},
		watches:       map[watchKey]*watch{},
		connErr:       fmt.Errorf("%v: still connecting", servers),
	}
	if c.acl == nil {
		c.acl = zk.WorldACL(zk.PermAll)
	}
	c.asksForOpen = slices.Equal(c.acl, zk.WorldACL(zk.PermAll))
	conn, events, err := zk.Connect(servers, o.SessionTimeout,
		zk.WithDialer((&dialer{client: c, o: o}).dial),
		zk.WithEventCallback(c.handleEvent),
		zk.WithHostProvider(o.HostProvider),
		zk.WithLogger(o.Logger),
		zk.WithLogInfo(false))
	if err != nil {
		return nil, fmt.Errorf("connect to %v: %w", servers, err)
	}
	c.conn = conn
	// Close does not wait for this goroutine: go-zookeeper's own goroutine may block forever if a
	// request fails while the connection is being closed.
	go func() {
		// The callback has handled the events. The channel is closed with the connection.
		for range events {
		}
		c.stop(ErrClosed)
		c.connClosedOnce.Do(func() { close(c.connClosed) })
	}()
	// Close does not wait for this goroutine either.
	go func() {
		defer close(c.authenticated)
		if o.Scheme != "" {
			c.authenticate(o.Scheme, o.Auth)
		}
	}()
	return c, nil
}

// authenticate sends the credentials until the server has answered or the client is closed. The
// connection detects a rejection, because go-zookeeper reports none after a reconnect.
func (c *Client) authenticate(scheme string, auth []byte) {
	for {
		err := c.conn.AddAuth(scheme, auth)
		if !transient(err) || c.isClosed() {
			return
		}
	}
}

// Conn returns the connection, for operations that the recipes do not offer. Do not close it; close
// the client instead.
func (c *Client) Conn() *zk.Conn { return c.conn }

// SafetyMargin returns the time between the loss of a lease for lack of responses and the earliest
// expiry of its session: a sixth of the session timeout that the server has granted. The package
// documentation has the limits of this guarantee.
func (c *Client) SafetyMargin() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.granted.margin()
}

// Close ends the session and everything that it holds. It waits for the client's goroutines, except
// for those whose requests go-zookeeper leaves unanswered.
func (c *Client) Close() {
	c.stop(ErrClosed) // first, so that retries end
	c.conn.Close()
	c.connClosedOnce.Do(func() { close(c.connClosed) })
	c.tasks.Wait()
}

// stop ends the session's period, and makes calls return err.
func (c *Client) stop(err error) {
	c.stopOnce.Do(func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.closed, c.closeErr = true, err
		c.loseSession()
		close(c.done)
	})
}

// spawn runs f in a goroutine for which Close waits. If the client is closed, it does not run f and
// returns false.
func (c *Client) spawn(f func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return false
	}
	c.tasks.Go(f)
	return true
}

// addHook calls f with every event of the connection, in order. f must not block or call the
// client.
func (c *Client) addHook(f func(zk.Event)) (remove func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	id := c.nextHook
	c.nextHook++
	c.hooks[id] = f
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.hooks, id)
	}
}

// handleEvent is go-zookeeper's callback. It runs in the goroutines of the connection.
func (c *Client) handleEvent(e zk.Event) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e.Type == zk.EventSession {
		switch e.State {
		case zk.StateHasSession:
			c.connErr = nil
		case zk.StateDisconnected:
			if c.connErr == nil {
				c.connErr = fmt.Errorf("%s closed the connection", e.Server)
			}
			c.sizes.onDisconnected()
		case zk.StateExpired:
			c.loseSession()
			c.lastZxid = 0
		}
	}
	for _, f := range c.hooks {
		f(e)
	}
}

// renewSession is called for each response, with the time at which its request was sent. The
// response itself may have been queued for any time. The period's timer always runs, so that its
// end does not depend on go-zookeeper noticing a failure. The caller holds c.mu.
func (c *Client) renewSession(sent time.Time) {
	now, until := time.Now(), sent.Add(c.granted.period())
	if s := c.current; s != nil && s.id == c.granted.id && now.Before(s.until) {
		if until.After(s.until) {
			s.until = until
			s.timer.Reset(until.Sub(now))
		}
		return
	}
	c.loseSession()
	if c.closed || !until.After(now) {
		return
	}
	s := &session{id: c.granted.id, until: until}
	s.ctx, s.cancel = context.WithCancelCause(context.Background())
	s.timer = time.AfterFunc(until.Sub(now), func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.current == s && !time.Now().Before(s.until) {
			c.loseSession()
		}
	})
	c.current = s
	close(c.changed)
	c.changed = make(chan struct{})
}

// loseSession ends the current session's context. The caller holds c.mu.
func (c *Client) loseSession() {
	if c.current != nil {
		c.current.timer.Stop()
		c.current.cancel(ErrLost)
		c.current = nil
	}
}

// session waits until there is a session to rely on.
func (c *Client) session(ctx context.Context) (*session, error) {
	for {
		c.mu.Lock()
		s, changed := c.current, c.changed
		c.mu.Unlock()
		if s != nil {
			return s, nil
		}
		if err := c.await(ctx, changed); err != nil {
			return nil, err
		}
	}
}

// await waits for ch. It returns an error if the context or the client ends first.
func (c *Client) await(ctx context.Context, ch <-chan struct{}) error {
	select {
	case <-ch:
		return nil
	case <-ctx.Done():
		return c.contextError(ctx)
	case <-c.done:
		return c.closeErr
	}
}

// sessionByID returns the current session if it has this id, and nil otherwise.
func (c *Client) sessionByID(id int64) *session {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current != nil && c.current.id == id {
		return c.current
	}
	return nil
}
