package treecopy_test

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/client"
	"zebu/proto"
	"zebu/storage/treecopy"
	"zebu/test/harness/tcpproxy"
	"zebu/test/harness/wait"
)

// startTap returns an address that leads to target. It calls admit before each request, and closes
// the connection if that returns false. A session that has lost its connection expires.
func startTap(t *testing.T, target string, admit func(proto.OpCode) bool) string {
	return tcpproxy.Start(t, func(ctx context.Context, c net.Conn) {
		_ = tcpproxy.Forward(ctx, &tappedConn{Conn: c, admit: admit}, target)
	}).Addr()
}

type tappedConn struct {
	net.Conn
	admit  func(proto.OpCode) bool
	opened bool
	rest   []byte // of the current request
}

func (c *tappedConn) Read(p []byte) (int, error) {
	if len(c.rest) == 0 {
		frame := make([]byte, 4)
		if _, err := io.ReadFull(c.Conn, frame); err != nil {
			return 0, err
		}
		frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame))...)
		if _, err := io.ReadFull(c.Conn, frame[4:]); err != nil {
			return 0, err
		}
		op := proto.OpCode(binary.BigEndian.Uint32(frame[8:]))
		if !c.opened {
			op = proto.OpCreateSession
			clear(frame[32:48]) // the session's password
		}
		if !c.admit(op) {
			return 0, io.EOF
		}
		c.opened, c.rest = true, frame
	}
	n := copy(p, c.rest)
	c.rest = c.rest[n:]
	return n, nil
}

// startLaggingServer is like startServer for a follower that lags behind. The node that is passed
// to commit appears only when a client syncs.
func startLaggingServer(t *testing.T) (c *client.Client, addr string, commit func(path string)) {
	c, addr = startServer(t)
	var mu sync.Mutex
	committed := make(chan string, 1)
	return c, startTap(t, addr, func(op proto.OpCode) bool {
		mu.Lock()
		defer mu.Unlock()
		if op == proto.OpSync && len(committed) > 0 {
			_, _, err := c.Create(t.Context(), client.Create{Path: <-committed, ACL: client.OpenACL()})
			assert.NoError(t, err)
		}
		return true
	}), func(path string) { committed <- path }
}

func TestCopyWaitsForLaggingSource(t *testing.T) {
	t.Parallel()
	a, src, commit := startLaggingServer(t)
	b, dst := startServer(t)
	createNodes(t, a, "/s=")
	m := open(t, treecopy.Options{}, src+"/s", dst+"/d")
	commit("/s/a")
	require.NoError(t, m.Copy(t.Context()))
	assert.Equal(t, []string{"/d/a="}, tree(t, b, "/d"))

	o := treecopy.Options{Notify: func(text string) {
		if strings.HasPrefix(text, "stopping") {
			commit("/s/b")
		}
	}}
	stop, done := follow(t, open(t, o, src+"/s", dst+"/d"))
	stop()
	require.NoError(t, <-done)
	assert.Equal(t, []string{"/d/a=", "/d/b="}, tree(t, b, "/d"))
}

func TestFollowContinuesInNewSessionOnLaggingServer(t *testing.T) {
	t.Parallel()
	a, src := startServer(t)
	b, lagging, commit := startLaggingServer(t)
	createNodes(t, a, "/s=", "/s/a=")
	createNodes(t, b, "/s=", "/x=", "/y=", "/z=", "/xx=", "/yy=") // it refuses newer sessions
	commit("/s/a")
	addr, set := startSwitch(t, src)
	m := open(t, treecopy.Options{}, addr+"/s", src+"/d")
	stop, done := follow(t, m)
	set(lagging)
	wait.Until(t, "an exit or a pass", func() bool { return len(done) > 0 || m.Progress().Passes > 1 })
	createNodes(t, b, "/s/b=")
	stop()
	require.NoError(t, <-done)
	assert.Equal(t, []string{"/d/a=", "/d/b="}, tree(t, a, "/d"))
}

func TestExpiredSessions(t *testing.T) {
	t.Parallel()
	c, addr := startServer(t)
	createNodes(t, c, "/s=", "/s/a=")
	var expire atomic.Bool
	var connections atomic.Int32 // that will still be accepted
	connections.Store(100)
	tap := startTap(t, addr, func(op proto.OpCode) bool {
		if op == proto.OpCreateSession {
			return connections.Add(-1) >= 0
		}
		return op == proto.OpPing || !expire.Swap(false)
	})
	m := open(t, treecopy.Options{}, addr+"/s", tap+"/d")
	expire.Store(true)
	require.NoError(t, m.Copy(t.Context()))
	assert.Equal(t, []string{"/d/a="}, tree(t, c, "/d"))

	own, err := client.New(client.Options{Servers: tap})
	require.NoError(t, err)
	defer own.Close(t.Context())
	expire.Store(true)
	_, err = treecopy.Read(t.Context(), own, "/s", treecopy.ReadOptions{})
	assert.ErrorIs(t, err, proto.ErrSessionExpired, "the caller's session is not replaced")

	m = open(t, treecopy.Options{Patience: time.Nanosecond}, addr+"/s", tap+"/d")
	connections.Store(1)
	expire.Store(true)
	assert.ErrorIs(t, m.Copy(t.Context()), proto.ErrConnectionLoss, "no new session")
}

func TestChrootHasNoReservedNodes(t *testing.T) {
	t.Parallel()
	c, addr := startServer(t)
	createNodes(t, c, "/app=", "/app/zookeeper=")
	app, err := client.New(client.Options{Servers: addr + "/app"})
	require.NoError(t, err)
	defer app.Close(t.Context())
	nodes, err := treecopy.Read(t.Context(), app, "/", treecopy.ReadOptions{})
	require.NoError(t, err)
	assert.Contains(t, nodes, "/zookeeper")
}
