package admin

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"zebu/internal/monitor/metrics"
	"zebu/internal/security/certs"
)

// HTTPS are the settings of [Server.UseHTTPS].
type HTTPS struct {
	Source *certs.Source
	// AcceptPlain (admin.portUnification) also accepts plain HTTP. PlainCount must then be set. It
	// counts these connections.
	AcceptPlain bool
	PlainCount  *metrics.Counter
}

// connKey is the key of the [httpsConn] in the context of a request.
type connKey struct{}

// UseHTTPS makes the server use TLS. It must be called before Run.
func (s *Server) UseHTTPS(o HTTPS) {
	s.listener = httpsListener{s.listener, o}
	s.http.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		return context.WithValue(ctx, connKey{}, c)
	}
	next := s.http.Handler
	s.http.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if c := r.Context().Value(connKey{}).(*httpsConn).tls.Load(); c != nil {
			state := c.ConnectionState()
			r.TLS = &state
			w.Header().Set("Strict-Transport-Security", "max-age=86400; includeSubDomains")
		}
		next.ServeHTTP(w, r)
	})
}

type httpsListener struct {
	net.Listener
	o HTTPS
}

// Accept implements [net.Listener].
func (l httpsListener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &httpsConn{Conn: raw}
	c.open = sync.OnceValues(func() (net.Conn, error) {
		stream, err := c.handshake(l.o)
		if err != nil {
			l.o.Source.HandshakeFailed(raw.RemoteAddr().String(), err)
			return nil, io.EOF
		}
		return stream, nil
	})
	return c, nil
}

// httpsConn makes its handshake when it is first used, in the goroutine of the connection. Package
// http cannot do that: it cannot serve HTTP and HTTPS on one port, and it answers a failed
// handshake in plain text.
type httpsConn struct {
	net.Conn
	open func() (net.Conn, error) // returns the connection that carries HTTP
	tls  atomic.Pointer[tls.Conn] // nil before the handshake, and with plain HTTP
}

func (c *httpsConn) handshake(o HTTPS) (net.Conn, error) {
	deadline := time.Now().Add(headerTimeout)
	stream, isTLS := c.Conn, true
	if o.AcceptPlain {
		var err error
		if stream, isTLS, err = certs.Detect(c.Conn, headerTimeout); err != nil {
			return nil, err
		}
	}
	if !isTLS {
		o.PlainCount.Inc()
		return stream, c.SetReadDeadline(deadline)
	}
	if err := c.SetDeadline(deadline); err != nil {
		return nil, err
	}
	secure := tls.Server(stream, o.Source.ServerConfig())
	if err := secure.Handshake(); err != nil {
		return nil, err
	}
	c.tls.Store(secure)
	return secure, c.SetWriteDeadline(time.Time{})
}

// Read implements [net.Conn].
func (c *httpsConn) Read(b []byte) (int, error) {
	stream, err := c.open()
	if err != nil {
		return 0, err
	}
	return stream.Read(b)
}

// Write implements [net.Conn].
func (c *httpsConn) Write(b []byte) (int, error) {
	stream, err := c.open()
	if err != nil {
		return 0, err
	}
	return stream.Write(b)
}

// Close implements [net.Conn].
func (c *httpsConn) Close() error {
	if secure := c.tls.Load(); secure != nil {
		return secure.Close()
	}
	return c.Conn.Close()
}
