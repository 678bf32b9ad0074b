package clients_test

import (
	"bytes"
	"errors"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/server/internal/clients"
	"zebu/test/harness/level"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// TestSlowReaderIsThrottled sends many reads with large replies at once and does not receive
// the replies. The server must stop reading from this connection, serve other clients, and continue
// when the client reads.
func TestSlowReaderIsThrottled(t *testing.T) {
	const size, n = 128 << 10, 600
	for name, op := range map[string]proto.OpCode{"reads": proto.OpGetData, "reads behind writes": proto.OpSetData} {
		t.Run(name, func(t *testing.T) {
			cfg := zktest.Config(t)
			cfg.Log.ForceSync = false
			s, _ := startServer(t, cfg)
			other, r := newClient(t, s), newClient(t, s)
			other.Must(1, proto.OpCreate, &proto.CreateRequest{Path: "/big", ACL: zktest.OpenACL, Data: make([]byte, size)})
			other.Must(2, proto.OpCreate, zktest.Create("/n", 0))
			var frames [][]byte
			for i := range int32(n) {
				if op == proto.OpSetData && i%10 == 0 {
					frames = append(frames, zktest.Request(i, proto.OpSetData, zktest.Set("/n", nil)))
				} else {
					frames = append(frames, zktest.Request(i, proto.OpGetData, zktest.Read("/big", false)))
				}
			}
			r.Send(frames...)
			c := connOf(t, s, r)
			wait.Until(t, "replies are queued", func() bool { return c.UnsentBytes() > clients.ReadHighWater })
			most := 0
			for i := range int32(200) { // other clients are served meanwhile
				other.Must(3+i, proto.OpSetData, zktest.Set("/n", []byte("x")))
				most = max(most, c.UnsentBytes())
			}
			if limit := clients.ReadHighWater + clients.MaxQueuedReads*(size+200); most > limit {
				t.Errorf("%d bytes wait for a client that does not read, want at most %d", most, limit)
			}
			for i := range int32(n) {
				if hdr, _ := r.Reply(); hdr.Xid != i || hdr.Err != proto.OK {
					t.Fatalf("reply %d: %+v, want that xid and OK", i, hdr)
				}
			}
		})
	}
}

// fullMulti returns a multi that sets the data of a node n times.
func fullMulti(path string, n int) []byte {
	b := (&proto.RequestHeader{Xid: 1, Op: proto.OpMulti}).Append(nil)
	for range n {
		b = zktest.Set(path, nil).Append((&proto.MultiHeader{Op: proto.OpSetData, Err: -1}).Append(b))
	}
	return (&proto.MultiHeader{Op: -1, Done: true, Err: -1}).Append(b)
}

func TestAWatcherThatDoesNotReadIsDisconnected(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.Log.ForceSync = false
	s, _ := startServer(t, cfg)
	w, a := newClient(t, s), newClient(t, s)
	require.NoError(t, w.Conn.(*net.TCPConn).SetReadBuffer(4096))
	w.Must(1, proto.OpAddWatch, &proto.AddWatchRequest{Path: "/", Mode: proto.AddWatchRecursive})
	path := "/" + strings.Repeat("n", 1000)
	a.Must(1, proto.OpCreate, zktest.Create(path, 0))
	c := connOf(t, s, w)
	most := 0
	for range 200 { // 80 MB of events
		a.Send(fullMulti(path, 400))
		hdr, _ := a.Reply()
		require.Equal(t, proto.OK, hdr.Err)
		most = max(most, c.UnsentBytes())
		if c.Gone() {
			break
		}
	}
	require.True(t, c.Gone())
	require.LessOrEqual(t, most, clients.EventHighWater+clients.BusyReadBuffer)
	wait.Until(t, "its watches are freed", func() bool { return s.WatchSummary().Watches == 0 && s.Server().Connections == 1 })
	assert.Zero(t, c.UnsentBytes(), "bytes are still kept")
	a.Must(1, proto.OpSetData, zktest.Set(path, nil))
}

// TestSlowReaderIsThrottledOnAuth checks that replies to auth packets are limited too, while
// another goroutine waits for the client to read.
func TestSlowReaderIsThrottledOnAuth(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.Log.ForceSync = false
	s, _ := startServer(t, cfg)
	w, a := newClient(t, s), newClient(t, s)
	require.NoError(t, w.Conn.(*net.TCPConn).SetReadBuffer(4096))
	w.Must(1, proto.OpAddWatch, &proto.AddWatchRequest{Path: "/", Mode: proto.AddWatchRecursive})
	path := "/" + strings.Repeat("n", 1000)
	a.Must(1, proto.OpCreate, zktest.Create(path, 0))
	c := connOf(t, s, w)
	for c.UnsentBytes() < 2*clients.ReadHighWater { // the socket is full, and another goroutine is writing to it
		a.Send(fullMulti(path, 100))
		a.Reply()
	}
	var sender sync.WaitGroup
	sender.Go(func() {
		f := zktest.Request(proto.XidAuth, proto.OpAuth, &proto.AuthPacket{Scheme: "ip"})
		f = append(proto.AppendInt32(nil, int32(len(f))), f...)
		_, _ = w.Conn.Write(bytes.Repeat(f, 80_000))
	})
	most := 0
	for range 1000 {
		a.Must(1, proto.OpSync, &proto.PathRequest{Path: "/"})
		most = max(most, c.UnsentBytes())
	}
	if limit := 2*clients.ReadHighWater + 256<<10; most > limit {
		t.Errorf("%d bytes wait for a client that does not read, want at most %d", most, limit)
	}
	w.Conn.Close()
	sender.Wait()
}

// TestCloseWithUnreadOutput checks that a connection ends even if the client does
// not read its last replies, regardless of how the session ends.
func TestCloseWithUnreadOutput(t *testing.T) {
	t.Parallel()
	cfg := zktest.Config(t)
	cfg.Log.ForceSync = false
	s, _ := startServer(t, cfg)
	a := newClient(t, s)
	connOf(t, s, a).Set().SetCloseTimeout(50 * time.Millisecond)
	a.Must(1, proto.OpCreate, &proto.CreateRequest{Path: "/big", ACL: zktest.OpenACL, Data: make([]byte, 1<<20)[:1000_000]})
	stalled := func(timeout int32) (*zktest.Client, *clients.Conn, proto.ConnectResponse) {
		r := zktest.Dial(t, s)
		resp := r.Connect(timeout)
		var frames [][]byte
		for i := range int32(50) {
			frames = append(frames, zktest.Request(i, proto.OpGetData, zktest.Read("/big", false)))
		}
		r.Send(frames...)
		c := connOf(t, s, r)
		wait.Until(t, "replies are queued", func() bool { return c.UnsentBytes() > 0 })
		return r, c, resp
	}
	for name, end := range map[string]func() *clients.Conn{
		"expiry": func() *clients.Conn { _, c, _ := stalled(1000); return c },
		"moved": func() *clients.Conn {
			_, c, resp := stalled(20_000)
			got, ok := zktest.Dial(t, s).Resume(resp.SessionID, resp.Passwd, 0)
			require.True(t, ok, "not resumed")
			require.NotZero(t, got.SessionID, "not resumed")
			return c
		},
		"closeSession": func() *clients.Conn {
			r, c, _ := stalled(20_000)
			r.Send(zktest.Request(99, proto.OpCloseSession, nil))
			r.Conn.Close()
			return c
		},
	} {
		if name == "expiry" && level.Short() {
			continue // it takes more than a second
		}
		c := end()
		wait.Until(t, name+": the connection ends", c.Gone)
	}
	wait.Until(t, "all connections are removed", func() bool { return s.Server().Connections <= 2 })
	a.Must(proto.XidPing, proto.OpPing, nil)
}

// TestSlowReaderDoesNotBlockItsTurn has a write wait for a limit while its client reads nothing.
// If the reader then waited for the socket, it would keep its turn and its session for ever.
func TestSlowReaderDoesNotBlockItsTurn(t *testing.T) {
	t.Parallel()
	cfg := zktest.Config(t)
	cfg.Log.ForceSync = false
	cfg.Throttle.MaxRequests = 1
	s, _ := startServer(t, cfg)
	r := newClient(t, s)
	r.Must(1, proto.OpCreate, &proto.CreateRequest{Path: "/big", ACL: zktest.OpenACL, Data: make([]byte, 250_000)})
	c := connOf(t, s, r)
	require.NoError(t,
		errors.Join(c.Socket().SetWriteBuffer(1), r.Conn.(*net.TCPConn).SetReadBuffer(1)))
	c.Set().AddInFlight(1) // a slow request of another client
	r.Send(zktest.Request(2, proto.OpGetData, zktest.Read("/big", false)),
		zktest.Request(3, proto.OpCreate, zktest.Create("/n", 0)))
	wait.Until(t, "the write waits for the limit", func() bool { return c.Set().Waiters() == 1 })
	c.Set().AddInFlight(-1)
	wait.Until(t, "the write is applied", func() bool { return s.exists("/n") })
}

// TestCountingNodesTakesTurns checks that reads with much work and a short answer count as costly,
// also behind a write.
func TestCountingNodesTakesTurns(t *testing.T) {
	t.Parallel()
	s, _ := startServer(t, zktest.Config(t))
	for _, op := range []proto.OpCode{proto.OpGetAllChildrenNumber, proto.OpGetEphemerals} {
		r := newClient(t, s)
		frames := [][]byte{zktest.Request(1, proto.OpSetData, zktest.Set("/", nil))}
		for i := range int32(10) {
			frames = append(frames, zktest.Request(2+i, op, &proto.PathRequest{Path: "/zookeeper"}))
		}
		r.Send(frames...)
		for i := range frames {
			hdr, _ := r.Reply()
			require.Equal(t, 1+i, int(hdr.Xid), "%v: reply %d", op, i)
			require.Equal(t, proto.OK, hdr.Err, "%v: reply %d", op, i)
		}
		assert.True(t, connOf(t, s, r).IsBusy(), "%v takes no turns", op)
	}
}
