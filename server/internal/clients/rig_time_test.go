package clients

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"zebu/conf"
	"zebu/proto"
	"zebu/replica"
	"zebu/test/harness/certstest"
	"zebu/test/harness/zktest"
)

// resumeTime is a little more than a reader waits for a loop that seems stalled.
const resumeTime = 210

func TestReaderOfAStalledMemberSendsItsClientAway(t *testing.T) {
	for role, limit := range map[proto.PeerState]proto.Millis{
		proto.Following: 3000 / 4,
		proto.Leading:   3000 * 2 / 3,
	} {
		withRig(t, asMember, func(r *rig) {
			r.SetRole(role)
			asks, silent, sessionless := r.dial().open(3000), r.dial().open(3000), r.dial()
			for _, step := range []struct {
				stall        proto.Millis
				asks, silent []string
			}{{limit, []string{"1 OK"}, nil}, {1, []string{"end"}, []string{"end"}}} {
				r.stall(step.stall)
				when := fmt.Sprint(role, " after ", r.env.Now())
				asks.write(zktest.Encode([][]byte{getFrame(1, "/")}))
				asks.want(when, step.asks...)
				r.CloseOverdue(r.env.Now())
				synctest.Wait()
				silent.want(when, step.silent...)
			}
			sessionless.want("without a session")
			r.stall(r.progress.Limit - limit)
			sessionless.write(zktest.Encode([][]byte{connectFrame(3000)}))
			r.stall(resumeTime)
			sessionless.want("a handshake", "end")
		})
	}
}

func TestSessionLeasesKeepConnectionsAfterASuspension(t *testing.T) {
	withRig(t, asMember, func(r *rig) {
		r.SetRole(proto.Following)
		r.SetUsesLeases(true)
		c := r.dial().open(3000)
		r.stall(3000 / 2)
		r.CloseOverdue(r.env.Now())
		synctest.Wait()
		c.want("while the session is not in danger")
		r.stall(1)
		r.Resume(r.env.Now())
		c.write(zktest.Encode([][]byte{getFrame(1, "/")}))
		c.want("after the danger has passed", "1 OK")
		r.CloseOverdue(r.env.Now())
		synctest.Wait()
		c.want("while the loop is still late", "end")
	})
}

func TestLongSessionsOutlastASuspensionOfTheProcess(t *testing.T) {
	for _, hangs := range []bool{false, true} {
		withRig(t, asMember, func(r *rig) {
			r.SetRole(proto.Following)
			asks, silent := r.dial().open(40_000), r.dial().open(40_000)
			r.stall(r.progress.Limit + 1)
			asks.write(zktest.Encode([][]byte{getFrame(1, "/")}))
			r.CloseOverdue(r.env.Now())
			asks.want("before the loop has run")
			if !hangs {
				r.settle()
			}
			r.stall(resumeTime)
			silent.want("without a request")
			if !hangs {
				asks.want("after the loop has run", "1 OK")
				return
			}
			asks.want("while the loop hangs", "end")
			r.CloseStalled()
			synctest.Wait()
			silent.want("while the loop hangs", "end")
		})
	}
}

func TestReaderOfAStalledStandaloneServerWaits(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		c, read := r.connect(), zktest.Encode([][]byte{getFrame(1, "/")})
		r.stall(r.progress.Limit)
		c.write(read)
		c.want("at the limit", "1 OK")
		r.stall(1)
		r.CloseOverdue(r.env.Now())
		c.write(read)
		c.want("after it")
		r.stall(1000)
		r.equal("last activity", c.conn().lastActivity(), r.env.Now())
		r.settle()
		c.want("when the loop runs again", "1 OK")
		r.pass(100)
		r.equal("last activity afterwards", c.conn().lastActivity(), r.env.Now()-100)
	})
}

func TestActiveClientsAreReportedWithoutATick(t *testing.T) {
	withRig(t, asMember, func(r *rig) {
		c := r.connect()
		touch := func() int64 {
			r.TouchActive(r.replica, r.env.Now())
			return c.conn().activity.reported
		}
		for range 3 {
			r.stall(replica.TouchInterval - 1)
			c.send(pingFrame())
			c.send(pingFrame())
			at := r.env.Now()
			r.equal("is reported within the interval", touch() == int64(at), false)
			r.equal("connections to report", len(r.active.conns), 1)
			r.stall(1)
			r.equal("reported activity", touch(), at)
		}
	})
	withRig(t, nil, func(r *rig) {
		r.connect()
		r.equal("connections to report without leases", len(r.active.conns), 0)
	})
}

