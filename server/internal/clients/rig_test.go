package clients

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"zebu/conf"
	"zebu/internal/monitor/journal"
	"zebu/internal/monitor/metrics"
	"zebu/internal/monitor/status"
	"zebu/proto"
	"zebu/replica"
	"zebu/server/admission"
	"zebu/server/internal/env"
	"zebu/server/internal/health"
	"zebu/server/internal/inbox"
	"zebu/server/internal/state"
	"zebu/test/harness/zktest"
)

const (
	rigTick    proto.Millis = 100  // between two iterations of an idle loop
	rigTimeout proto.Millis = 8000 // of a session
)

// rig is a Set with a replica, without sockets or files, on the clock of package synctest. The test
// plays the loop. So it can hold a request at any stage, and knows every time to the millisecond.
type rig struct {
	*Set
	t       *testing.T
	replica *replica.Replica
	metrics *metrics.Server
	logs    *observer.ObservedLogs
	clients []*rigClient

	txns        [][]byte // planned, and not committed
	holdsInbox  bool     // the loop takes no requests
	holdsCommit bool
}

// withRig runs a test. change, unless it is nil, sets the configuration.
func withRig(t *testing.T, change func(*conf.Config), test func(r *rig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		cfg := conf.Default()
		cfg.TickTime, cfg.FourLetterWords = 2000, []string{"*"}
		if change != nil {
			change(cfg)
		}
		r := newRig(t, cfg)
		defer r.stop()
		test(r)
	})
}

// asMember makes the connections behave as those of a member of an ensemble.
func asMember(c *conf.Config) { c.Quorum.Standalone, c.Quorum.FastFailover = false, true }

func newRig(t *testing.T, cfg *conf.Config) *rig {
	core, logs := observer.New(zap.InfoLevel)
	e := env.New(cfg, zap.New(core))
	r := &rig{t: t, metrics: e.Metrics, logs: logs}
	options := replica.Options{Tick: rigTick, MaxSessionTimeout: 60_000, Audit: cfg.Audit}
	options.Znode.ExtendedTypes, options.Znode.Keeper = true, cfg.Tree.Keeper
	r.replica = replica.New(options)
	r.replica.KeepEndings(journal.MaxNames)
	r.replica.Advance(e.Clock())
	r.replica.LendLog(r)
	require.NoError(r.t, r.replica.Lead())
	security, err := LoadSecurity(cfg, e.Log)
	require.NoError(r.t, err)
	r.Set = New(Options{
		Env:       e,
		State:     state.New(r.replica),
		Inbox:     inbox.New(),
		Admission: admission.New(1),
		Progress:  health.NewProgress(e, env.Duration(rigTick)),
		Service:   health.NewService(true),
		Security:  security,
		Report:    status.NewReport(nil, status.Options{Whitelist: cfg.FourLetterWords}),
	})
	e.Go(func() { security.Audit.Run(e.Stopped(), func() {}) })
	return r
}

// stop stops the server as its loop does, and waits for its goroutines.
func (r *rig) stop() {
	if r.env.Stopping() {
		return
	}
	r.env.Stop()
	r.inbox.Close()
	r.Stop()
	r.env.Wait()
	r.env.Journal.Close()
	zktest.AssertReleased(r.t, r.InUseAfterStop())
	for _, c := range r.clients {
		c.close()
	}
}

func (r *rig) Begin() []byte                { return nil }
func (r *rig) End(txn []byte, _ proto.Zxid) { r.txns = append(r.txns, txn) }

