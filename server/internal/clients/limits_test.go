package clients_test

import (
	"bytes"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/proto"
	"zebu/server"
	"zebu/server/internal/clients"
	"zebu/test/harness/level"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// frameOf returns a setData request of n bytes.
func frameOf(n int) []byte {
	empty := len(zktest.Request(1, proto.OpSetData, zktest.Set("/n", []byte{})))
	return zktest.Request(1, proto.OpSetData, zktest.Set("/n", bytes.Repeat([]byte("x"), n-empty)))
}

func TestFramesUpToMaxBuffer(t *testing.T) {
	for _, most := range []int{600, 70_000, 0xfffff} {
		cfg := zktest.Config(t)
		cfg.Limits.MaxBuffer = most
		s, _ := startServer(t, cfg)
		r := newClient(t, s)
		r.Must(1, proto.OpCreate, zktest.Create("/n", 0))
		for _, n := range []int{most - 1, most} {
			r.Send(frameOf(n))
			hdr, _ := r.Reply()
			require.Equal(t, proto.OK, hdr.Err, "%d of %d bytes", n, most)
		}
		d := proto.NewDecoder(r.Must(2, proto.OpGetData, zktest.Read("/n", false)))
		if data := d.Buf(); len(data) < most-100 || len(bytes.Trim(data, "x")) > 0 {
			t.Fatalf("%d bytes came back of %d", len(data), most)
		}
		// A request that is one byte longer ends the connection as soon as its length has arrived.
		_, err := r.Conn.Write(proto.AppendInt32(nil, int32(most+1)))
		require.NoError(t, err)
		r.Closed()
	}
}

// TestOversizedRequestsAreLogged checks that one line of the log says why the connection has ended.
func TestOversizedRequestsAreLogged(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.Limits.MaxBuffer = 1000
	log, logs := zktest.Observed(t)
	s, _ := startWith(t, server.Options{Config: cfg, Log: log})
	for name, tt := range map[string]struct {
		client *zktest.Client
		send   []byte
		want   map[string]any
	}{
		"a request": {newClient(t, s), zktest.Encode([][]byte{frameOf(1001)}), map[string]any{
			"size":    int32(1001),
			"limit":   int64(1000),
			"request": "setData",
			"path":    "/n",
		}},
		"a length":         {newClient(t, s), proto.AppendInt32(nil, 5000), map[string]any{"size": int32(5000), "limit": int64(1000)}},
		"a negative one":   {newClient(t, s), proto.AppendInt32(nil, -5), map[string]any{"begins": "\xff\xff\xff\xfb"}},
		"another protocol": {zktest.Dial(t, s), []byte("GET / HTTP/1.1\r\n\r\n"), map[string]any{"begins": "GET / HTTP/1.1\r\n"}},
	} {
		_, err := tt.client.Conn.Write(tt.send)
		require.NoError(t, err)
		tt.client.Closed()
		lines := logs.TakeAll()
		if len(lines) != 1 {
			t.Errorf("%s: %d lines: %v, want 1", name, len(lines), lines)
			continue
		}
		got := lines[0].ContextMap()
		assert.Equal(t, tt.client.Conn.LocalAddr().String(), got["client"], name)
		delete(got, "client")
		delete(got, "session")
		if !maps.Equal(got, tt.want) || strings.Contains(lines[0].Message, "jute.maxbuffer") != (tt.want["limit"] != nil) {
			t.Errorf("%s: got %q %v, want %v, and jute.maxbuffer named only with a limit",
				name, lines[0].Message, got, tt.want)
		}
	}
}

// TestFrameLengthAllocatesNoMemory checks that the server does not allocate memory for a frame
// before its data has arrived.
func TestFrameLengthAllocatesNoMemory(t *testing.T) {
	s, _ := startServer(t, zktest.Config(t))
	r := newClient(t, s)
	c := connOf(t, s, r)
	_, err := r.Conn.Write(proto.AppendInt32(nil, 0xfffff))
	require.NoError(t, err)
	received := func() int64 { return s.metrics.BytesReceivedCount.Count() }
	start := received()
	_, err = r.Conn.Write(make([]byte, 100))
	require.NoError(t, err)
	wait.Until(t, "the server has read the bytes", func() bool { return received() >= start+100 })
	require.NoError(t, r.Conn.Close())
	wait.Until(t, "the connection ends", func() bool { return s.Server().Connections == 0 })
	if c.ReadBufferSize() > clients.BusyReadBuffer {
		t.Errorf("%d bytes allocated for a frame of which 100 have arrived", c.ReadBufferSize())
	}
}

func TestConnectionLimits(t *testing.T) {
	t.Parallel()
	for name, limits := range map[string]conf.Limits{
		"maxClientCnxns": {MaxClientCnxns: 2, MaxBuffer: 1000},
		"maxCnxns":       {MaxCnxns: 2, MaxBuffer: 1000},
	} {
		cfg := zktest.Config(t)
		cfg.Limits = limits
		s, _ := startServer(t, cfg)
		a, _ := newClient(t, s), newClient(t, s)
		zktest.Dial(t, s).Closed()
		assert.EqualValues(t, 1, s.metrics.ConnectionRejected.Count(),
			"%s: connections rejected", name)
		a.Must(1, proto.OpCloseSession, nil)
		a.Closed()
		if level.Short() { // otherwise the server waits a second for that
			a.Conn.Close()
		}
		wait.Until(t, "the connection is removed", func() bool { return s.Server().Connections == 1 })
		newClient(t, s)
	}
}

// maxInFlight returns the largest number of requests in flight until done is closed.
func maxInFlight(s *testServer, done <-chan struct{}) int64 {
	most := int64(0)
	for {
		most = max(most, s.Server().Outstanding)
		select {
		case <-done:
			return most
		case <-time.After(50 * time.Microsecond):
		}
	}
}

func TestRequestsInFlightAreBounded(t *testing.T) {
	for name, tt := range map[string]struct {
		set  func(c *conf.Config)
		most int64
	}{
		"globalOutstandingLimit":        {func(c *conf.Config) { c.Limits.Outstanding = 10 }, 10 + 3*10},
		"request_throttle_max_requests": {func(c *conf.Config) { c.Throttle.MaxRequests = 10 }, 10},
		"one at a time":                 {func(c *conf.Config) { c.Throttle.MaxRequests = 1 }, 1},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := zktest.Config(t)
			cfg.Log.ForceSync = false
			tt.set(cfg)
			s, _ := startServer(t, cfg)
			done := make(chan struct{})
			var sampler, writers sync.WaitGroup
			var most int64
			sampler.Go(func() { most = maxInFlight(s, done) })
			for i := range 3 {
				r := newClient(t, s)
				writers.Go(func() { zktest.Flood(t, r, fmt.Sprintf("c%d-", i), 400) })
			}
			writers.Wait()
			close(done)
			sampler.Wait()
			assert.LessOrEqual(t, most, tt.most, "requests in flight at once")
			wait.Until(t, "no request is in flight", func() bool { return s.Server().Outstanding == 0 })
		})
	}
}

