package clients

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/internal/monitor/loglimit"
	"zebu/internal/monitor/metrics"
	"zebu/internal/monitor/status"
	"zebu/internal/monitor/traffic"
	"zebu/internal/security/audit"
	"zebu/proto"
	"zebu/quorum"
	"zebu/replica"
	"zebu/test/harness/zktest"
)

func TestOperationsAreCountedAsInZooKeeper(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		r.connect().send(createFrame(1, "/a"), createFrame(2, "/a"), getFrame(3, "/missing"),
			multiFrame(4, proto.OpMulti, createFrame(0, "/a")), syncFrame(5))
		unknown := zktest.Request(2, 256+proto.OpGetData, nil)
		r.connect().send(getFrame(1, "/a"), pingFrame(), unknown)
		got := map[string]int64{}
		for _, m := range r.metrics.Registry.All() {
			name, isOp := strings.CutPrefix(m.Name(), "op_count_")
			if counter, ok := m.(*metrics.Counter); ok && isOp && counter.Count() > 0 {
				got[name] = counter.Count()
			}
		}
		r.equal("counts", got,
			"map[create:1 create_session:2 get_data:2 multi:1 ping:1 sync:1 total:8]")
	})
}

func TestConnectionIsDescribed(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		r.pass(100)
		c := r.connect().login("alice")
		r.holdsCommit = true
		c.send(createFrame(7, "/a"))
		r.pass(30)
		r.release()
		r.holdsCommit = true
		c.send(createFrame(8, "/b"), getFrame(9, "/a"))
		r.equal("connections", r.Conns(), []status.Conn{{
			Remote:       netip.MustParseAddrPort(c.addr),
			Session:      c.session.SessionID,
			Timeout:      int32(rigTimeout),
			Queued:       2,
			Received:     5,
			Sent:         3,
			InterestOps:  1,
			LastOp:       proto.OpCreate,
			Established:  r.env.Start.Add(100 * time.Millisecond),
			LastCxid:     7,
			LastZxid:     2,
			LastResponse: time.Now(),
			LastLatency:  30,
			AvgLatency:   10,
			MaxLatency:   30,
		}})
		st := r.totals()
		r.equal("latencies", []any{st.LatencyMin, st.LatencyAvg, st.LatencyMax}, "[0 10 30]")
		r.equal("sizes", []int64{st.ResponseMin, st.ResponseLast, st.ResponseMax}, "[16 22 36]")
		r.equal("outstanding", st.Outstanding, 2)
		r.equal("time of writes", r.metrics.UpdateLatency.Sum(), 30)

		c.hangUp()
		r.equal("outstanding after its end", r.totals().Outstanding, 0)
		r.equal("dropped connections", r.metrics.ConnectionDropCount.Count(), 1)
		r.equal("packets after its end", r.totals().Received, 5)
		r.ResetTotals()
		r.equal("packets after a reset", r.totals().Received, 0)
	})
}

func TestBytesOfEventsAreCountedApart(t *testing.T) {
	withRig(t, asMember, func(r *rig) {
		c := r.connect()
		c.send(watchFrame(1, "/a"), createFrame(2, "/a"))
		frames := c.take()
		r.equal("bytes of events", r.metrics.WatchBytes.Count(), 4+len(frames[1]))
		r.equal("unsent bytes", c.conn().UnsentBytes(), 0)
		r.equal("times to send replies", r.metrics.ReplyTime.Count() > 0, true)
		r.equal("propagations that a member measures here", r.metrics.PropagationLatency.Count(), 0)
		r.equal("stale replies", r.metrics.StaleReplies.Count(), 0)
	})
}

func TestFourLetterWordIsNoClient(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		word, _ := r.pipe(r.plain, "192.0.2.1")
		defer word.Close()
		_, err := word.Write([]byte("gtmk"))
		require.NoError(r.t, err)
		synctest.Wait()
		r.equal("interest", r.Conns()[0].InterestOps, 0)
		r.equal("shed connections", r.Shed(100), 0)
		r.equal("end of a drain", r.drain(r.t.Context())(), 0)
		answer, _ := io.ReadAll(word)
		r.equal("is answered", len(answer) > 0, true)
		r.settle()
		r.equal("packets", r.totals().Received, 1)
		r.equal("dropped connections", r.metrics.ConnectionDropCount.Count(), 0)
		r.equal("traffic", r.flows(), []string{"gtmk "})
	})
}

