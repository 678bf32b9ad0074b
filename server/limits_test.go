package server

import (
	"bytes"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"zebu/conf"
	"zebu/proto"
	"zebu/status"
)

// frameOf returns a setData request of n bytes.
func frameOf(n int) []byte {
	empty := len(request(1, proto.OpSetData, setReq("/n", []byte{})))
	return request(1, proto.OpSetData, setReq("/n", bytes.Repeat([]byte("x"), n-empty)))
}

func TestFramesUpToMaxBuffer(t *testing.T) {
	for _, most := range []int{600, 70_000, 0xfffff} {
		cfg := testConfig(t)
		cfg.Limits.MaxBuffer = most
		s, _ := startServer(t, cfg)
		r := newClient(t, s)
		r.must(1, proto.OpCreate, createReq("/n", 0))
		for _, n := range []int{most - 1, most} {
			r.send(frameOf(n))
			if hdr, _ := r.reply(); hdr.Err != proto.OK {
				t.Fatalf("%d of %d bytes: %v", n, most, hdr.Err)
			}
		}
		d := proto.NewDecoder(r.must(2, proto.OpGetData, readReq("/n", false)))
		if data := d.Buf(); len(data) < most-100 || bytes.Trim(data, "x") != nil && len(bytes.Trim(data, "x")) > 0 {
			t.Fatalf("%d bytes came back of %d", len(data), most)
		}
		// A request that is one byte longer ends the connection as soon as its length has arrived.
		if _, err := r.nc.Write(proto.AppendInt32(nil, int32(most+1))); err != nil {
			t.Fatal(err)
		}
		r.closed()
	}
}

// TestOversizedRequestsAreLogged checks that one line of the log says why the connection has ended.
func TestOversizedRequestsAreLogged(t *testing.T) {
	cfg := testConfig(t)
	cfg.Limits.MaxBuffer = 1000
	log, logs := observed(t)
	s, _ := startWith(t, Options{Config: cfg, Log: log})
	for name, tt := range map[string]struct {
		client *raw
		send   []byte
		want   map[string]any
	}{
		"a request": {newClient(t, s), encode([][]byte{frameOf(1001)}), map[string]any{
			"size": int32(1001), "limit": int64(1000), "request": "setData", "path": "/n",
		}},
		"a length":         {newClient(t, s), proto.AppendInt32(nil, 5000), map[string]any{"size": int32(5000), "limit": int64(1000)}},
		"a negative one":   {newClient(t, s), proto.AppendInt32(nil, -5), map[string]any{"begins": "\xff\xff\xff\xfb"}},
		"another protocol": {dialRaw(t, s), []byte("GET / HTTP/1.1\r\n\r\n"), map[string]any{"begins": "GET / HTTP/1.1\r\n"}},
	} {
		if _, err := tt.client.nc.Write(tt.send); err != nil {
			t.Fatal(err)
		}
		tt.client.closed()
		lines := logs.TakeAll()
		if len(lines) != 1 {
			t.Errorf("%s: %d lines: %v", name, len(lines), lines)
			continue
		}
		got := lines[0].ContextMap()
		if got["client"] != tt.client.nc.LocalAddr().String() {
			t.Errorf("%s: client %v", name, got["client"])
		}
		delete(got, "client")
		delete(got, "session")
		if !maps.Equal(got, tt.want) || strings.Contains(lines[0].Message, "jute.maxbuffer") != (tt.want["limit"] != nil) {
			t.Errorf("%s: %s %v", name, lines[0].Message, got)
		}
	}
}

// TestFrameLengthAllocatesNoMemory checks that the server does not allocate memory for a frame
// before its data has arrived.
func TestFrameLengthAllocatesNoMemory(t *testing.T) {
	s, _ := startServer(t, testConfig(t))
	r := newClient(t, s)
	if _, err := r.nc.Write(proto.AppendInt32(nil, 0xfffff)); err != nil {
		t.Fatal(err)
	}
	received := func() int64 { return s.metrics.BytesReceivedCount.Count() }
	start := received()
	if _, err := r.nc.Write(make([]byte, 100)); err != nil {
		t.Fatal(err)
	}
	await(t, "the server has read the bytes", func() bool { return received() >= start+100 })
	if err := r.nc.Close(); err != nil {
		t.Fatal(err)
	}
	var c *conn
	s.connMu.Lock()
	for c = range s.conns {
	}
	s.connMu.Unlock()
	await(t, "the connection ends", func() bool { return s.Server().Connections == 0 })
	if c != nil && cap(c.in) > busyReadBuffer {
		t.Errorf("%d bytes allocated for a frame of which 100 have arrived", cap(c.in))
	}
}

