package gateway

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"
)

// preface is the start of every HTTP/2 connection. No HTTP/1 request starts with its first bytes.
const preface = "PRI * HTTP/2.0"

// prefaceTimeout is how long a client may take to send the preface or to complete the TLS
// handshake.
const prefaceTimeout = 10 * time.Second

// protocolMux separates the connections of a listener by protocol. Without TLS, http2 gets the
// connections that start with HTTP/2, as gRPC does, and http1 gets the others. With TLS, http2 gets
// only clients that do not offer HTTP/1. http1 gets all others, even if they prefer HTTP/2.
type protocolMux struct {
	net.Listener
	tls          *tlsServer // nil: plain text
	protocols    protocols
	unread       *responseLimit
	http1, http2 *pipeListener
	mu           sync.Mutex
	unknown      map[net.Conn]struct{} // their protocol is not known yet
	closed       bool
	done         sync.WaitGroup
}

func newProtocolMux(l net.Listener, t *tlsServer, u *responseLimit) *protocolMux {
	s := &protocolMux{
		Listener: l,
		tls:      t,
		unread:   u,
		http1:    newPipeListener(),
		http2:    newPipeListener(),
		unknown:  map[net.Conn]struct{}{},
	}
	s.http1.addr, s.http2.addr = l.Addr(), l.Addr()
	return s
}

// accept accepts connections until the listener fails. It returns the listener's error.
func (s *protocolMux) accept() error {
	defer s.done.Wait()
	defer s.close()
	pause := time.Millisecond
	for {
		conn, err := s.Accept()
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
		c := s.unread.open(conn)
		s.mu.Lock()
		if s.closed {
			s.mu.Unlock()
			_ = c.Close()
			continue
		}
		s.unknown[c] = struct{}{}
		s.mu.Unlock()
		s.done.Go(func() { s.dispatch(c) })
	}
}

// dispatch finds out which protocol a connection uses and passes it to the right listener.
func (s *protocolMux) dispatch(c net.Conn) {
	_ = c.SetDeadline(time.Now().Add(prefaceTimeout))
	ask := s.readPreface
	if s.tls != nil {
		ask = s.secure
	}
	to, known, err := ask(c)
	_ = c.SetDeadline(time.Time{})
	s.mu.Lock()
	delete(s.unknown, c)
	s.mu.Unlock()
	if err != nil {
		if s.tls != nil {
			s.tls.source.HandshakeFailed(c.RemoteAddr().String(), err)
		}
		_ = c.Close()
		return
	}
	switch s.protocols {
	case grpcOnly:
		to = s.http2
	case httpOnly:
		to = s.http1
	}
	to.deliver(known)
}

// secure does the TLS handshake, in which the client names its protocols.
func (s *protocolMux) secure(c net.Conn) (*pipeListener, net.Conn, error) {
	known, onlyGRPC, err := s.tls.handshake(c)
	if onlyGRPC {
		return s.http2, known, err
	}
	return s.http1, known, err
}

// readPreface reads the first bytes to find out the protocol.
func (s *protocolMux) readPreface(c net.Conn) (*pipeListener, net.Conn, error) {
	head := make([]byte, len(preface))
	n := 0
	var err error
	for n < len(head) && string(head[:n]) == preface[:n] && err == nil {
		var m int
		m, err = c.Read(head[n:])
		n += m
	}
	known := &bufferedConn{Conn: c, head: head[:n]}
	if string(head[:n]) == preface {
		return s.http2, known, err
	}
	return s.http1, known, err
}

func (s *protocolMux) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	s.closed = true
	_ = s.Listener.Close()
	for c := range s.unknown {
		_ = c.Close()
	}
	_ = s.http1.Close()
	_ = s.http2.Close()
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

// deliver passes a connection to Accept. If the listener is closed, it closes the connection.
func (l *pipeListener) deliver(c net.Conn) {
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
func (s *protocolMux) scheme() string {
	if s.tls != nil {
		return "https"
	}
	return "http"
}