func TestTraceMaskMayArriveLater(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		word, _ := r.pipe(r.plain, "192.0.2.1")
		defer word.Close()
		for _, part := range []string{"stmk", "\x00\x00\x00\x00", "\x00\x00\x00\x07"} {
			_, err := word.Write([]byte(part))
			require.NoError(r.t, err)
		}
		answer, _ := io.ReadAll(word)
		r.equal("answer", string(answer), "7")
	})
}

func TestShedEndsConnectionsButNoSessions(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		c := r.connect()
		for range 500 {
			r.equal("shed with 0 percent", r.Shed(0), 0)
		}
		r.equal("shed with 100 percent", r.Shed(100), 1)
		r.equal("shed again", r.Shed(100), 0)
		r.settle()
		c.want("afterwards", "end")
		r.equal("sessions", r.replica.Sessions().Len(), 1)
		other := r.connect()
		Abort(&other.conn().rc)
		r.settle()
		other.want("after Abort", "end")
	})
}

// flows returns the operation and the target of all traffic so far.
func (r *rig) flows() (all []string) {
	for _, interval := range r.Traffic().Report(time.Now(), traffic.History).Past {
		for _, f := range interval.Flows {
			all = append(all, fmt.Sprint(f.Op, " ", f.Target))
		}
	}
	slices.Sort(all)
	return all
}

func TestTrafficHasEachRequestOnce(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		c := r.connect().login("alice")
		c.send(createFrame(1, "/w"), getFrame(2, "/first"), syncFrame(3), getFrame(4, "/second"))
		c.send(watchFrame(5, "/direct"))
		r.equal("traffic", r.flows(), []string{"auth ", "create /w", "createSession ",
			"exists /direct", "getData /first", "getData /second", "sync /"})
	})
}

func TestVisitorNeedsNoLoginIfAnonymousAccessIsAllowed(t *testing.T) {
	for _, allowed := range []bool{false, true} {
		withRig(t, func(c *conf.Config) {
			c.Auth.Enforce, c.Auth.EnforceSchemes = true, []string{"digest"}
			if allowed {
				c.Admin.Anonymous = conf.AnonymousAllow
			}
		}, func(r *rig) {
			nc, err := r.DialLocal(netip.MustParseAddrPort("192.0.2.1:1"), nil)
			require.NoError(r.t, err)
			c := r.clientOn(nc, "").open(rigTimeout)
			c.send(getFrame(1, "/"))
			r.equal("is closed", c.isClosed(), !allowed)
			leaves := r.connect()
			leaves.send(closeFrame(1))
			leaves.want("a client that leaves without a login", "1 OK", "end")
			r.stop()
			_, err = r.DialLocal(netip.MustParseAddrPort("192.0.2.1:1"), nil)
			r.equal("is refused after the stop", err != nil, true)
		})
	}
}

func TestRateOfAnIdentityBeginsWithTheLogin(t *testing.T) {
	withRig(t, func(c *conf.Config) { c.ClientLimits.IdentityRequests.Max = 10 }, func(r *rig) {
		c := r.connect()
		c.send(checksFrame(1, 100))
		c.want("without an identity", "1 OK")
		c.login("alice").login("alice").owe(5000)
		r.equal("identities", len(c.conn().rc.IDs), 2)
		r.equal("first identity", c.conn().rc.IDs[0], proto.ID{Scheme: "ip", ID: "192.0.2.1"})
		c.send(getFrame(2, "/"))
		c.want("with one", "2 APIERROR")
	})
}

func TestFailedLoginsAreLoggedOnceAMinute(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		s := &saslServer{failureLog: loglimit.Limiter{Period: time.Minute}, log: r.env.Log}
		for _, wait := range []proto.Millis{0, 1, 1, 60_000} {
			r.stall(wait)
			s.logFailure(&conn{}, errors.New("wrong password"))
		}
		var skipped []any
		for _, entry := range r.logs.FilterMessageSnippet("SASL").All() {
			skipped = append(skipped, entry.ContextMap()["more failures since the last message"])
		}
		r.equal("skipped failures in each line", skipped, []any{nil, 2})
	})
}

func TestNamesOfUsersAreShortened(t *testing.T) {
	for _, c := range []struct {
		name        string
		host, realm bool
		want        string
	}{
		{"u/h@R", false, false, "u/h@R"},
		{"u/h@R", true, false, "u@R"},
		{"u/h@R", false, true, "u/h"},
		{"u", false, false, "u"},
	} {
		assert.Equal(t, c.want, localName(c.name, c.host, c.realm), "%+v", c)
	}
}