func TestSessionLivesWhileItsWriteWaitsForRoom(t *testing.T) {
	withRig(t, func(c *conf.Config) { c.Throttle.MaxRequests = 1 }, func(r *rig) {
		first, c := r.connect(), r.dial().open(500)
		r.holdsCommit = true
		first.send(createFrame(1, "/a"))
		c.send(createFrame(1, "/b"))
		r.pass(1000)
		r.release()
		r.pass(400)
		c.want("after the wait", "1 OK")
		r.pass(300)
		c.want("after its timeout", "end")
	})
}

func TestOnlyConnectionsWithoutASessionHaveADeadline(t *testing.T) {
	withRig(t, func(c *conf.Config) { c.Client.HandshakeTimeout = time.Second }, func(r *rig) {
		silent, partial, c := r.dial(), r.dial(), r.connect()
		partial.write(zktest.Encode([][]byte{connectFrame(rigTimeout)})[:10])
		r.dial().hangUp()
		r.pass(999)
		r.equal("connections before the deadline", r.totals().Connections, 3)
		r.pass(1)
		silent.want("without input", "end")
		partial.want("with half a handshake", "end")
		c.want("with a session")
		r.equal("expired connections", r.metrics.SessionlessConnectionsExpired.Count(), 2)
	})
}

func TestHandshakeWaitsAMomentForALeader(t *testing.T) {
	withRig(t, asMember, func(r *rig) {
		r.service.Set(false)
		c := r.dial()
		c.send(connectFrame(rigTimeout), getFrame(1, "/"))
		r.pass(200)
		c.want("without a leader")
		r.service.Set(true)
		r.settle()
		r.equal("answers to the handshake and the read behind it", len(c.take()), 2)
	})
}

func TestMalformedInputEndsTheConnectionAfterEarlierReplies(t *testing.T) {
	for name, frame := range map[string][]byte{
		"a short header":       {1, 2, 3},
		"an auth packet":       zktest.Request(2, proto.OpAuth, nil),
		"a SASL token":         zktest.Request(2, proto.OpSASL, nil),
		"an unknown operation": zktest.Request(2, 77, nil),
	} {
		for _, earlier := range [][]byte{getFrame(1, "/"), createFrame(1, "/a")} {
			withRig(t, nil, func(r *rig) {
				c := r.connect()
				c.send(earlier, frame)
				if name == "an unknown operation" {
					c.want(name, "1 OK", "2 UNIMPLEMENTED", "end")
				} else {
					c.want(name, "1 OK", "end")
				}
				r.equal("connections", r.totals().Connections, 0)
			})
		}
	}
	withRig(t, nil, func(r *rig) {
		c := r.dial()
		c.send([]byte{1})
		c.want("a malformed handshake", "end")
		r.equal("connections", r.totals().Connections, 0)
	})
}

// drain starts Drain. The result says when it has returned, or is -1.
func (r *rig) drain(ctx context.Context) (endedAt func() proto.Millis) {
	done := make(chan proto.Millis, 1)
	go func() {
		r.Drain(ctx)
		done <- r.env.Now()
	}()
	synctest.Wait()
	return func() proto.Millis {
		select {
		case at := <-done:
			return at
		default:
			return -1
		}
	}
}

func TestDrainWaitsForAPause(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		idle, writes := r.connect(), r.connect()
		r.holdsCommit = true
		writes.send(createFrame(1, "/a"))
		endedAt := r.drain(r.t.Context())
		later := r.dial()
		r.pass(quietTime - 1)
		idle.want("before a pause")
		r.pass(1)
		idle.want("after a pause", "end")
		r.pass(20)
		writes.want("with a write in flight")
		r.release()
		r.pass(quietTime - 1)
		writes.want("after the reply", "1 OK")
		r.pass(1)
		writes.want("after a pause", "end")
		r.pass(1)
		r.equal("end of the drain", endedAt(), r.env.Now())
		later.want("a later connection")
	})
}

func TestDrainEndsClientsThatNeverPause(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		c := r.connect()
		r.drain(r.t.Context())
		for range pauseWait / 2 {
			c.send(getFrame(1, "/"))
			c.want("while the server waits for a pause", "1 OK")
			r.pass(2)
		}
		c.send(createFrame(2, "/a"))
		c.want("afterwards", "end")
		r.equal("executed", r.has("/a"), false)
		r.pass(1)
	})
}

func TestDrainAnswersWhatIsInFlightWhenItTakesNoMore(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		c := r.connect()
		r.holdsCommit = true
		c.send(createFrame(1, "/a"))
		r.drain(r.t.Context())
		r.pass(pauseWait + 1)
		c.send(createFrame(2, "/b"))
		c.want("with a write in flight")
		r.release()
		c.want("after its commit", "1 OK", "end")
		r.equal("has executed the later write", r.has("/b"), false)
		r.pass(1)
	})
}