// equal compares two values as text, so the types of numbers do not matter.
func (r *rig) equal(what string, got, want any) {
	r.t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		r.t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

// settle runs the loop until all goroutines wait. No time passes.
func (r *rig) settle() {
	for idle := 0; idle < 2; idle++ {
		synctest.Wait()
		if r.iterate() {
			idle = 0
		}
	}
	synctest.Wait()
}

// iterate is one iteration of the loop. It reports whether there was work.
func (r *rig) iterate() (worked bool) {
	r.state.Lock()
	r.replica.Advance(r.env.Clock())
	if !r.holdsInbox {
		for _, it := range r.inbox.Take() {
			worked = true
			r.plan(&it)
		}
	}
	for ; len(r.txns) > 0 && !r.holdsCommit; r.txns = r.txns[1:] {
		worked = true
		require.NoError(r.t, r.replica.Apply(r.txns[0]))
	}
	r.replica.AnswerReadyRequests()
	r.queueOutputs()
	r.state.Unlock()
	r.progress.Record(r.env.Now())
	r.Flush()
	return worked
}

func (r *rig) plan(it *inbox.Item) {
	switch it.Kind {
	case inbox.Connect:
		var req proto.ConnectRequest
		d := proto.NewDecoder(it.Request.Body)
		req.Decode(&d)
		if d.Err() != nil {
			Refuse(it.Conn)
			return
		}
		r.replica.Connect(it.Conn, &req, it.Request.At)
	case inbox.Closed:
		r.replica.Disconnect(it.Conn)
		r.queueOutputs()
		Forget(it.Conn)
	default:
		Taken(it.Conn, &it.Request, r.env.Now())
		r.replica.Submit(it.Conn, &it.Request)
	}
}

func (r *rig) queueOutputs() {
	r.security.Audit.AddEndedEphemerals(r.replica)
	r.RecordEndings(r.replica)
	r.CountChanges(r.replica.TakeTriggeredWatches())
	r.QueueOutputs(r.replica.Outputs())
	r.replica.LendBuffer(nil)
}

// pass lets time pass while the loop runs.
func (r *rig) pass(d proto.Millis) {
	for ; d > 0; d -= rigTick {
		r.stall(min(d, rigTick))
		r.state.Lock()
		r.replica.Advance(r.env.Clock())
		TouchSessions(r.replica)
		r.replica.Tick()
		r.state.Unlock()
		r.settle()
	}
}

// stall lets time pass while the loop does not run.
func (r *rig) stall(d proto.Millis) {
	<-time.After(env.Duration(d))
	synctest.Wait()
}

// release ends holdsInbox and holdsCommit.
func (r *rig) release() {
	r.holdsInbox, r.holdsCommit = false, false
	r.settle()
}

func (r *rig) has(path string) bool { return r.replica.Tree().Lookup(path) != nil }

func (r *rig) totals() (st status.Server) {
	r.Describe(&st)
	return st
}

func (r *rig) incidents(kind journal.Kind) []journal.Event {
	return r.env.Journal.Latest(journal.Query{Kinds: []journal.Kind{kind}})
}

// onlyEvent returns the event of a kind, of which there must be one.
func (r *rig) onlyEvent(kind journal.Kind) journal.Event {
	r.t.Helper()
	all := r.incidents(kind)
	if len(all) != 1 {
		r.t.Fatalf("got the incidents %+v, want one of the kind %s", all, kind)
	}
	return all[0]
}

// rigClient is the client's end of a connection.
type rigClient struct {
	r       *rig
	nc      net.Conn
	addr    string
	session proto.ConnectResponse
	toSend  chan []byte
	close   func()
	reads   zktest.Gate

	mu     sync.Mutex
	frames [][]byte
	closed bool
}

// addressedPipe is the server's end of a connection.
type addressedPipe struct {
	net.Conn
	remote net.Addr
}

func (p addressedPipe) RemoteAddr() net.Addr { return p.remote }

// pipe opens a connection to a port. It returns the client's end and address.
func (r *rig) pipe(to *port, host string) (net.Conn, string) {
	remote := netip.AddrPortFrom(netip.MustParseAddr(host), uint16(1001+len(r.clients)))
	clientEnd, serverEnd := net.Pipe()
	r.startConn(to, addressedPipe{serverEnd, net.TCPAddrFromAddrPort(remote)})
	return clientEnd, remote.String()
}

// dial connects without a session.
func (r *rig) dial() *rigClient { return r.clientOn(r.pipe(r.plain, "192.0.2.1")) }

// connect opens a session.
func (r *rig) connect() *rigClient { return r.dial().open(rigTimeout) }

func (r *rig) clientOn(nc net.Conn, addr string) *rigClient {
	c := &rigClient{r: r, nc: nc, addr: addr, toSend: make(chan []byte, 100)}
	c.close = sync.OnceFunc(func() {
		close(c.toSend)
		nc.Close()
	})
	r.clients = append(r.clients, c)
	go c.receive()
	go func() {
		for b := range c.toSend {
			_, _ = nc.Write(b) // receive notices the end of the connection
		}
	}()
	synctest.Wait()
	return c
}

func (c *rigClient) receive() {
	for err := error(nil); err == nil; {
		c.reads.Pass()
		frame := make([]byte, 4)
		if _, err = io.ReadFull(c.nc, frame); err == nil {
			frame = make([]byte, min(binary.BigEndian.Uint32(frame), 4<<20))
			_, err = io.ReadFull(c.nc, frame)
		}
		c.mu.Lock()
		c.closed = err != nil
		if !c.closed {
			c.frames = append(c.frames, frame)
		}
		c.mu.Unlock()
	}
}

// write sends bytes, but does not run the loop.
func (c *rigClient) write(b []byte) {
	c.toSend <- b
	synctest.Wait()
}

// send sends frames at once, and runs the loop.
func (c *rigClient) send(frames ...[]byte) {
	c.write(zktest.Encode(frames))
	c.r.settle()
}

func connectFrame(timeout proto.Millis) []byte {
	return (&proto.ConnectRequest{Timeout: int32(timeout), Passwd: make([]byte, 16)}).Append(nil)
}

func (c *rigClient) open(timeout proto.Millis) *rigClient {
	c.r.t.Helper()
	c.send(connectFrame(timeout))
	frames := c.take()
	if len(frames) != 1 {
		c.r.t.Fatalf("got %d frames, want the answer to the handshake", len(frames))
	}
	d := proto.NewDecoder(frames[0])
	c.session.Decode(&d)
	return c
}

func (c *rigClient) login(name string) *rigClient {
	c.r.t.Helper()
	packet := &proto.AuthPacket{Scheme: "digest", Auth: []byte(name + ":secret")}
	c.send(zktest.Request(proto.XidAuth, proto.OpAuth, packet))
	c.want("login", "-4 OK")
	return c
}

func (c *rigClient) hangUp() {
	c.close()
	c.r.settle()
}

func (c *rigClient) take() (frames [][]byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	frames, c.frames = c.frames, nil
	return frames
}

func (c *rigClient) isClosed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.closed
}