func TestConnectionLimits(t *testing.T) {
	for name, limits := range map[string]conf.Limits{
		"maxClientCnxns": {MaxClientCnxns: 2, MaxBuffer: 1000},
		"maxCnxns":       {MaxCnxns: 2, MaxBuffer: 1000},
	} {
		cfg := testConfig(t)
		cfg.Limits = limits
		s, _ := startServer(t, cfg)
		a, _ := newClient(t, s), newClient(t, s)
		dialRaw(t, s).closed()
		if n := s.metrics.ConnectionRejected.Count(); n != 1 {
			t.Errorf("%s: %d connections rejected", name, n)
		}
		a.must(1, proto.OpCloseSession, nil)
		a.closed()
		await(t, "the connection is removed", func() bool { return s.Server().Connections == 1 })
		newClient(t, s)
	}
}

// flood sends n create requests at once and checks that the replies arrive in order.
func flood(t *testing.T, r *raw, name string, n int) {
	t.Helper()
	frames := make([][]byte, n)
	for i := range frames {
		frames[i] = request(int32(i), proto.OpCreate, createReq(fmt.Sprintf("/%s%d", name, i), 0))
	}
	var sent sync.WaitGroup
	sent.Go(func() { r.send(frames...) })
	for i := range n {
		if hdr, _ := r.reply(); hdr.Xid != int32(i) || hdr.Err != proto.OK {
			t.Fatalf("reply %d: %+v", i, hdr)
		}
	}
	sent.Wait()
}

// maxInFlight returns the largest number of requests in flight until done is closed.
func maxInFlight(s *Server, done <-chan struct{}) int64 {
	most := int64(0)
	for {
		most = max(most, s.inflight.Load())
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
			cfg := testConfig(t)
			cfg.Log.ForceSync = false
			tt.set(cfg)
			s, _ := startServer(t, cfg)
			done := make(chan struct{})
			var sampler, clients sync.WaitGroup
			var most int64
			sampler.Go(func() { most = maxInFlight(s, done) })
			for i := range 3 {
				r := newClient(t, s)
				clients.Go(func() { flood(t, r, fmt.Sprintf("c%d-", i), 400) })
			}
			clients.Wait()
			close(done)
			sampler.Wait()
			if most > tt.most {
				t.Errorf("%d requests in flight at once, want at most %d", most, tt.most)
			}
			await(t, "no request is in flight", func() bool { return s.inflight.Load() == 0 })
		})
	}
}

// TestOutstandingLimitIsShared checks the part of globalOutstandingLimit that each server gets.
func TestOutstandingLimitIsShared(t *testing.T) {
	for _, tt := range []struct {
		limit, throttle int
		state           proto.PeerState
		voters          int
		want, batch     int64
	}{
		{1000, 0, proto.Leading, 1, 1000, 1000},
		{1000, 0, proto.Leading, 2, 1000, 1000},
		{1000, 0, proto.Leading, 3, 500, 500},
		{1000, 0, proto.Following, 5, 250, 250},
		{1000, 0, proto.Observing, 5, 1000, 1000},
		{1000, 0, proto.Looking, 5, 1000, 1000},
		{2, 0, proto.Following, 7, 1, 1}, // 0 would mean no limit
		{0, 0, proto.Following, 5, 0, maxInboxItems},
		{-1, 0, proto.Following, 5, -1, maxInboxItems},
		{1000, 10, proto.Following, 3, 500, 10},
	} {
		s := &Server{cfg: &conf.Config{Limits: conf.Limits{Outstanding: tt.limit}, Throttle: conf.Throttle{MaxRequests: tt.throttle}}}
		s.limitRequests(tt.state, tt.voters)
		if got, batch := s.outstanding.Load(), s.batchLimit.Load(); got != tt.want || batch != tt.batch {
			t.Errorf("%+v: %d, %d at once", tt, got, batch)
		}
	}
}