// TestThrottledSessionDoesNotExpire checks that a session does not expire while the server itself
// does not read from the connection because too many requests are in flight.
func TestThrottledSessionDoesNotExpire(t *testing.T) {
	t.Parallel()
	cfg := zktest.Config(t)
	cfg.Log.ForceSync = false // a slow disk must not make a session expire
	cfg.Throttle.MaxRequests = 1
	s, _ := startServer(t, cfg)
	r := zktest.Dial(t, s)
	r.Connect(1000)
	set := connOf(t, s, r).Set()
	set.AddInFlight(1) // a slow request of another client
	start := time.Now()
	r.Send(zktest.Request(1, proto.OpCreate, zktest.Create("/a", proto.Ephemeral)), zktest.Request(proto.XidPing, proto.OpPing, nil))
	wait.Until(t, "the reader is held", func() bool { return set.Waiters() == 1 })
	wait.Until(t, "the session would expire", func() bool { return time.Since(start) > 1500*time.Millisecond })
	set.AddInFlight(-1)
	for _, xid := range []int32{1, proto.XidPing} {
		hdr, _ := r.Reply()
		require.Equal(t, xid, hdr.Xid)
		require.Equal(t, proto.OK, hdr.Err)
	}
}

// TestClosedConnectionsReleaseRequests checks that the requests of closed connections no longer
// count as in flight.
func TestClosedConnectionsReleaseRequests(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.Throttle.MaxRequests = 4
	cfg.Limits.LargeRequestThreshold, cfg.Limits.LargeRequestMaxBytes = 10, 1<<30
	s, _ := startServer(t, cfg)
	set := connOf(t, s, newClient(t, s)).Set()
	for i := range 30 {
		r := zktest.Dial(t, s)
		resp := r.Connect(10_000)
		var frames [][]byte
		for j := range 200 {
			frames = append(frames, zktest.Request(int32(j), proto.OpCreate, zktest.Create(fmt.Sprintf("/d%d-%d", i, j), 0)))
		}
		switch i % 3 {
		case 0:
			r.Send(frames...)
			r.Conn.Close()
		case 1: // the session is closed between its requests
			frames[50] = zktest.Request(50, proto.OpCloseSession, nil)
			r.Send(frames...)
			for _, _, ok := r.Next(); ok; _, _, ok = r.Next() {
			}
		case 2: // the session continues on another connection
			r.Send(frames...)
			got, ok := zktest.Dial(t, s).Resume(resp.SessionID, resp.Passwd, 0)
			require.True(t, ok, "not resumed")
			require.NotZero(t, got.SessionID, "not resumed")
		}
	}
	wait.Until(t, "no request is in flight", func() bool { return s.Server().Outstanding == 0 && set.LargeBytes() == 0 })
	newClient(t, s).Must(1, proto.OpCreate, zktest.Create("/alive", 0))
}