func TestFullAuditLogWakesTheLoopWhenItIsWritten(t *testing.T) {
	a, woken := &AuditLog{wake: make(chan struct{}, 1)}, false
	for _, events := range []int{maxAuditEvents, maxAuditEvents - 1, maxAuditEvents} {
		a.pending, woken = make([]audit.Event, events), false
		a.flush()
		a.flush()
		wasFull, ended := a.Full(), make(chan struct{})
		close(ended)
		a.Run(ended, func() { woken = true })
		if want := events == maxAuditEvents; wasFull != want || woken != want || a.Full() {
			t.Errorf("%d events: got full %t, woken %t and still full %t; want %t, %t and false",
				events, wasFull, woken, a.Full(), want, want)
		}
	}
}

// A connection that has gone must not keep the room of its requests.
func TestWritesOfClosedConnectionsLeaveTheWindow(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		light, flood, waits := r.connect(), r.connect(), r.connect()
		light.send(getFrame(1, "/"))
		r.equal("is tight after a small read", r.turns.HasLightClient(), true)
		r.holdsCommit = true
		flood.send(setFrame(1, "/", 900_000))
		waits.send(setFrame(1, "/", 900_000))
		r.equal("writes in flight", len(r.txns), 1)
		flood.hangUp()
		r.equal("writes in flight after the first client has gone", len(r.txns), 2)
		light.send(setFrame(2, "/", 900_000))
		light.conn().abort()
		r.settle()
		r.equal("waiting writes after their connection has ended", r.turns.Waiting(), 0)
		r.release()
		waits.send(setFrame(2, "/", 900_000))
		waits.want("in the end", "1 OK", "2 OK")
	})
}

func TestClientThatReadsNothingIsHeldUpAndThenClosed(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		c := r.connect()
		c.send(setFrame(1, "/", readHighWater))
		open := c.reads.Close(r.t)
		defer open()
		c.send(pingFrame()) // the last frame that it reads
		c.send(createFrame(2, "/a"), getFrame(3, "/"))
		c.send(createFrame(4, "/b"))
		r.equal("has executed a later write", r.has("/b"), false)
		r.pass(rigTimeout + rigTick)
		r.equal("sessions", r.replica.Sessions().Len(), 0)
		r.equal("connections while the last replies wait", r.totals().Connections, 1)
		r.pass(5000)
		r.equal("connections afterwards", r.totals().Connections, 0)
	})
}

func TestDrainWaitsForUnreadReplies(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		c := r.connect()
		open := c.reads.Close(r.t)
		defer open()
		c.send(pingFrame()) // the last frame that it reads
		c.send(createFrame(1, "/a"))
		r.drain(r.t.Context())
		r.pass(50)
		open()
		r.pass(quietTime + 1)
		c.want("after it has read", "-2 OK", "1 OK", "end")
		r.pass(1)
	})
}

func TestRequestOfExactlyTheLimitIsTaken(t *testing.T) {
	size := len(setFrame(1, "/", 100))
	withRig(t, func(c *conf.Config) { c.Limits.MaxBuffer = size }, func(r *rig) {
		c := r.dial()
		for _, b := range zktest.Encode([][]byte{connectFrame(rigTimeout)}) {
			c.write([]byte{b})
		}
		r.settle()
		r.equal("answers to a handshake in single bytes", len(c.take()), 1)
		c.send(setFrame(1, "/", 100))
		c.send(setFrame(2, "/", 101))
		c.want("at and over the limit", "1 OK", "end")
		r.connect().write([]byte{255, 255, 255, 255})
		r.dial().write([]byte("GET / HTTP/1.1\r\n"))
		r.connect().hangUp()
		r.equal("warnings about the size", r.logs.FilterMessageSnippet("jute.maxbuffer").Len(), 1)
		r.equal("warnings about the protocol", r.logs.FilterMessageSnippet("protocol").Len(), 2)
	})
}

func TestRefusedHandshakeExecutesNoRequests(t *testing.T) {
	withRig(t, func(c *conf.Config) {
		c.Throttle.ConnTokens, c.Throttle.ConnFillTime = 1, time.Hour
	}, func(r *rig) {
		expired := proto.ConnectRequest{Timeout: 4000, SessionID: 5, Passwd: make([]byte, 16)}
		r.dial().send(expired.Append(nil), createFrame(1, "/a"))
		r.equal("packets", r.totals().Received, 1)
		throttled := r.dial()
		throttled.send(connectFrame(rigTimeout))
		throttled.want("without a token", "end")
		r.equal("rejections", r.metrics.ConnectionRejected.Count(), 1)
		r.equal("deficit", r.metrics.ConnectionTokenDeficit.Sum(), 1)
	})
}