func TestDrainGivesUp(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		c := r.connect()
		r.holdsCommit = true
		c.send(createFrame(1, "/a"))
		ctx, cancel := context.WithCancel(r.t.Context())
		endedAt := r.drain(ctx)
		r.pass(200)
		c.want("with a write in flight")
		cancel()
		r.pass(1)
		c.want("when the time is up", "end")
		r.equal("end of the drain", endedAt(), 201)
	})
}

// rigTLS returns the configuration of a client, and what gives a rig its secure port.
func rigTLS(t *testing.T) (client *tls.Config, withTLS func(*conf.Config)) {
	client = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "127.0.0.1"}
	client.CurvePreferences = []tls.CurveID{tls.X25519}
	return client, func(c *conf.Config) {
		authority := certstest.Authority(t, "Test CA")
		dir := certstest.Dir(t, certstest.Server(t, authority, "127.0.0.1"), authority)
		c.Client.SecureAddr = conf.Address("127.0.0.1", 0)
		c.SSL.KeyStore.Location, c.SSL.TrustStore.Location = dir, dir
		client.RootCAs.AddCert(authority.Cert)
		client.Certificates = append(client.Certificates, certstest.Client(t, authority, "a").TLS())
	}
}

// withTLSRig runs a test with a secure port. dial connects to a port, and begins a handshake.
func withTLSRig(
	t *testing.T, change func(*conf.Config), test func(r *rig, dial func(*port) *rigClient),
) {
	t.Helper()
	client, withTLS := rigTLS(t)
	withRig(t, func(c *conf.Config) {
		withTLS(c)
		change(c)
	}, func(r *rig) {
		test(r, func(p *port) *rigClient {
			nc, addr := r.pipe(p, "192.0.2.1")
			return r.clientOn(tls.Client(nc, client), addr)
		})
	})
}

func TestSecureConnectionsAreDroppedEarlyOnlyWithoutALeader(t *testing.T) {
	for _, c := range []struct{ option, serves, dropped bool }{
		{true, false, true}, {true, true, false}, {false, false, false},
	} {
		withTLSRig(t, func(cfg *conf.Config) {
			cfg.Client.DropEarly, cfg.Client.PortUnification = c.option, true
		}, func(r *rig, dial func(*port) *rigClient) {
			r.service.Set(c.serves)
			secure, plain := dial(r.secure), r.dial()
			plain.write([]byte{0, 0, 0, 44, 0, 0, 0, 0})
			r.pass(400)
			what := fmt.Sprintf("%+v: ", c)
			r.equal(what+"is closed", secure.isClosed(), c.dropped)
			counted := r.metrics.CnxnClosedWithoutZkServerRunning.Count() == 1
			r.equal(what+"is counted", counted, c.dropped)
			r.equal(what+"failed handshakes", r.metrics.UnsuccessfulHandshake.Count(), 0)
			plain.want(what + "plain text")
			r.equal(what+"connections without TLS", r.totals().NonMTLSRemote, 1)
		})
	}
}

func TestHandshakeThatStopsGivesUpItsPlace(t *testing.T) {
	withTLSRig(t, func(c *conf.Config) {
		c.Client.MaxHandshakes, c.Client.HandshakeTimeout = 1, 1500*time.Millisecond
	}, func(r *rig, dial func(*port) *rigClient) {
		dial(r.secure).open(rigTimeout)
		r.equal("is secure", r.Conns()[0].Secure, true)
		r.equal("places after a handshake", len(r.Handshakes()), 0)

		nc, _ := r.pipe(r.secure, "192.0.2.2")
		defer nc.Close()
		go func() { _ = tls.Client(deafConn{nc}, &tls.Config{ServerName: "x"}).Handshake() }()
		synctest.Wait()
		next := dial(r.secure)
		r.pass(999)
		r.equal("handshakes in progress", r.totals().TLSHandshakes, 2)
		r.pass(2)
		r.equal("handshakes after a second", r.totals().TLSHandshakes, 1)
		r.pass(1400)
		next.open(rigTimeout) // the wait does not count for its deadline
		nc.Close()
		r.settle()
		r.equal("failed handshakes", r.metrics.UnsuccessfulHandshake.Count(), 1)
		r.equal("failed authentications", r.totals().AuthFailed, 1)
	})
}

func TestPlainPortHasTLSOnlyWithUnification(t *testing.T) {
	for _, unified := range []bool{false, true} {
		withTLSRig(t, func(c *conf.Config) { c.Client.PortUnification = unified },
			func(r *rig, dial func(*port) *rigClient) {
				r.equal("a TLS client is closed", dial(r.plain).isClosed(), !unified)
				r.connect()
			})
	}
}

// deafConn is a connection whose client stops after its first message.
type deafConn struct{ net.Conn }

func (deafConn) Read([]byte) (int, error) { return 0, io.EOF }