// TestThrottledSessionDoesNotExpire checks that a session does not expire while the server itself
// does not read from the connection because too many requests are in flight.
func TestThrottledSessionDoesNotExpire(t *testing.T) {
	cfg := testConfig(t)
	cfg.Log.ForceSync = false // a slow disk must not make a session expire
	cfg.Throttle.MaxRequests = 1
	s, _ := startServer(t, cfg)
	r := dialRaw(t, s)
	r.connect(1000)
	s.inflight.Add(1) // a slow request of another client
	start := s.now()
	r.send(request(1, proto.OpCreate, createReq("/a", proto.Ephemeral)), request(proto.XidPing, proto.OpPing, nil))
	await(t, "the reader is held", func() bool { return s.roomWaiters.Load() == 1 })
	await(t, "the session would expire", func() bool { return s.now() > start+1500 })
	s.inflight.Add(-1)
	for _, xid := range []int32{1, proto.XidPing} {
		if hdr, _ := r.reply(); hdr.Xid != xid || hdr.Err != proto.OK {
			t.Fatalf("%+v", hdr)
		}
	}
}

// TestClosedConnectionsReleaseRequests checks that the requests of closed connections no longer
// count as in flight.
func TestClosedConnectionsReleaseRequests(t *testing.T) {
	cfg := testConfig(t)
	cfg.Throttle.MaxRequests = 4
	cfg.Limits.LargeRequestThreshold, cfg.Limits.LargeRequestMaxBytes = 10, 1<<30
	s, _ := startServer(t, cfg)
	for i := range 30 {
		r := dialRaw(t, s)
		resp := r.connect(10_000)
		var frames [][]byte
		for j := range 200 {
			frames = append(frames, request(int32(j), proto.OpCreate, createReq(fmt.Sprintf("/d%d-%d", i, j), 0)))
		}
		switch i % 3 {
		case 0:
			r.send(frames...)
			r.nc.Close()
		case 1: // the session is closed between its requests
			frames[50] = request(50, proto.OpCloseSession, nil)
			r.send(frames...)
			for _, _, ok := r.next(); ok; _, _, ok = r.next() {
			}
		case 2: // the session continues on another connection
			r.send(frames...)
			if got, ok := dialRaw(t, s).resume(resp.SessionID, resp.Passwd, 0); !ok || got.SessionID == 0 {
				t.Fatal("not resumed")
			}
		}
	}
	await(t, "no request is in flight", func() bool { return s.inflight.Load() == 0 && s.largeBytes.Load() == 0 })
	newClient(t, s).must(1, proto.OpCreate, createReq("/alive", 0))
}

func TestLargeRequests(t *testing.T) {
	cfg := testConfig(t)
	cfg.Limits.LargeRequestThreshold, cfg.Limits.LargeRequestMaxBytes = 1000, 3000
	s, _ := startServer(t, cfg)
	r := newClient(t, s)
	r.must(1, proto.OpCreate, createReq("/n", 0))
	for range 20 { // one after the other, they are within the limit
		r.must(1, proto.OpSetData, setReq("/n", make([]byte, 2000)))
	}
	r.must(1, proto.OpSetData, setReq("/n", make([]byte, 100)))
	if n := s.largeBytes.Load(); n != 0 {
		t.Errorf("%d bytes are still counted", n)
	}
	big := request(2, proto.OpSetData, setReq("/n", make([]byte, 3000)))
	r.send(big)
	r.closed()
	if n := s.metrics.LargeRequestsRejected.Count(); n != 1 {
		t.Errorf("%d rejected", n)
	}
	if n := s.largeBytes.Load(); n != 0 {
		t.Errorf("%d bytes are still counted", n)
	}
}