func TestCostlyReadsMakeAClientBusy(t *testing.T) {
	// Requests that exceed the first buffer make the reader take the rest of its input at once.
	longPath := &proto.PathRequest{Path: "/" + strings.Repeat("x", firstReadBuffer)}
	for name, c := range map[string]struct {
		frame []byte
		times int
		busy  bool
	}{
		"a small read":     {getFrame(1, "/missing"), 1, false},
		"many small reads": {getFrame(1, longPath.Path), 200, true},
		"counts of nodes":  {zktest.Request(1, proto.OpGetAllChildrenNumber, longPath), 5, true},
		"a large answer":   {getFrame(1, "/"), 1, true},
		"many pings":       {pingFrame(), 2000, false},
	} {
		withRig(t, nil, func(r *rig) {
			r.connect().send(setFrame(1, "/", 40_000))
			client := r.connect()
			client.send(slices.Repeat([][]byte{c.frame}, c.times)...)
			r.equal(name+": replies", len(client.take()), c.times)
			r.equal(name+": is busy", client.conn().IsBusy(), c.busy)
		})
	}
}

func TestSessionWithManyEphemeralsPausesForALightClient(t *testing.T) {
	ephemerals := func(prefix string, n int) []byte {
		node := zktest.Create(prefix, proto.EphemeralSequential)
		create := zktest.Request(0, proto.OpCreate, node)
		return multiFrame(1, proto.OpMulti, slices.Repeat([][]byte{create}, n)...)
	}
	withRig(t, nil, func(r *rig) {
		light, c := r.connect(), r.connect()
		r.connect().send(ephemerals("/ended", 2100), closeFrame(2))
		for _, n := range []int{2100, 200} {
			light.send(getFrame(1, "/"))
			c.send(ephemerals("/e", n))
			c.want("before the pause", "1 OK")
		}
		c.send(ephemerals("/e", 100))
		r.pass(99)
		c.want("during the pause")
		r.pass(1)
		c.want("after it", "1 OK")
	})
}

func TestSessionWithManyEphemeralsNeedsNoPauseAlone(t *testing.T) {
	create := zktest.Request(0, proto.OpCreate, zktest.Create("/e", proto.EphemeralSequential))
	withRig(t, nil, func(r *rig) {
		c := r.connect()
		r.pass(rigTimeout / 2) // its handshake has made it a light client
		for _, n := range []int{2100, 200, 100} {
			c.send(multiFrame(1, proto.OpMulti, slices.Repeat([][]byte{create}, n)...))
			c.want("without a light client", "1 OK")
		}
	})
}

func TestTrafficNamesTheFirstLoginOfAClient(t *testing.T) {
	ip, super := proto.ID{Scheme: "ip", ID: "192.0.2.1"}, proto.ID{Scheme: "super"}
	for want, ids := range map[string][]proto.ID{
		"":           {ip, super},
		"sasl:alice": {ip, super, {Scheme: "sasl", ID: "alice"}, {Scheme: "x509", ID: "CN=bob"}},
	} {
		c := &conn{}
		c.rc.IDs = ids
		assert.Equal(t, want, c.trafficClient().Identity, "%v", ids)
	}
}

func TestPipelineOfReadsDoesNotFillTheMemory(t *testing.T) {
	const size = 100_000
	withRig(t, nil, func(r *rig) {
		c, path := r.connect(), "/"+strings.Repeat("x", firstReadBuffer)
		c.send(createFrame(1, path), setFrame(2, path, size))
		open := c.reads.Close(r.t)
		defer open()
		c.send(pingFrame()) // the last frame that it reads
		c.take()
		c.send(slices.Repeat([][]byte{getFrame(3, path)}, 20)...)
		r.equal("unsent replies", c.conn().UnsentBytes()/size, readHighWater/size+1)
		open()
		r.settle()
		r.equal("replies", len(c.take()), 20)
	})
}

func TestPipelineOfWritesKeepsToTheThrottle(t *testing.T) {
	withRig(t, func(c *conf.Config) { c.Throttle.MaxRequests = 3 }, func(r *rig) {
		c := r.connect()
		r.holdsCommit = true
		c.send(slices.Repeat([][]byte{setFrame(1, "/", firstReadBuffer)}, 10)...)
		r.equal("in flight", r.totals().Outstanding, 3)
		c.conn().abort()
		r.settle()
		r.equal("in flight after the end of the connection", r.totals().Outstanding, 0)
	})
}

