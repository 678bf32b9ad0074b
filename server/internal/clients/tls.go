package clients

import (
	"crypto/tls"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/security/certs"
	"zebu/internal/sys/sock"
)

// slowHandshake is the time after which a handshake no longer counts for the limit on handshakes.
// Clients that do not continue their handshakes must not delay others.
const slowHandshake = time.Second

// clientTLS accepts TLS connections of clients.
type clientTLS struct {
	source *certs.Source
	// handshakes has an element for each handshake under way. A handshake begins when the client's
	// first message has arrived. Without the limit, many clients that return at the same time would
	// slow each other down until all of them give up.
	handshakes chan struct{}
	inProgress atomic.Int64 // all handshakes, including those that wait and slow ones
}

// newClientTLS returns nil if no client can use TLS.
func newClientTLS(cfg *conf.Config, log *zap.Logger) (*clientTLS, error) {
	if !cfg.ClientTLS() {
		return nil, nil
	}
	source, err := certs.New(cfg.ClientCerts(), log)
	if err != nil {
		return nil, err
	}
	limit := cfg.Client.MaxHandshakes
	if limit <= 0 {
		limit = math.MaxInt32
	}
	return &clientTLS{source: source, handshakes: make(chan struct{}, limit)}, nil
}

// begin waits until the handshake of c may begin. The result ends it. It returns an error if the
// client has given up meanwhile, because its handshake would only delay the others.
func (t *clientTLS) begin(c *conn, below *belowTLS) (end func(), err error) {
	select {
	case t.handshakes <- struct{}{}:
	default:
		c.env.Metrics.TLSHandshakeExceeded.Inc()
		select {
		case t.handshakes <- struct{}{}:
		case <-c.env.Stopped():
			return nil, net.ErrClosed
		}
		if err := below.checkOpen(); err != nil {
			<-t.handshakes
			return nil, err
		}
	}
	end = sync.OnceFunc(func() { <-t.handshakes })
	time.AfterFunc(slowHandshake, end)
	return end, nil
}

// secure starts TLS on a connection if the client uses it. On the secure client port, that is an
// error otherwise.
func (c *conn) secure() error {
	t := c.set.security.tls
	portAllowsTLS := c.port.tls || c.env.Config.Client.PortUnification
	if t == nil || !portAllowsTLS {
		c.countPlain()
		return nil
	}
	isTLS, err := c.detectTLS()
	switch {
	case isTLS && c.env.Config.Client.DropEarly && !c.set.service.Await(c.env.Stopped()):
		c.env.Metrics.CnxnClosedWithoutZkServerRunning.Inc()
		return errNotReady
	case isTLS:
		t.inProgress.Add(1)
		err = c.startTLS()
		t.inProgress.Add(-1)
	case !c.port.tls:
		c.countPlain()
		return deadlineOr(err)
	case err == nil:
		err = tls.RecordHeaderError{Msg: "the client speaks plain text"}
	}
	if err != nil && !c.env.Stopping() {
		reason := t.source.HandshakeFailed(c.remote.String(), err)
		if isTLS || reason != certs.ReasonClosed {
			err = errTLSFailed + closeCause(" ("+reason+")")
		}
		c.env.Metrics.UnsuccessfulHandshake.Inc()
		c.set.counts.authFailed.Add(1)
	}
	return err
}

// detectTLS reads the first bytes of a connection into the read buffer and reports whether they are
// TLS.
func (c *conn) detectTLS() (bool, error) {
	for {
		if isTLS, enough := certs.IsTLS(c.in); enough {
			return isTLS, nil
		}
		if err := c.fill(); err != nil {
			return false, err
		}
	}
}

// startTLS makes the handshake. After that, the client has the identity of its certificate.
func (c *conn) startTLS() error {
	below := &belowTLS{
		Conn:       c.raw,
		writer:     sock.NewWriter(c.raw),
		recordStep: c.recordStep,
		backlog:    &c.backlog,
	}
	c.backlog.add(c.in)
	c.in = nil
	config := c.set.security.tls.source.ServerConfig()
	current := config.GetConfigForClient
	end := func() {}
	config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		finish, err := c.set.security.tls.begin(c, below)
		if err != nil {
			return nil, err
		}
		end = finish
		if err := c.limitTime(); err != nil {
			return nil, err
		}
		return current(hello)
	}
	nc := tls.Server(below, config)
	err := nc.Handshake()
	end()
	if err != nil {
		return err
	}
	c.mu.Lock()
	c.nc, c.sock, c.below = framedTLS{nc, below}, nil, below
	c.mu.Unlock()
	if shown := nc.ConnectionState().PeerCertificates; len(shown) > 0 {
		name, err := certs.SubjectName(shown[0].RawSubject)
		if err != nil {
			return err
		}
		c.identity.certIDs = c.set.security.auth.certIDs(name)
		c.addIDs(c.identity.certIDs)
	}
	return c.limitTime()
}

// limitTime sets the time in which the client must finish the next step before it has a session.
func (c *conn) limitTime() error {
	return c.raw.SetReadDeadline(time.Now().Add(c.env.Config.Client.HandshakeTimeout))
}

// countPlain counts a connection without TLS.
func (c *conn) countPlain() {
	if c.remote.Addr().IsLoopback() {
		c.set.counts.plainLocal.Add(1)
	} else {
		c.set.counts.plainRemote.Add(1)
	}
}
