package gateway

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"zebu/server/gateway/internal/budget"
)

// preface is the start of every HTTP/2 connection. No HTTP/1 request starts with its first bytes.
const preface = "PRI * HTTP/2.0"

// protocolMux separates the connections of a listener by protocol. Without TLS, http2 gets the
// connections that start with HTTP/2, as gRPC does, and http1 gets the others. With TLS, secureHTTP2
// gets only clients that do not offer HTTP/1. http1 gets all others, even if they prefer HTTP/2.
type protocolMux struct {
	net.Listener
	alsoPlain    bool       // plain text is accepted besides TLS
	tls          *tlsServer // nil: plain text
	protocols    protocols
	unread       *budget.Limit
	http1, http2 *pipeListener
	secureHTTP2  *pipeListener
	mu           sync.Mutex
	unknown      map[net.Conn]struct{} // their protocol is not known yet
	closed       bool
	done         sync.WaitGroup
}

func newProtocolMux(l net.Listener, t *tlsServer, u *budget.Limit) *protocolMux {
	s := &protocolMux{
		Listener:    l,
		tls:         t,
		unread:      u,
		http1:       newPipeListener(),
		http2:       newPipeListener(),
		secureHTTP2: newPipeListener(),
		unknown:     map[net.Conn]struct{}{},
	}
	s.http1.addr, s.http2.addr, s.secureHTTP2.addr = l.Addr(), l.Addr(), l.Addr()
	return s
}

// accept accepts connections until the listener fails. It returns the listener's error.
func (m *protocolMux) accept() error {
	defer m.done.Wait()
	defer m.close()
	pause := time.Millisecond
	for {
		conn, err := m.Accept()
		if err != nil {
			var passing interface{ Temporary() bool } // for example, too many open files
			if errors.As(err, &passing) && passing.Temporary() {
				time.Sleep(pause)
				pause = min(2*pause, time.Second)
				continue
			}
			return err
		}
		pause = time.Millisecond
		c := m.unread.Open(conn)
		m.mu.Lock()
		if m.closed {
			m.mu.Unlock()
			_ = c.Close()
			continue
		}
		m.unknown[c] = struct{}{}
		m.mu.Unlock()
		m.done.Go(func() { m.dispatch(c) })
	}
}

// dispatch finds out which protocol a connection uses and passes it to the right listener.
func (m *protocolMux) dispatch(c net.Conn) {
	_ = c.SetDeadline(time.Now().Add(headerTimeout))
	known, usesTLS := m.detectTLS(c)
	ask := m.readPreface
	if usesTLS {
		ask = m.secure
	}
	to, known, err := ask(known)
	_ = c.SetDeadline(time.Time{})
	m.mu.Lock()
	delete(m.unknown, c)
	m.mu.Unlock()
	if err != nil {
		if usesTLS {
			m.tls.source.HandshakeFailed(c.RemoteAddr().String(), err)
		}
		_ = c.Close()
		return
	}
	switch m.protocols {
	case grpcOnly:
		to = m.http2
	case httpOnly:
		to = m.http1
	}
	to.offer(known)
}

// tlsHandshake is the first byte of a connection with TLS.
const tlsHandshake = 0x16

// detectTLS reports whether a connection must use TLS. It returns the connection to read from.
func (m *protocolMux) detectTLS(c net.Conn) (net.Conn, bool) {
	if m.tls == nil || !m.alsoPlain {
		return c, m.tls != nil
	}
	first := make([]byte, 1)
	n, _ := c.Read(first) // the next read repeats an error
	return &bufferedConn{Conn: c, head: first[:n]}, first[0] == tlsHandshake
}

// secure does the TLS handshake, in which the client names its protocols.
func (m *protocolMux) secure(c net.Conn) (*pipeListener, net.Conn, error) {
	known, onlyGRPC, err := m.tls.handshake(c)
	if onlyGRPC {
		return m.secureHTTP2, known, err
	}
	return m.http1, known, err
}

// readPreface reads the first bytes to find out the protocol.
func (m *protocolMux) readPreface(c net.Conn) (*pipeListener, net.Conn, error) {
	head := make([]byte, len(preface))
	n := 0
	var err error
	for n < len(head) && string(head[:n]) == preface[:n] && err == nil {
		var more int
		more, err = c.Read(head[n:])
		n += more
	}
	known := &bufferedConn{Conn: c, head: head[:n]}
	if string(head[:n]) == preface {
		return m.http2, known, err
	}
	return m.http1, known, err
}

func (m *protocolMux) close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return
	}
	m.closed = true
	_ = m.Listener.Close()
	for c := range m.unknown {
		_ = c.Close()
	}
	_ = m.http1.Close()
	_ = m.http2.Close()
	_ = m.secureHTTP2.Close()
}

// bufferedConn is a connection whose first bytes have been read already. It returns them again.
type bufferedConn struct {
	net.Conn
	head []byte
}

func (c *bufferedConn) Read(b []byte) (int, error) {
	if len(c.head) == 0 {
		return c.Conn.Read(b)
	}
	n := copy(b, c.head)
	c.head = c.head[n:]
	if len(c.head) == 0 {
		c.head = nil
	}
	return n, nil
}

// pipeListener accepts connections that other goroutines pass to it.
type pipeListener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
	addr   net.Addr
}

func newPipeListener() *pipeListener {
	return &pipeListener{conns: make(chan net.Conn), closed: make(chan struct{}), addr: pipeAddr{}}
}

// offer passes a connection to Accept. If the listener is closed, it closes the connection.
func (l *pipeListener) offer(c net.Conn) {
	select {
	case l.conns <- c:
	case <-l.closed:
		_ = c.Close()
	}
}

// dial opens a connection inside the process.
func (l *pipeListener) dial(ctx context.Context) (net.Conn, error) {
	near, far := net.Pipe()
	select {
	case l.conns <- far:
		return near, nil
	case <-l.closed:
		return nil, net.ErrClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Accept implements net.Listener.
func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *pipeListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (l *pipeListener) Addr() net.Addr { return l.addr }

type pipeAddr struct{}

func (pipeAddr) Network() string { return "pipe" }
func (pipeAddr) String() string  { return "inside" }

// scheme returns the scheme of the listener's URL.
func (m *protocolMux) scheme() string {
	if m.tls != nil {
		return "https"
	}
	return "http"
}