// TestThrottledOpsKeepOrder checks the replies to requests that have waited too long. They are
// refused in the order of the requests and get no zxid of their own.
func TestThrottledOpsKeepOrder(t *testing.T) {
	cfg := testConfig(t)
	// Every request that waits for more than a millisecond is too late.
	cfg.Throttle.OpWaitTime = time.Nanosecond
	s, _ := startServer(t, cfg)
	r := newClient(t, s)
	var block, blocked = make(chan struct{}), make(chan struct{})
	go s.loop.do(func() error { close(blocked); <-block; return nil })
	<-blocked
	r.send(request(1, proto.OpCreate, createReq("/a", 0)), request(2, proto.OpGetData, readReq("/", false)),
		request(proto.XidPing, proto.OpPing, nil), request(3, proto.OpSync, &proto.PathRequest{Path: "/"}),
		request(4, proto.OpMulti, &proto.MultiHeader{Op: -1, Done: true}), request(5, proto.OpCloseSession, nil))
	await(t, "the requests are in the inbox", func() bool { return s.inflight.Load() == 6 })
	start := s.now()
	await(t, "time passes", func() bool { return s.now() > start+20 })
	close(block)
	for _, want := range []proto.ReplyHeader{
		{Xid: 1, Zxid: 1, Err: proto.ErrThrottledOp}, {Xid: 2, Zxid: 1, Err: proto.ErrThrottledOp}, {Xid: proto.XidPing, Zxid: 1},
		{Xid: 3, Zxid: 1, Err: proto.ErrThrottledOp}, {Xid: 4, Zxid: 1, Err: proto.ErrThrottledOp}, {Xid: 5, Zxid: 2},
	} {
		if hdr, _ := r.reply(); hdr != want {
			t.Errorf("got %+v, want %+v", hdr, want)
		}
	}
	r.closed()
	if s.exists("/a") {
		t.Error("a refused write was executed")
	}
	if n := s.metrics.ThrottledOps.Count(); n != 4 {
		t.Errorf("%d throttled", n)
	}
}

func TestConnectionsWithoutASessionAreClosed(t *testing.T) {
	cfg := testConfig(t)
	cfg.Client.HandshakeTimeout = 50 * time.Millisecond
	s, _ := startServer(t, cfg)
	silent, half := dialRaw(t, s), dialRaw(t, s)
	frame := (&proto.ConnectRequest{Timeout: 5000}).Append(proto.AppendInt32(nil, 44))
	if _, err := half.nc.Write(frame[:20]); err != nil {
		t.Fatal(err)
	}
	silent.closed()
	half.closed()
	await(t, "both are counted", func() bool { return s.metrics.SessionlessConnectionsExpired.Count() == 2 })
	await(t, "both connections are removed", func() bool { return s.Server().Connections == 0 })
}

func TestFragmentedFourLetterWords(t *testing.T) {
	s, _ := startServer(t, testConfig(t))
	ask := func(pieces ...string) string {
		r := dialRaw(t, s)
		for _, p := range pieces {
			before := s.metrics.BytesReceivedCount.Count()
			if _, err := r.nc.Write([]byte(p)); err != nil {
				t.Fatal(err)
			}
			await(t, "the piece has arrived", func() bool { return s.metrics.BytesReceivedCount.Count() >= before+int64(len(p)) })
		}
		var all bytes.Buffer
		if _, err := all.ReadFrom(r.nc); err != nil {
			t.Fatal(err)
		}
		return all.String()
	}
	if got := ask("ru", "ok"); got != "imok" {
		t.Errorf("ruok: %q", got)
	}
	if got := ask("stmk", "\x00\x00\x00\x00", "\x00\x00\x01\x02"); got != "258" {
		t.Errorf("stmk: %q", got)
	}
	if got := ask("gtm", "k"); got != "258" {
		t.Errorf("gtmk: %q", got)
	}
	await(t, "the connections are removed", func() bool { return s.Server().Connections == 0 })

	s.report = status.NewReport(s, status.Options{Whitelist: []string{"ruok"}})
	if got, want := ask("stmk"), "stmk is not executed because it is not in the whitelist.\n"; got != want {
		t.Errorf("stmk, which is not allowed: %q", got)
	}
}
