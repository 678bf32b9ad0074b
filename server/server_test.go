package server

import (
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"zebu/conf"
	"zebu/internal/monitor/status"
	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/test/harness/memnet"
	"zebu/test/harness/zktest"
)

// productionTimeouts are those of the sample zoo.cfg.
const productionTimeouts = "tickTime=2000\ninitLimit=10\nsyncLimit=5\n"

// shortSession is the minimum session timeout with productionTimeouts, in milliseconds.
const shortSession = 4000

// standaloneConfig returns the configuration of a standalone server with production timeouts.
func standaloneConfig(t *testing.T) *conf.Config {
	c := zktest.Config(t)
	c.TickTime, c.Session.MinTimeout = 2000, shortSession
	return c
}

// startServer starts a server. stop stops it and returns the error of Run.
func startServer(t *testing.T, c *conf.Config) (s *Server, stop func() error) {
	t.Helper()
	return startWith(t, Options{Config: c, Log: zaptest.NewLogger(t)})
}

// startWith is startServer with other options.
func startWith(t *testing.T, opt Options) (s *Server, stop func() error) {
	t.Helper()
	s, err := New(opt)
	require.NoError(t, err)
	return s, runServer(t, s)
}

// runServer runs a server until stop is called or the test ends. The test fails if the server has
// leaked a budget or slot.
func runServer(t *testing.T, s *Server) (stop func() error) {
	t.Cleanup(func() {
		inUse := s.clients.InUseAfterStop()
		inUse["events of watches"] = s.keys.WatchMemory()
		zktest.AssertReleased(t, inUse)
	})
	return zktest.Run(t, s.Run)
}

// unsyncedFS skips fsync, which takes most of the real time of a test in virtual time.
type unsyncedFS struct{ vfs.FS }

type unsyncedFile struct{ vfs.File }

var unsynced = unsyncedFS{vfs.OS}

func withoutSync(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return unsyncedFile{f}, nil
}

func (u unsyncedFS) Create(p string) (vfs.File, error)    { return withoutSync(u.FS.Create(p)) }
func (u unsyncedFS) OpenWrite(p string) (vfs.File, error) { return withoutSync(u.FS.OpenWrite(p)) }
func (unsyncedFS) SyncDir(string) error                   { return nil }
func (unsyncedFile) Sync() error                          { return nil }

func dial(t *testing.T, s *Server) *zk.Conn {
	t.Helper()
	awaitServing(t, s)
	dialer := func(_, address string, _ time.Duration) (net.Conn, error) {
		return memnet.Dial(t.Context(), address)
	}
	c, events, err := zk.Connect([]string{s.Addr().String()}, 10*time.Second,
		zk.WithDialer(dialer), zk.WithLogInfo(false), zk.WithLogger(quiet{}))
	require.NoError(t, err)
	t.Cleanup(c.Close)
	timeout := time.After(zktest.Timeout)
	for {
		select {
		case e := <-events:
			if e.State == zk.StateHasSession {
				return c
			}
		case <-timeout:
			t.Fatalf("no session within %v", zktest.Timeout)
		}
	}
}

type quiet struct{}

func (quiet) Printf(string, ...any) {}

var open = zk.WorldACL(zk.PermAll)

func TestServesAClientAndSurvivesARestart(t *testing.T) {
	cfg := zktest.Config(t)
	s, stop := startServer(t, cfg)
	c := dial(t, s)
	for i := range 50 {
		_, err := c.Create(fmt.Sprintf("/n%d", i), []byte(fmt.Sprint(i)), 0, open)
		require.NoError(t, err)
	}
	p, err := c.Create("/n0/seq-", nil, zk.FlagSequence, open)
	require.NoError(t, err, "sequential create")
	require.Equal(t, "/n0/seq-0000000000", p, "sequential create")
	_, err = c.Set("/n1", []byte("new"), 0)
	require.NoError(t, err)
	if _, err := c.Set("/n1", []byte("newer"), 0); err != zk.ErrBadVersion {
		t.Fatalf("stale set: %v, want zk.ErrBadVersion", err)
	}
	require.NoError(t, c.Delete("/n2", -1))
	res, err := c.Multi(&zk.CreateRequest{Path: "/m", Acl: open}, &zk.SetDataRequest{Path: "/m", Data: []byte("d"), Version: 0})
	require.NoError(t, err)
	require.Len(t, res, 2)
	require.EqualValues(t, 1, res[1].Stat.Version)
	_, err = c.Create("/gone", nil, zk.FlagEphemeral, open)
	require.NoError(t, err)
	c.Close()
	require.NoError(t, stop())

	s, _ = startServer(t, cfg)
	c = dial(t, s)
	kids, st, err := c.Children("/")
	require.NoError(t, err)
	require.Len(t, kids, 51)
	require.EqualValues(t, 51, st.NumChildren)
	data, st, err := c.Get("/n1")
	require.NoError(t, err)
	require.Equal(t, "new", string(data))
	require.EqualValues(t, 1, st.Version)
	ok, _, err := c.Exists("/gone")
	require.False(t, ok, "ephemeral of a closed session")
	require.NoError(t, err, "ephemeral of a closed session")
}