func TestLargeRequests(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.Limits.LargeRequestThreshold, cfg.Limits.LargeRequestMaxBytes = 1000, 3000
	s, _ := startServer(t, cfg)
	r := newClient(t, s)
	r.Must(1, proto.OpCreate, zktest.Create("/n", 0))
	set := connOf(t, s, r).Set()
	for range 20 { // one after the other, they are within the limit
		r.Must(1, proto.OpSetData, zktest.Set("/n", make([]byte, 2000)))
	}
	r.Must(1, proto.OpSetData, zktest.Set("/n", make([]byte, 100)))
	assert.Zero(t, set.LargeBytes(), "bytes are still counted")
	big := zktest.Request(2, proto.OpSetData, zktest.Set("/n", make([]byte, 3000)))
	r.Send(big)
	r.Closed()
	assert.EqualValues(t, 1, s.metrics.LargeRequestsRejected.Count(), "rejected")
	assert.Zero(t, set.LargeBytes(), "bytes are still counted")
}

func TestConnectionsWithoutASessionAreClosed(t *testing.T) {
	t.Parallel()
	cfg := zktest.Config(t)
	cfg.Client.HandshakeTimeout = 50 * time.Millisecond
	s, _ := startServer(t, cfg)
	silent, half := zktest.Dial(t, s), zktest.Dial(t, s)
	frame := (&proto.ConnectRequest{Timeout: 5000}).Append(proto.AppendInt32(nil, 44))
	_, err := half.Conn.Write(frame[:20])
	require.NoError(t, err)
	silent.Closed()
	half.Closed()
	if level.Short() { // otherwise the server waits a second for that
		silent.Conn.Close()
		half.Conn.Close()
	}
	wait.Until(t, "both are counted", func() bool { return s.metrics.SessionlessConnectionsExpired.Count() == 2 })
	wait.Until(t, "both connections are removed", func() bool { return s.Server().Connections == 0 })
}

func TestFragmentedFourLetterWords(t *testing.T) {
	t.Parallel()
	s, _ := startServer(t, zktest.Config(t))
	ask := func(pieces ...string) string {
		r := zktest.Dial(t, s)
		if level.Short() { // otherwise the server waits a second for that
			defer r.Conn.Close()
		}
		for _, p := range pieces {
			before := s.metrics.BytesReceivedCount.Count()
			_, err := r.Conn.Write([]byte(p))
			require.NoError(t, err)
			wait.Until(t, "the piece has arrived", func() bool { return s.metrics.BytesReceivedCount.Count() >= before+int64(len(p)) })
		}
		var all bytes.Buffer
		_, err := all.ReadFrom(r.Conn)
		require.NoError(t, err)
		return all.String()
	}
	assert.Equal(t, "imok", ask("ru", "ok"), "ruok")
	assert.Equal(t, "258", ask("stmk", "\x00\x00\x00\x00", "\x00\x00\x01\x02"), "stmk")
	assert.Equal(t, "258", ask("gtm", "k"), "gtmk")
	wait.Until(t, "the connections are removed", func() bool { return s.Server().Connections == 0 })

	cfg := zktest.Config(t)
	cfg.FourLetterWords = []string{"ruok"}
	s, _ = startServer(t, cfg)
	assert.Equal(t, "stmk is not executed because it is not in the whitelist.\n", ask("stmk"),
		"stmk, which is not allowed")
}

func TestConnectionThrottleClosesConnection(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.Throttle.ConnTokens, cfg.Throttle.ConnFillTime = 1, time.Hour
	s, _ := startServer(t, cfg)
	newClient(t, s)
	r := zktest.Dial(t, s)
	r.Send((&proto.ConnectRequest{Timeout: 5000}).Append(nil))
	r.Closed()
	assert.EqualValues(t, 1, s.metrics.ConnectionRejected.Count(), "rejected")
}