func TestLoginBehindAReadIsAnswered(t *testing.T) {
	for op, body := range map[proto.OpCode]zktest.Body{
		proto.OpAuth: &proto.AuthPacket{Scheme: "ip"},
		proto.OpSASL: &proto.TokenRecord{},
	} {
		withRig(t, nil, func(r *rig) {
			c := r.connect()
			c.send(getFrame(1, "/"), zktest.Request(2, op, body))
			c.want(op.String(), "1 OK", "2 OK")
			r.equal("unsent bytes", c.conn().UnsentBytes(), 0)
		})
	}
}

func TestTargetOfAMultiIsNoCheck(t *testing.T) {
	check := zktest.Request(0, proto.OpCheck, &proto.PathVersion{Path: "/check"})
	ttl := proto.CreateTTLRequest{TTL: 5000}
	ttl.Path, ttl.ACL, ttl.Flags = "/ttl", zktest.OpenACL, proto.PersistentTTL
	for _, c := range []struct {
		parts [][]byte
		want  []string
	}{
		{[][]byte{check}, []string{"/check"}},
		{[][]byte{check, setFrame(0, "/a", 0), check}, []string{"/a"}},
		{[][]byte{getFrame(0, "/a"), getFrame(0, "/b")}, []string{"/a", "/b"}},
		{[][]byte{zktest.Request(0, proto.OpCreateTTL, &ttl), setFrame(0, "/a", 30)},
			[]string{"/a", "/ttl"}},
	} {
		const header = 8
		req := replica.Request{Op: proto.OpMulti}
		req.Body = multiFrame(0, req.Op, c.parts...)[header:]
		got := map[string]bool{}
		for range 200 {
			got[targetOf(&req).Name] = true
		}
		assert.Equal(t, c.want, slices.Sorted(maps.Keys(got)), "the targets")
	}
}

func TestTargetOfRestoredWatchesIsTheirFirstPath(t *testing.T) {
	lists := proto.SetWatches{RelativeZxid: 1<<32 | 5, ChildWatches: []string{"/a", "/b"}}
	got := targetOf(&replica.Request{Op: proto.OpSetWatches, Body: lists.Append(nil)})
	if got.Name != "/a" {
		t.Errorf("got %q, want /a", got.Name)
	}
}

func TestPortsFollowTheServersLine(t *testing.T) {
	a, b := proto.HostPort{Host: "a", Port: 1}, proto.HostPort{Host: "b", Port: 2}
	from := quorum.Member{Client: a, SecureClient: b}
	for name, c := range map[string]struct {
		to            quorum.Member
		plain, secure bool
	}{
		"the same ports": {from, false, false},
		"no port at all": {quorum.Member{}, false, false},
		"no secure port": {quorum.Member{Client: a}, false, true},
		"no plain port":  {quorum.Member{SecureClient: b}, true, false},
	} {
		withRig(t, nil, func(r *rig) {
			plain, secure := &closableListener{}, &closableListener{}
			r.plain.listener, r.secure.listener = plain, secure
			r.MovePorts(&from, &c.to)
			synctest.Wait()
			r.equal(name+": closed", []bool{plain.closed, secure.closed}, []bool{c.plain, c.secure})
		})
	}
}

type closableListener struct {
	net.Listener
	closed bool
}

func (l *closableListener) Close() error {
	l.closed = true
	return nil
}

func TestFailedAcceptIsRepeated(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		r.plain.accept(&failingListener{errs: []error{errors.New("too many files"), net.ErrClosed}})
		r.equal("pause", r.env.Now(), 50)
		r.equal("warnings", r.logs.FilterMessageSnippet("cannot accept").Len(), 1)
	})
}

type failingListener struct {
	net.Listener
	errs []error
}

func (l *failingListener) Accept() (net.Conn, error) {
	err := l.errs[0]
	l.errs = l.errs[1:]
	return nil, err
}

func TestErrorOfAPortNamesItsSetting(t *testing.T) {
	for line, want := range map[string]string{
		"server.1=a:1:2":     "[clientPort secureClientPort]",
		"server.1=a:1:2;3":   "[server.1 secureClientPort]",
		"server.1=a:1:2;;4":  "[clientPort server.1]",
		"server.2=a:1:2;3;4": "[clientPort secureClientPort]",
	} {
		withRig(t, func(c *conf.Config) {
			asMember(c)
			c.Quorum.ServerID = 1
			c.Quorum.Config = mustParseConfig(t, line)
		}, func(r *rig) { r.equal(line, []string{r.plain.key, r.secure.key}, want) })
	}
}

func mustParseConfig(t *testing.T, text string) quorum.Config {
	c, err := quorum.ParseConfig(text)
	require.NoError(t, err)
	return *c
}
