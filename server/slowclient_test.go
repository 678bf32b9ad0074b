package server

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/internal/monitor/status"
	"zebu/internal/security/audit"
	"zebu/internal/security/certs/ca"
	"zebu/proto"
	"zebu/proto/adminaction"
	"zebu/test/harness/certstest"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// This file has the servers and clients of guards_test.go. They run in virtual time, where a
// connection buffers 256 KiB in each direction.

const (
	slowLink     = 375_000 // bytes per second: 3 Mbit/s
	slowTimeout  = shortSession * time.Millisecond
	largeValue   = 1_000_000
	eventPathLen = 20_000
	// inTransit is how long a slow client can still receive after the server has decided to close.
	inTransit = time.Second
)

// guarded is a server under test, and the ways to reach it.
type guarded struct {
	*hangingServer
	t             *testing.T
	leader, other *hangingServer // nil if the server is standalone
	authority     *ca.Pair       // nil without TLS
	admin         *zktest.Client
}

// startGuarded starts a server in the given mode, with the znodes /large and /written.
func startGuarded(t *testing.T, mode status.Mode, useTLS bool) *guarded {
	g := &guarded{t: t}
	configs := []*conf.Config{standaloneConfig(t)}
	if mode != status.Standalone {
		configs = guardedEnsemble(t, mode == status.Observer)
	}
	if useTLS {
		g.authority = certstest.Authority(t, "Test CA")
		dir := certstest.Dir(t, certstest.Server(t, g.authority, "127.0.0.1"), g.authority)
		for _, cfg := range configs {
			cfg.Client.PortUnification = true
			cfg.SSL.KeyStore.Location, cfg.SSL.TrustStore.Location = dir, dir
		}
	}
	var all []*hangingServer
	for _, cfg := range configs {
		cfg.Limits.MaxClientCnxns, cfg.Etcd.Addr = 0, conf.HostPort{}
		all = append(all, startHanging(t, cfg))
	}
	for _, s := range all {
		wait.Until(t, "service", func() bool { return s.Server.Server().Serving })
	}
	for _, s := range all {
		switch its := s.Server.Server().Mode; {
		case its == mode && g.hangingServer == nil:
			g.hangingServer = s
		case its == status.Leader:
			g.leader = s
		default:
			g.other = s
		}
	}
	g.admin = g.connect(zktest.LongSession)
	g.admin.Must(1, proto.OpCreate, zktest.Create("/written", proto.Persistent))
	g.admin.Must(1, proto.OpCreate, zktest.Create("/large", proto.Persistent))
	g.admin.Must(1, proto.OpSetData, zktest.Set("/large", make([]byte, largeValue)))
	return g
}

// guardedEnsemble returns three members, of which the first can be an observer.
func guardedEnsemble(t *testing.T, hasObserver bool) []*conf.Config {
	if !hasObserver {
		return hangingConfigs(t, 3)
	}
	return editedConfigs(t, 3, func(text string) string {
		return strings.Replace(text, ";", ":observer;", 1)
	})
}

func (g *guarded) connect(timeout int32) *zktest.Client {
	c := zktest.Dial(g.t, g)
	if g.authority != nil {
		roots := x509.NewCertPool()
		roots.AddCert(g.authority.Cert)
		c.Conn = tls.Client(c.Conn, &tls.Config{
			RootCAs:      roots,
			ServerName:   "127.0.0.1",
			Certificates: []tls.Certificate{certstest.Client(g.t, g.authority, "app").TLS()},
		})
	}
	c.Connect(timeout)
	return c
}

func (g *guarded) order(r adminaction.Request) {
	_, err := g.AdminAction(g.t.Context(), r, audit.Caller{})
	require.NoError(g.t, err)
}

// watch gives c a recursive watch on a new znode. fire causes events of about that many bytes, and
// returns their number.
func (g *guarded) watch(c *zktest.Client, dir string) (fire func(bytes int) int) {
	path := dir + "/" + strings.Repeat("n", eventPathLen)
	c.Must(1, proto.OpCreate, zktest.Create(dir, proto.Persistent))
	c.Must(1, proto.OpCreate, zktest.Create(path, proto.Persistent))
	c.Must(1, proto.OpAddWatch, &proto.AddWatchRequest{Path: dir, Mode: proto.AddWatchRecursive})
	return func(bytes int) int {
		n := bytes / eventPathLen
		g.pipeline(g.admin, repeated(n, proto.OpSetData, zktest.Set(path, nil)))
		return n
	}
}

// pipeline sends requests at full speed, and checks that all succeed.
func (g *guarded) pipeline(c *zktest.Client, frames [][]byte) {
	var sender sync.WaitGroup
	defer sender.Wait()
	sender.Go(func() { _, _ = c.Conn.Write(zktest.Encode(frames)) }) // the replies show a failure
	for range frames {
		hdr, _ := c.Reply()
		require.Equal(g.t, proto.OK, hdr.Err)
	}
}

func repeated(n int, op proto.OpCode, body zktest.Body) (frames [][]byte) {
	frame := zktest.Request(1, op, body)
	for range n {
		frames = append(frames, frame)
	}
	return frames
}

