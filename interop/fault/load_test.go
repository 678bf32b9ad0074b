package fault

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/require"

	"zebu/internal/dev/peertest"
)

// The load has several clients. They read and write registers, create nodes, and have an ephemeral
// node in each session.
const (
	faultKeys    = 6
	faultClients = 6
	logDir       = "/log"
	ephemeralDir = "/ephemeral"
)

// sessionTimeout is the session timeout of the clients.
const sessionTimeout = 3 * time.Second

func registerPath(key int) string { return fmt.Sprintf("/register%d", key) }

// faultOp is a read or a write of a register.
type faultOp struct {
	client  int
	session int64
	key     int
	write   bool
	value   string
	mzxid   int64 // zxid of the value; 0 if unknown
	// call and ret are the times of the request and the reply, in nanoseconds since the load
	// started. If the result is unknown, ret is never.
	call, ret int64
	plain     bool // a read without a sync before it
}

const never = math.MaxInt64

// faultLoad runs the clients and records their results.
type faultLoad struct {
	t         *testing.T
	startTime time.Time
	clients   []*faultClient
	acked     atomic.Int64 // acknowledged writes
	reads     atomic.Int64 // reads after a sync
	quit      chan struct{}
	running   sync.WaitGroup

	mu         sync.Mutex
	extra      []faultOp // operations of other connections, which tests open
	violations []string
}

type faultClient struct {
	load *faultLoad
	id   int
	conn *zk.Conn
	rand *rand.Rand

	ops     []faultOp // operations on registers, in order
	created []string  // acknowledged nodes
	seq     int
	owned   int64           // session for which an ephemeral node was acknowledged
	lost    map[int64]bool  // expired sessions
	name    string          // path of the ephemeral node
	bad     map[string]bool // unexpected errors that were reported already
}

// startFaultLoad creates the nodes and starts the clients. Each client uses all addresses.
func startFaultLoad(t *testing.T, addrs []string) *faultLoad {
	t.Helper()
	l := &faultLoad{t: t, startTime: time.Now(), quit: make(chan struct{})}
	w, err := peertest.ConnectRaw(addrs[0], sessionTimeout)
	require.NoError(t, err)
	paths := []string{logDir, ephemeralDir}
	for k := range faultKeys {
		paths = append(paths, registerPath(k))
	}
	for _, p := range paths {
		_, err := w.Create(p, "", 0, peertest.OpenACL)
		require.NoError(t, err)
	}
	w.Close()
	seed := uint64(time.Now().UnixNano())
	for i := range faultClients {
		conn, events, err := zk.Connect(addrs, sessionTimeout, zk.WithLogger(peertest.QuietLogger{}), zk.WithDialer(dialWithDeadline))
		require.NoError(t, err)
		c := &faultClient{
			load: l,
			id:   i,
			conn: conn,
			rand: rand.New(rand.NewPCG(seed, uint64(i))),
			lost: map[int64]bool{},
			bad:  map[string]bool{},
		}
		l.clients = append(l.clients, c)
		go func() {
			for range events { // the client blocks if the channel is full
			}
		}()
		l.running.Go(c.run)
	}
	t.Cleanup(func() {
		l.stop()
		for _, c := range l.clients {
			c.conn.Close()
		}
	})
	return l
}

// deadlineConn limits the time to wait for a handshake. A suspended server never answers it, and
// the client itself would wait ten times the session timeout.
type deadlineConn struct{ net.Conn }

func (c deadlineConn) SetReadDeadline(at time.Time) error {
	if limit := time.Now().Add(sessionTimeout); !at.IsZero() && at.After(limit) {
		at = limit
	}
	return c.Conn.SetReadDeadline(at)
}

func dialWithDeadline(network, address string, timeout time.Duration) (net.Conn, error) {
	c, err := net.DialTimeout(network, address, timeout)
	if err != nil {
		return nil, err
	}
	return deadlineConn{c}, nil
}

func (l *faultLoad) now() int64 { return time.Since(l.startTime).Nanoseconds() }

// stop stops the clients. Their sessions remain open.
func (l *faultLoad) stop() {
	select {
	case <-l.quit:
	default:
		close(l.quit)
	}
	l.running.Wait()
}

// awaitProgress waits for n more acknowledged writes and some reads.
func (l *faultLoad) awaitProgress(n int64) {
	l.t.Helper()
	writes, reads := l.acked.Load()+n, l.reads.Load()+n/4
	peertest.AwaitRecovery(l.t, "progress", func() bool { return l.acked.Load() >= writes && l.reads.Load() >= reads })
}

func (l *faultLoad) reportViolation(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.violations = append(l.violations, fmt.Sprintf(format, args...))
}

