package clients

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/internal/security/audit"
	"zebu/proto"
	"zebu/replica"
	"zebu/test/harness/zktest"
)

// failingConn is the server's end of a connection on which nothing arrives but an error.
type failingConn struct {
	net.Conn
	err error
}

func (c failingConn) Read([]byte) (int, error) { return 0, c.err }

// Health checks of load balancers reset their connections.
func TestConnectionThatFailsHasNotExpired(t *testing.T) {
	reset := &net.OpError{Op: "read", Net: "tcp", Err: syscall.ECONNRESET}
	for _, err := range []error{io.EOF, reset} {
		for _, c := range []struct{ unified, secure bool }{{}, {unified: true}, {secure: true}} {
			unify := func(cfg *conf.Config) { cfg.Client.PortUnification = c.unified }
			withTLSRig(t, unify, func(r *rig, _ func(*port) *rigClient) {
				to, what := r.plain, fmt.Sprintf("%v, %+v: ", err, c)
				if c.secure {
					to = r.secure
				}
				clientEnd, serverEnd := net.Pipe()
				defer clientEnd.Close()
				r.startConn(to, failingConn{serverEnd, err})
				r.settle()
				r.equal(what+"connections", r.totals().Connections, 0)
				r.equal(what+"expired", r.metrics.SessionlessConnectionsExpired.Count(), 0)
				r.equal(what+"failed TLS", r.metrics.UnsuccessfulHandshake.Count() > 0, c.secure)
			})
		}
	}
}

// countingConn counts the reads that have returned data.
type countingConn struct {
	net.Conn
	reads atomic.Int64
}

func (c *countingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.reads.Add(1)
	}
	return n, err
}

// dialCounted connects to the secure port, and counts the reads below TLS.
func (r *rig) dialCounted(config *tls.Config) (*tls.Conn, *countingConn, string) {
	nc, addr := r.pipe(r.secure, "192.0.2.1")
	below := &countingConn{Conn: nc}
	return tls.Client(below, config), below, addr
}

// An idle connection has a small buffer. If a pipeline passed through that, each few requests would
// need a system call and a batch of their own.
func TestPipelineOverTLSIsAnsweredAtOnce(t *testing.T) {
	config, withTLS := rigTLS(t)
	withRig(t, withTLS, func(r *rig) {
		nc, below, addr := r.dialCounted(config)
		c := r.clientOn(nc, addr).open(rigTimeout)
		const requests = 20
		for range 2 { // the first replies make the client's buffer grow
			below.reads.Store(0)
			c.send(slices.Repeat([][]byte{getFrame(1, "/missing")}, requests)...)
			r.equal("replies", len(c.take()), requests)
		}
		r.equal("writes of the server", below.reads.Load(), 1)
	})
}

func TestAnswerShorterThanALengthArrivesOverTLS(t *testing.T) {
	config, withTLS := rigTLS(t)
	withRig(t, withTLS, func(r *rig) {
		nc, below, _ := r.dialCounted(config)
		defer below.Close()
		_, err := nc.Write(proto.AppendInt64([]byte("stmk"), 7))
		require.NoError(r.t, err)
		answer, _ := io.ReadAll(nc)
		r.equal("answer", string(answer), "7")
	})
}

func TestHandshakesNeedNoLimit(t *testing.T) {
	unlimited := func(c *conf.Config) { c.Client.MaxHandshakes = 0 }
	withTLSRig(t, unlimited, func(r *rig, dial func(*port) *rigClient) {
		dial(r.secure).open(rigTimeout)
		r.equal("delayed handshakes", r.metrics.TLSHandshakeExceeded.Count(), 0)
	})
}

func TestForbiddenTraceMaskIsNotAwaited(t *testing.T) {
	withRig(t, func(c *conf.Config) { c.FourLetterWords = []string{"ruok"} }, func(r *rig) {
		word, _ := r.pipe(r.plain, "192.0.2.1")
		defer word.Close()
		_, err := word.Write([]byte("stmk"))
		require.NoError(r.t, err)
		answer, _ := io.ReadAll(word)
		r.equal("is refused", strings.Contains(string(answer), "whitelist"), true)
	})
}

// muteConn is the server's end of a connection on which writes fail from some time on.
type muteConn struct {
	net.Conn
	fails atomic.Bool
}

func (c *muteConn) Write(p []byte) (int, error) {
	if c.fails.Load() {
		return 0, syscall.EPIPE
	}
	return c.Conn.Write(p)
}

// The client would otherwise get later replies without the lost one.
func TestFailedWriteEndsTheConnection(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		clientEnd, serverEnd := net.Pipe()
		mute := &muteConn{Conn: serverEnd}
		r.startConn(r.plain, mute)
		c := r.clientOn(clientEnd, "").open(rigTimeout)
		mute.fails.Store(true)
		c.send(getFrame(1, "/"))
		c.want("after the failure", "end")
	})
}

func TestRequestsWithoutAPathHaveNoTarget(t *testing.T) {
	const header = 8
	multi := multiFrame(0, proto.OpMulti, setFrame(0, "/a", 0))[header:]
	for name, req := range map[string]replica.Request{
		"no watches":          {Op: proto.OpSetWatches, Body: (&proto.SetWatches{}).Append(nil)},
		"no lists of watches": {Op: proto.OpSetWatches2},
		"an empty multi":      {Op: proto.OpMulti},
		"a multi, cut off":    {Op: proto.OpMulti, Body: multi[:len(multi)-10]},
		"a relative path":     {Op: proto.OpGetData, Body: zktest.Read("a", false).Append(nil)},
	} {
		if got := targetOf(&req).Name; got != "" {
			t.Errorf("%s: got the target %q, want none", name, got)
		}
	}
}

func TestWordThatIsCutOffIsNotAnswered(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		c := r.dial()
		c.write([]byte("stmk\x00\x00"))
		c.hangUp()
		r.equal("connections", r.totals().Connections, 0)
	})
}

// Both frames fit into the first buffer, so no further input makes the reader look at it again.
func TestRequestThatArrivesWithTheHandshakeIsAnswered(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		c := r.dial()
		c.send(connectFrame(rigTimeout), pingFrame())
		r.equal("answers", len(c.take()), 2)
	})
}

func TestOperationBehindACheckOfKeeperIsDecoded(t *testing.T) {
	const header = 8
	check := zktest.Request(0, proto.OpCheckStat, &proto.PathVersion{Path: "/check"})
	multi := multiFrame(0, proto.OpMulti, (&proto.Stat{}).Append(check), setFrame(0, "/a", 0))
	req := replica.Request{Op: proto.OpMulti, Body: multi[header:]}
	if got := targetOf(&req).Name; got != "/a" {
		t.Errorf("got the target %q, want /a", got)
	}
	d := proto.NewDecoder(req.Body)
	ops := describeWrite(req.Op, &d, audit.Event{}).ops
	if len(ops) != 2 || ops[1].event.Path != "/a" {
		t.Errorf("got the audit entries %+v, want the check and one for /a", ops)
	}
}