func largeReads(n int) [][]byte { return repeated(n, proto.OpGetData, zktest.Read("/large", false)) }

func largeWrites(n int) [][]byte {
	return repeated(n, proto.OpSetData, zktest.Set("/written", make([]byte, largeValue)))
}

// slowClient holds a lock, reads at the speed of slowLink, and pings as the Java client does.
type slowClient struct {
	g     *guarded
	conn  net.Conn
	lock  string
	fire  func(bytes int) int
	fired int // the number of events so far

	toSend  chan []byte
	frozen  zktest.Gate // stops all that it does
	sending zktest.Gate // stops its reading

	replies, events atomic.Int64 // received so far; only replies with OK count
	isClosed        atomic.Bool
}

func (g *guarded) startSlowClient(name string) *slowClient {
	raw := g.connect(shortSession)
	c := &slowClient{g: g, conn: raw.Conn, lock: "/lock-" + name, toSend: make(chan []byte)}
	raw.Must(1, proto.OpCreate, zktest.Create(c.lock, proto.Ephemeral))
	c.fire = g.watch(raw, "/"+name)
	require.NoError(g.t, c.conn.SetDeadline(time.Time{}))
	go c.write()
	go c.read()
	return c
}

func (c *slowClient) write() {
	for b := []byte(nil); ; {
		select {
		case b = <-c.toSend:
		case <-time.After(slowTimeout / 3):
			b = zktest.Encode([][]byte{zktest.Request(proto.XidPing, proto.OpPing, nil)})
		}
		c.frozen.Pass()
		if _, err := c.conn.Write(b); err != nil {
			return
		}
	}
}

// Read implements io.Reader.
func (c *slowClient) Read(p []byte) (int, error) {
	c.frozen.Pass()
	c.sending.Pass()
	return slowReader{c.conn}.Read(p)
}

// slowReader receives at the speed of slowLink.
type slowReader struct{ net.Conn }

// Read implements io.Reader.
func (r slowReader) Read(p []byte) (int, error) {
	n, err := r.Conn.Read(p[:min(len(p), 16<<10)])
	time.Sleep(time.Duration(n) * time.Second / slowLink)
	return n, err
}

func (c *slowClient) read() {
	defer c.isClosed.Store(true)
	for head := make([]byte, 20); ; {
		if _, err := io.ReadFull(c, head); err != nil {
			return
		}
		if _, err := io.CopyN(io.Discard, c, int64(binary.BigEndian.Uint32(head))-16); err != nil {
			return
		}
		var hdr proto.ReplyHeader
		hdr.Decode(new(proto.NewDecoder(head[4:])))
		switch {
		case hdr.Xid == proto.XidWatcherEvent:
			c.events.Add(1)
		case hdr.Xid > 0 && hdr.Err == proto.OK:
			c.replies.Add(1)
		}
	}
}

func (c *slowClient) send(frames ...[]byte) { c.toSend <- zktest.Encode(frames) }

// receive causes events of about that many bytes for this client.
func (c *slowClient) receive(bytes int) { c.fired += c.fire(bytes) }

// await checks that all events and so many replies arrive, and that the client keeps its lock.
func (c *slowClient) await(replies int) {
	t := c.g.t
	t.Helper()
	const format = "%d replies, %d events"
	got := func() string { return fmt.Sprintf(format, c.replies.Load(), c.events.Load()) }
	want := fmt.Sprintf(format, replies, c.fired)
	for range 1000 {
		if got() != want && !c.isClosed.Load() {
			time.Sleep(100 * time.Millisecond)
		}
	}
	assert.Equal(t, want, got())
	assert.False(t, c.isClosed.Load(), "the slow client was disconnected")
	assert.True(t, c.g.exists(c.lock), "the slow client has lost its lock")
}

// startBystander starts a client that has a lock, and changes a znode that it watches ten times per
// second. stop checks that it was served all the time, and returns its longest wait.
func (g *guarded) startBystander() (stop func() time.Duration) {
	c := g.connect(shortSession)
	c.Must(1, proto.OpCreate, zktest.Create("/bystander", proto.Ephemeral))
	c.Must(1, proto.OpAddWatch, &proto.AddWatchRequest{Path: "/bystander"})
	change := zktest.Encode(repeated(1, proto.OpSetData, zktest.Set("/bystander", nil)))
	var longest time.Duration
	var stopped atomic.Bool
	var running sync.WaitGroup
	running.Go(func() {
		for ; !stopped.Load(); time.Sleep(100 * time.Millisecond) {
			began := time.Now()
			_, err := c.Conn.Write(change)
			if err != nil || c.Recv() == nil || c.Recv() == nil { // the event and the reply
				g.t.Error("the bystander was disconnected")
				return
			}
			longest = max(longest, time.Since(began))
		}
	})
	stop = func() time.Duration {
		stopped.Store(true)
		running.Wait()
		return longest
	}
	g.t.Cleanup(func() { stop() })
	return stop
}
