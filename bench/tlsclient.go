package main

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"zebu/internal/security/certs/ca"
	"zebu/internal/sys/sleep"
	"zebu/proto"
	"zebu/test/harness/freeport"
)

// tlsSetup has the certificates of servers and clients.
type tlsSetup struct {
	keyStore, trustStore string // files for the servers
	client               *tls.Config
}

func newTLSSetup(dir string) (*tlsSetup, error) {
	authority, err := ca.SelfSigned(ca.Request{Name: "authority", Authority: true})
	if err != nil {
		return nil, err
	}
	cert, err := authority.Issue(ca.Request{Name: "bench", Hosts: []string{"127.0.0.1"}})
	if err != nil {
		return nil, err
	}
	key, err := cert.KeyPEM()
	if err != nil {
		return nil, err
	}
	s := &tlsSetup{filepath.Join(dir, "key.pem"), filepath.Join(dir, "trust.pem"), &tls.Config{
		MinVersion:   tls.VersionTLS13,
		ServerName:   "127.0.0.1",
		RootCAs:      x509.NewCertPool(),
		Certificates: []tls.Certificate{cert.TLS()},
		// Both servers have this key exchange.
		CurvePreferences: []tls.CurveID{tls.X25519},
	}}
	s.client.RootCAs.AddCert(authority.Cert)
	return s, errors.Join(os.WriteFile(s.keyStore, append(cert.CertPEM(), key...), 0o600),
		os.WriteFile(s.trustStore, authority.CertPEM(), 0o600))
}

// securePort returns a free address, and the lines of a server that accepts TLS there.
func (s *tlsSetup) securePort() (addr string, lines []string, err error) {
	port, err := freeport.Next()
	return fmt.Sprint("127.0.0.1:", port), []string{
		fmt.Sprint("secureClientPort=", port), "secureClientPortAddress=127.0.0.1",
		nettyLine,
		"ssl.keyStore.location=" + s.keyStore, "ssl.trustStore.location=" + s.trustStore,
		"ssl.authProvider=x509", // otherwise ZooKeeper reads both stores for each connection
		"netty.server.outstandingHandshake.limit=500",
	}, err
}

// connect gives c a new connection. It opens a session, or resumes the one that c has.
func (s *tlsSetup) connect(ctx context.Context, c *conn, addr string) error {
	// The timeout is long, because the handshakes of all clients share the generator's processor.
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	plain, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() { plain.Close() })
	socket := &tlsSocket{Conn: plain, buffer: bufio.NewReader(plain)}
	*c = conn{
		nc:      tlsConn{tls.Client(socket, s.client), socket},
		in:      make([]byte, firstBuffer),
		session: c.session,
		passwd:  c.passwd,
	}
	err = c.handshake()
	if !stop() {
		err = ctx.Err()
	}
	if err != nil {
		plain.Close()
	}
	return err
}

// dialPool opens n sessions, spread over addrs. It opens up to 64 at the same time.
func (s *tlsSetup) dialPool(ctx context.Context, addrs []string, n int) (*pool, error) {
	p := &pool{conns: make([]*conn, n)}
	var g errgroup.Group
	g.SetLimit(64)
	for i := range p.conns {
		g.Go(func() error {
			c := new(conn)
			if err := s.connectAny(ctx, c, addrs, i); err != nil {
				return err
			}
			p.conns[i] = c
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		p.close()
		return nil, err
	}
	return p, nil
}

// openTree is like [instance.openTree], for the secure ports of a cluster.
func (s *tlsSetup) openTree(ctx context.Context, c *cluster) (*tree, error) {
	p, err := s.dialPool(ctx, c.secureAddrs, connections)
	if err != nil {
		return nil, err
	}
	c.onStop(p.close)
	return &tree{pool: p, space: new(space), dataSize: dataSize}, p.conns[0].makeNode(root)
}

// connectAny tries the addresses in turn, beginning with addrs[first], until a server has answered
// a read. After a failure it waits for up to a second, as the Java client does.
func (s *tlsSetup) connectAny(ctx context.Context, c *conn, addrs []string, first int) error {
	for i := first; ; i++ {
		err := s.connect(ctx, c, addrs[i%len(addrs)])
		if err == nil {
			var code proto.ErrCode
			_, code, err = c.call(proto.OpGetData, &proto.PathWatchRequest{Path: "/"})
			if err = cmp.Or(err, code.Err()); err == nil {
				return nil
			}
			c.drop()
		}
		if !sleep.For(ctx, rand.N(time.Second)) {
			return fmt.Errorf("%w; the last attempt: %w", ctx.Err(), err)
		}
	}
}

// tlsConn is a connection whose Read returns all records that have arrived. With one record at a
// time, the generator would need a system call for each request, unlike in plain text.
type tlsConn struct {
	*tls.Conn
	socket *tlsSocket
}

func (c tlsConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.socket.paused = true
	for more := n; more > 0 && n < len(p); n += more {
		more, _ = c.Conn.Read(p[n:]) // the next call returns a lasting error again
	}
	c.socket.paused = false
	return n, err
}

// tlsSocket is the connection below a tlsConn.
type tlsSocket struct {
	net.Conn
	paused bool // Read returns only what is in the buffer
	buffer *bufio.Reader
}

func (s *tlsSocket) Read(p []byte) (int, error) {
	if s.paused && s.buffer.Buffered() == 0 {
		return 0, os.ErrDeadlineExceeded
	}
	return s.buffer.Read(p)
}