// want checks what has arrived since the last call: the xid and the code of each frame, and "end"
// if the connection has ended.
func (c *rigClient) want(when string, want ...string) {
	c.r.t.Helper()
	var got []string
	for _, frame := range c.take() {
		var hdr proto.ReplyHeader
		d := proto.NewDecoder(frame)
		hdr.Decode(&d)
		got = append(got, fmt.Sprint(hdr.Xid, " ", hdr.Err.String()))
	}
	if c.isClosed() {
		got = append(got, "end")
	}
	if !slices.Equal(got, want) {
		c.r.t.Errorf("%s: got [%s], want [%s]",
			when, strings.Join(got, ", "), strings.Join(want, ", "))
	}
}

// conn returns the server's side.
func (c *rigClient) conn() (found *conn) {
	c.r.each(func(o *conn) {
		if o.remote.String() == c.addr {
			found = o
		}
	})
	return found
}

func createFrame(xid int32, path string) []byte {
	return zktest.Request(xid, proto.OpCreate, zktest.Create(path, proto.Persistent))
}

func setFrame(xid int32, path string, size int) []byte {
	return zktest.Request(xid, proto.OpSetData, zktest.Set(path, make([]byte, size)))
}

func getFrame(xid int32, path string) []byte {
	return zktest.Request(xid, proto.OpGetData, zktest.Read(path, false))
}

func watchFrame(xid int32, path string) []byte {
	return zktest.Request(xid, proto.OpExists, zktest.Read(path, true))
}

func syncFrame(xid int32) []byte {
	return zktest.Request(xid, proto.OpSync, &proto.PathRequest{Path: "/"})
}

func pingFrame() []byte           { return zktest.Request(proto.XidPing, proto.OpPing, nil) }
func closeFrame(xid int32) []byte { return zktest.Request(xid, proto.OpCloseSession, nil) }

// multiFrame joins the frames of requests to one of the type op.
func multiFrame(xid int32, op proto.OpCode, parts ...[]byte) []byte {
	b := zktest.Request(xid, op, nil)
	for _, part := range parts {
		var hdr proto.RequestHeader
		d := proto.NewDecoder(part)
		hdr.Decode(&d)
		b = append((&proto.MultiHeader{Op: hdr.Op}).Append(b), d.Rest()...)
	}
	return (&proto.MultiHeader{Op: proto.OpError, Done: true, Err: -1}).Append(b)
}

// checksFrame returns a multi that counts as n operations.
func checksFrame(xid int32, n int) []byte {
	check := zktest.Request(0, proto.OpCheck, &proto.PathVersion{Path: "/", Version: -1})
	return multiFrame(xid, proto.OpMulti, slices.Repeat([][]byte{check}, n)...)
}
