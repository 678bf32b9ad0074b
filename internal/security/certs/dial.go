package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"sync/atomic"
)

// Dialer connects to servers with TLS, for programs that are clients only.
type Dialer struct {
	Source *Source
	// AnyName accepts a certificate for another host. Its authority is checked nevertheless.
	AnyName bool
	// TrustSelf accepts the certificate in the source's own key store without further checks. It is
	// for programs that connect to the server whose files they use.
	TrustSelf bool
}

// HandshakeError says why a server and this program cannot use TLS together.
type HandshakeError struct{ text string }

// Error implements error.
func (e *HandshakeError) Error() string { return e.text }

// DialContext connects to addr, which is host:port, and finishes the handshake before ctx ends. If
// the handshake fails, the error is a [HandshakeError].
func (d *Dialer) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	plain, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	conn := tls.Client(plain, d.Config(host))
	if err := conn.HandshakeContext(ctx); err != nil {
		plain.Close()
		return nil, d.Source.handshakeError(err)
	}
	return &dialedConn{Conn: conn, source: d.Source}, nil
}

// Config returns the configuration for connections to a host.
func (d *Dialer) Config(host string) *tls.Config {
	config := d.Source.ClientConfig(host)
	if d.AnyName {
		config = d.Source.ClientConfig()
	}
	if d.TrustSelf {
		d.trustSelf(config)
	}
	return config
}

// trustSelf changes a configuration to accept the certificate in the key store.
func (d *Dialer) trustSelf(config *tls.Config) {
	verify := config.VerifyConnection
	config.VerifyConnection = func(state tls.ConnectionState) error {
		if d.Source.IsOwn(state.PeerCertificates[0]) {
			return nil
		}
		return verify(state)
	}
}

// handshakeError returns a [HandshakeError]. Its text follows the server's address, which the
// caller adds.
func (s *Source) handshakeError(err error) error {
	text, reason := s.describe(err)
	switch {
	case IsRejection(err) && s.options.KeyStore.Location == "":
		text = "requires a certificate: set " + s.options.key("keyStore.location") +
			". Without one, the server must have ssl.clientAuth=want or none"
	case reason == ReasonAuthority && s.options.TrustStore.Location == "":
		text += ": set " + s.options.key("trustStore.location")
	case reason == ReasonClosed:
		text += ": the port may be for plain text"
	}
	return &HandshakeError{text}
}

// StandardConfig returns a configuration that verifies servers by the rules of crypto/tls, as
// etcd's clients do. It is for libraries that set the name of each server themselves. It always
// uses the current key store, but keeps the authorities that are trusted now.
func (d *Dialer) StandardConfig() *tls.Config {
	config := d.Source.ClientConfig()
	config.InsecureSkipVerify, config.VerifyConnection = false, nil
	if _, _, trust := d.Source.current(); trust.pool != nil {
		config.RootCAs = x509.NewCertPool()
		for _, cert := range trust.certs {
			config.RootCAs.AddCert(cert)
		}
	}
	return config
}

// dialedConn explains an alert that arrives after the handshake. With TLS 1.3 the server checks the
// client's certificate only then.
type dialedConn struct {
	*tls.Conn
	source   *Source
	received atomic.Bool // data of the server has arrived
}

// Read implements [net.Conn].
func (c *dialedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.received.Store(true)
	}
	var alert *net.OpError
	if errors.As(err, &alert) && alert.Op == "remote error" {
		err = c.source.handshakeError(err)
	}
	return n, err
}

// Write implements [net.Conn]. If the server has closed the connection without sending data, the
// error is its alert.
func (c *dialedConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	if err == nil || !isClosed(err) || c.received.Load() {
		return n, err
	}
	var alert *HandshakeError
	if _, cause := c.Read(make([]byte, 1)); errors.As(cause, &alert) {
		err = alert
	}
	return n, err
}