func TestWatchesFire(t *testing.T) {
	s, _ := startServer(t, zktest.Config(t))
	w, c := dial(t, s), dial(t, s)
	_, _, created, err := w.ExistsW("/a")
	require.NoError(t, err)
	_, _, kids, err := w.ChildrenW("/")
	require.NoError(t, err)
	_, err = c.Create("/a", nil, 0, open)
	require.NoError(t, err)
	for what, ch := range map[string]<-chan zk.Event{"created": created, "children": kids} {
		select {
		case e := <-ch:
			assert.NoError(t, e.Err, what)
		case <-time.After(zktest.Timeout):
			t.Errorf("no %s event", what)
		}
	}
}

// awaitServing waits until s accepts sessions. A member closes new connections until it has a
// leader.
func awaitServing(t testing.TB, s *Server) {
	t.Helper()
	select {
	case <-s.service.Started():
	case <-time.After(zktest.Timeout):
		t.Fatal("the server does not serve clients")
	}
}

func TestPipelineKeepsOrder(t *testing.T) {
	s, _ := startServer(t, zktest.Config(t))
	r := zktest.Dial(t, s)
	r.Connect(10_000)
	acl := []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "world", ID: "anyone"}}}
	var frames [][]byte
	const n = 2000
	for i := range int32(n) {
		switch i % 4 {
		case 0:
			frames = append(frames, zktest.Request(i+1, proto.OpCreate, &proto.CreateRequest{Path: fmt.Sprintf("/p%d", i), ACL: acl}))
		case 1:
			frames = append(frames, zktest.Request(i+1, proto.OpGetData, &proto.PathWatchRequest{Path: fmt.Sprintf("/p%d", i-1)}))
		case 2:
			frames = append(frames, zktest.Request(i+1, proto.OpSync, &proto.PathRequest{Path: "/"}))
		default:
			frames = append(frames, zktest.Request(proto.XidPing, proto.OpPing, nil))
		}
	}
	all := zktest.Encode(frames)
	// If this fails, the replies show it.
	go func() { _, _ = r.Conn.Write(all) }()
	for i := range int32(n) {
		var hdr proto.ReplyHeader
		d := proto.NewDecoder(r.Recv())
		hdr.Decode(&d)
		want := i + 1
		if i%4 == 3 {
			want = proto.XidPing
		}
		if d.Err() != nil || hdr.Xid != want || hdr.Err != proto.OK {
			t.Fatalf("reply %d: %+v %v, want xid %d and OK", i, hdr, d.Err(), want)
		}
	}
}

func TestBrokenFramesEndTheConnection(t *testing.T) {
	s, _ := startServer(t, zktest.Config(t))
	for name, bytes := range map[string][]byte{
		"negative length": {0xff, 0xff, 0xff, 0xfe},
		"absurd length":   {0x7f, 0xff, 0xff, 0xff},
		"empty frame":     {0, 0, 0, 0},
		"short header":    {0, 0, 0, 3, 1, 2, 3},
	} {
		r := zktest.Dial(t, s)
		r.Connect(10_000)
		_, err := r.Conn.Write(bytes)
		require.NoError(t, err)
		if b := r.Recv(); b != nil {
			t.Errorf("%s: answered % x, want no answer", name, b)
		}
	}
	r := zktest.Dial(t, s)
	r.Send([]byte{1, 2, 3}) // not a ConnectRequest
	if b := r.Recv(); b != nil {
		t.Errorf("broken handshake answered % x, want no answer", b)
	}
}

func TestIdleSessionExpires(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		s, _ := startServer(t, standaloneConfig(t))
		r := zktest.Dial(t, s)
		began := time.Now()
		require.EqualValues(t, shortSession, r.Connect(1).Timeout, "the negotiated timeout")
		r.Closed()
		assert.WithinRange(t, time.Now(), began.Add(4*time.Second),
			began.Add(6500*time.Millisecond))
		s.state.RLock()
		defer s.state.RUnlock()
		assert.Zero(t, s.loop.replica.Sessions().Len(), "sessions after expiry")
	})
}

func newClient(t testing.TB, s *Server) *zktest.Client {
	t.Helper()
	awaitServing(t, s)
	r := zktest.Dial(t, s)
	r.Connect(zktest.LongSession)
	return r
}

func TestNewWithoutLogger(t *testing.T) {
	s, _ := startWith(t, Options{Config: etcdConfig(t)})
	newClient(t, s).Must(1, proto.OpCreate, zktest.Create("/n", proto.Persistent))
	s.mustPut(t, "k", "v")
	_, err := New(Options{})
	assert.Error(t, err, "a server without a configuration")
}

// inFlight returns the number of requests in flight. It needs no state lock.
func (s *Server) inFlight() int64 {
	var st status.Server
	s.clients.Describe(&st)
	return st.Outstanding
}
