package treecopy

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
)

// etcd's client does not report why a connection fails. It retries until its timeout. Therefore a
// copy first checks itself whether a server speaks HTTP/2, has a trusted certificate, and accepts
// the certificate of the client.

// ConnectError says why there is no connection to an etcd server. It wraps the errors of
// crypto/x509 and crypto/tls.
type ConnectError struct{ error }

// Unwrap returns the cause.
func (e *ConnectError) Unwrap() error { return e.error }

// ErrRefused reports that the server has closed the TLS connection. Servers do so if the client has
// no certificate, or one that they do not trust.
var ErrRefused = errors.New("the server refused the connection")

// http2Preface is what an HTTP/2 client sends first: the connection preface and an empty SETTINGS
// frame (RFC 9113, 3.4). The server's first frame is also SETTINGS.
const http2Preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" +
	"\x00\x00\x00" + "\x04" + "\x00" + "\x00\x00\x00\x00"

// The header of a frame begins with three bytes for the length and one for the type.
const (
	frameHeader = 9
	frameKind   = 3
	settings    = 4
)

// probe returns nil as soon as one server has answered correctly. Otherwise it returns a
// *ConnectError, and whether any server accepted a connection.
func probe(ctx context.Context, servers []string, c *tls.Config) (reached bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	outcomes := make(chan error, len(servers))
	for _, server := range servers {
		go func() { outcomes <- probeServer(ctx, server, c) }()
	}
	var errs []error
	for range servers {
		err := <-outcomes
		if err == nil {
			return true, nil
		}
		var unreached *dialError
		reached = reached || !errors.As(err, &unreached)
		errs = append(errs, err)
	}
	return reached, &ConnectError{errors.Join(errs...)}
}

// dialError reports that no connection to an address could be opened.
type dialError struct{ error }

func (e *dialError) Unwrap() error { return e.error }

func probeServer(ctx context.Context, server string, c *tls.Config) error {
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", server)
	if err != nil {
		return &dialError{err}
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if c != nil {
		secure, err := startTLS(ctx, conn, server, c)
		if err != nil {
			return fmt.Errorf("%s: %w", server, err)
		}
		conn = secure
	}
	var header [frameHeader]byte
	_, err = io.WriteString(conn, http2Preface)
	// Read even if the write has failed: the server may have sent the reason.
	_, rerr := io.ReadFull(conn, header[:])
	switch {
	case rerr == nil && header[frameKind] == settings:
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("%s: no response within %v; check that this is an etcd server",
			server, requestTimeout)
	case c == nil:
		return fmt.Errorf("%s: not an etcd server without TLS; if it uses TLS, write etcds://",
			server)
	case errors.Join(err, rerr) == nil:
		return fmt.Errorf("%s: not an etcd server", server)
	}
	return fmt.Errorf("%s: %w: %w", server, ErrRefused, errors.Join(err, rerr))
}

// startTLS performs the TLS handshake on a connection.
func startTLS(ctx context.Context, conn net.Conn, server string, c *tls.Config) (net.Conn, error) {
	host, _, err := net.SplitHostPort(server)
	if err != nil {
		return nil, err
	}
	c = c.Clone()
	c.ServerName, c.NextProtos = host, []string{"h2"}
	secure := tls.Client(conn, c)
	err = secure.HandshakeContext(ctx)
	var alert *net.OpError
	var plain tls.RecordHeaderError
	switch {
	case err == nil:
		return secure, nil
	case ctx.Err() != nil:
		return nil, fmt.Errorf("no response within %v", requestTimeout)
	case errors.As(err, &alert) && alert.Op == "remote error":
		return nil, fmt.Errorf("%w: %w", ErrRefused, err)
	case errors.As(err, &plain):
		return nil, errors.New("the server does not use TLS; for plain text, write etcd://")
	}
	return nil, err
}