func (c *faultClient) run() {
	for {
		select {
		case <-c.load.quit:
			return
		default:
		}
		c.keepEphemeral()
		switch key := c.rand.IntN(faultKeys); c.rand.IntN(8) {
		case 0, 1, 2:
			c.write(key)
		case 3, 4:
			c.read(key, true)
		case 5:
			c.read(key, false)
		case 6:
			c.append()
		default:
			c.checkEphemeral()
		}
	}
}

// checkError reports whether a server failure explains an error. It reports any other error as a
// violation.
func (c *faultClient) checkError(err error) bool {
	var send *net.OpError // go-zookeeper returns the error of a failed write to its socket
	if errors.As(err, &send) || errors.Is(err, zk.ErrConnectionClosed) ||
		errors.Is(err, zk.ErrNoServer) || errors.Is(err, zk.ErrSessionExpired) ||
		errors.Is(err, zk.ErrSessionMoved) {
		return true
	}
	if !c.bad[err.Error()] {
		c.bad[err.Error()] = true
		c.load.reportViolation("client %d: %v", c.id, err)
	}
	return false
}

func (c *faultClient) write(key int) {
	c.seq++
	op := faultOp{
		client:  c.id,
		session: c.conn.SessionID(),
		key:     key,
		write:   true,
		value:   fmt.Sprintf("%d-%d", c.id, c.seq),
		call:    c.load.now(),
		ret:     never,
	}
	stat, err := c.conn.Set(registerPath(key), []byte(op.value), -1)
	if err == nil {
		op.ret, op.mzxid = c.load.now(), stat.Mzxid
		c.load.acked.Add(1)
	} else {
		c.checkError(err)
	}
	if op.session != c.conn.SessionID() {
		op.session = 0
	}
	c.ops = append(c.ops, op)
}

// read reads a register, after a sync if synced is set. It ignores the result if the session has
// changed meanwhile, because guarantees apply only within a session.
func (c *faultClient) read(key int, synced bool) {
	op := faultOp{client: c.id, session: c.conn.SessionID(), key: key, plain: !synced, call: c.load.now()}
	if synced {
		if _, err := c.conn.Sync(registerPath(key)); err != nil {
			c.checkError(err)
			return
		}
	}
	data, stat, err := c.conn.Get(registerPath(key))
	if err != nil {
		c.checkError(err)
		return
	}
	op.ret, op.value, op.mzxid = c.load.now(), string(data), stat.Mzxid
	if op.session == c.conn.SessionID() {
		c.ops = append(c.ops, op)
		if synced {
			c.load.reads.Add(1)
		}
	}
}

// append creates the client's next node.
func (c *faultClient) append() {
	c.seq++
	name := fmt.Sprintf("%d-%06d", c.id, c.seq)
	if _, err := c.conn.Create(logDir+"/"+name, nil, 0, zk.WorldACL(zk.PermAll)); err != nil {
		c.checkError(err)
		return
	}
	c.created = append(c.created, name)
	c.load.acked.Add(1)
}

// keepEphemeral creates an ephemeral node if the session is new.
func (c *faultClient) keepEphemeral() {
	session := c.conn.SessionID()
	if session == c.owned || session == 0 {
		return
	}
	if c.owned != 0 {
		c.lost[c.owned] = true
		c.owned = 0
	}
	c.seq++
	name := fmt.Sprintf("%s/%d-%d", ephemeralDir, c.id, c.seq)
	if _, err := c.conn.Create(name, nil, zk.FlagEphemeral, zk.WorldACL(zk.PermAll)); err != nil {
		c.checkError(err)
	} else if c.conn.SessionID() == session {
		c.owned, c.name = session, name
	}
}

// checkEphemeral checks that the session's ephemeral node exists while the session is alive.
func (c *faultClient) checkEphemeral() {
	if c.owned == 0 {
		return
	}
	there, stat, err := c.conn.Exists(c.name)
	switch {
	case err != nil:
		c.checkError(err)
	case c.conn.SessionID() != c.owned:
	case !there:
		c.load.reportViolation("client %d: session %#x is open, but its ephemeral node %s is missing", c.id, c.owned, c.name)
	case stat.EphemeralOwner != c.owned:
		c.load.reportViolation("client %d: ephemeral %s belongs to session %#x, not %#x", c.id, c.name, stat.EphemeralOwner, c.owned)
	}
}

// report returns a summary of the load.
func (l *faultLoad) report() string {
	ops, unknown, expired := 0, 0, 0
	for _, c := range l.clients {
		ops += len(c.ops) + len(c.created)
		expired += len(c.lost)
		for _, op := range c.ops {
			if op.ret == never {
				unknown++
			}
		}
	}
	return fmt.Sprintf("%d operations, %d acknowledged writes, %d writes of unknown outcome, %d sessions expired; %s", ops, l.acked.Load(), unknown,
		expired, strings.Join(l.violations, "; "))
}
