package transport

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"zebu/internal/security/certs"
	"zebu/internal/sys/sock"
	"zebu/proto"
)

// TLSOptions configure TLS between servers (docs/reference/tls.md#tls-between-servers).
type TLSOptions struct {
	// Accept has the certificates for connections that other servers open. Dial has those for
	// connections that this server opens. If Dial is nil, these use plain text.
	Accept, Dial *certs.Source
	// AcceptPlain (portUnification) also accepts plain text. A peer that sends nothing within
	// DetectionTimeout counts as one that uses plain text.
	AcceptPlain      bool
	DetectionTimeout time.Duration
	// CheckDialed and CheckAccepted compare the names in the certificate of a peer with its server
	// line in Members, and refuse the peer if they do not match.
	CheckDialed, CheckAccepted bool
	Members                    *Members
}

// TLS encrypts all connections of one server to the others.
type TLS struct {
	o          TLSOptions
	mismatches atomic.Int64
}

// NewTLS returns the value for [Net.TLS].
func NewTLS(o TLSOptions) *TLS { return &TLS{o: o} }

// NameMismatches returns the number of connections whose certificate did not match the server line.
func (t *TLS) NameMismatches() int64 { return t.mismatches.Load() }

// handshakeError is a failure that the source of the certificates has already counted and logged.
type handshakeError struct{ text string }

func (e *handshakeError) Error() string { return e.text }

func isLogged(err error) bool {
	var e *handshakeError
	return errors.As(err, &e)
}

// tlsConn is a connection with TLS.
type tlsConn struct {
	*tls.Conn
	source *certs.Source
	peer   string // for messages
}

// Close closes the connection at once. The method of [tls.Conn] waits for a peer that does not
// read. All messages contain their lengths, so the peer needs no alert to detect an incomplete one.
func (c *tlsConn) Close() error { return c.NetConn().Close() }

// Read explains alerts. With TLS 1.3, the side that dials learns only after its handshake that its
// certificate was refused.
func (c *tlsConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if err != nil && certs.IsRejection(err) {
		err = c.failed(err)
	}
	return n, err
}

func (c *tlsConn) failed(err error) error {
	c.source.HandshakeFailed(c.peer, err)
	text, _ := c.source.Describe(c.peer, err)
	return &handshakeError{text}
}

// handshake makes the TLS handshake. If it fails, the connection is closed.
func (c *tlsConn) handshake(ctx context.Context) (*conn, error) {
	err := c.HandshakeContext(ctx)
	if err == nil {
		return newConn(c), nil
	}
	_ = c.Close()
	if errors.Is(ctx.Err(), context.Canceled) {
		return nil, ctx.Err()
	}
	return nil, c.failed(err)
}

func isEncrypted(c net.Conn) bool {
	_, ok := c.(*tlsConn)
	return ok
}

// dialed starts TLS, if it is configured, on a connection that this server has opened.
func (t *TLS) dialed(
	ctx context.Context, raw net.Conn, id proto.ServerID, a proto.HostPort,
) (*conn, error) {
	if t == nil || t.o.Dial == nil {
		return newConn(raw), nil
	}
	peer := fmt.Sprintf("server %d (%v)", id, a)
	config := t.o.Dial.ClientConfig()
	config.ServerName = a.Host
	verify := config.VerifyConnection
	config.VerifyConnection = func(state tls.ConnectionState) error {
		if err := verify(state); err != nil || !t.o.CheckDialed {
			return err
		}
		return t.checkNames(state.PeerCertificates[0], id)
	}
	return (&tlsConn{tls.Client(raw, config), t.o.Dial, peer}).handshake(ctx)
}

// accepted starts TLS on a connection that a peer has opened, unless the peer uses plain text and
// may do so. deadline is that of the connection.
func (t *TLS) accepted(ctx context.Context, raw net.Conn, deadline time.Time) (*conn, error) {
	if t == nil {
		return expectPlain(newConn(raw))
	}
	if t.o.AcceptPlain {
		buffered, isTLS, err := certs.Detect(raw, min(t.o.DetectionTimeout, time.Until(deadline)))
		if err == nil {
			err = raw.SetDeadline(deadline)
		}
		if err != nil {
			return nil, err
		}
		if !isTLS {
			return &conn{Conn: raw, br: bufio.NewReader(buffered)}, nil
		}
		raw = buffered
	}
	c := tls.Server(raw, t.o.Accept.ServerConfig())
	return (&tlsConn{c, t.o.Accept, raw.RemoteAddr().String()}).handshake(ctx)
}

// expectPlain refuses a peer that begins a TLS handshake. Its first bytes would be read as a server
// id otherwise.
func expectPlain(c *conn) (*conn, error) {
	for n := 1; ; n++ {
		first, err := c.br.Peek(n)
		if err != nil {
			return nil, err
		}
		switch isTLS, enough := certs.IsTLS(first); {
		case isTLS:
			return nil, errors.New("the peer uses TLS, but this server accepts only plain text: " +
				"set portUnification=true and ssl.quorum.*")
		case enough:
			return c, nil
		}
	}
}

// verifyPeer checks the certificate on an accepted connection, after the peer has sent its id.
func (t *TLS) verifyPeer(c *conn, id proto.ServerID) error {
	secure, ok := c.Conn.(*tlsConn)
	if !ok || !t.o.CheckAccepted {
		return nil
	}
	chain := secure.ConnectionState().PeerCertificates
	if len(chain) == 0 {
		return nil // ssl.quorum.clientAuth allows that
	}
	secure.peer = fmt.Sprintf("server %d (%s)", id, sock.Source(c))
	if err := t.checkNames(chain[0], id); err != nil {
		return secure.failed(err)
	}
	return nil
}

// checkNames compares a certificate with the line of a server. A server without a line, or with only
// a wildcard address, must have the certificate of any member.
func (t *TLS) checkNames(cert *x509.Certificate, id proto.ServerID) error {
	hosts := t.o.Members.hosts(id)
	if len(hosts) == 0 {
		// This server's own line may have a wildcard address too.
		if t.o.Accept.IsOwn(cert) || (t.o.Dial != nil && t.o.Dial.IsOwn(cert)) {
			return nil
		}
		hosts = hostsOf(t.o.Members.peers()...)
	}
	err := certs.CheckNames(cert, hosts)
	if err != nil {
		t.mismatches.Add(1)
	}
	return err
}
