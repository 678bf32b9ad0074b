package recipes

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// fault is an event that disturbs one request of a client.
type fault int

const (
	requestLost fault = iota // the connection is lost before the request is sent
	// The connection is lost after the server has executed the request, before the response
	// arrives.
	responseLost
	expiredBefore // the session ends before the request is sent
	// The session ends after the server has executed the request, before the response arrives.
	expiredAfter
)

func (f fault) String() string {
	return [...]string{"requestLost", "responseLost", "expiredBefore", "expiredAfter"}[f]
}

// faults injects one fault into a client's connection, at the request with the given number. It
// does not count pings and other requests that go-zookeeper sends by itself.
type faults struct {
	mu       sync.Mutex
	at       int // -1: never
	what     fault
	count    int
	id       int64
	password []byte
	conns    map[*faulty]bool
}

func newFaults(at int, what fault) *faults {
	return &faults{at: at, what: what, conns: map[*faulty]bool{}}
}

func (f *faults) dial(network, address string, timeout time.Duration) (net.Conn, error) {
	c, err := net.DialTimeout(network, address, timeout)
	if err != nil {
		return nil, err
	}
	conn := &faulty{Conn: c, f: f}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.conns[conn] = true
	return conn, nil
}

// disconnect closes the connection.
func (f *faults) disconnect() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for c := range f.conns {
		c.Conn.Close()
	}
}

// expire ends the session over another connection.
func (f *faults) expire(t *testing.T) {
	t.Helper()
	f.mu.Lock()
	id, password := f.id, f.password
	f.mu.Unlock()
	require.NoError(t, closeSession(id, password))
}

// due counts a request and reports whether the fault is due at it.
func (f *faults) due() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.count++
	return f.count-1 == f.at
}

func (f *faults) requests() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.count
}

type faulty struct {
	net.Conn
	f               *faults
	connected       bool // the connect response has been read
	connectResponse []byte

	mu   sync.Mutex
	lose bool // drop everything that the server sends
}

// Write receives one request at a time, because go-zookeeper writes them so.
func (f *faulty) Write(b []byte) (int, error) {
	op := int32(-1)
	if len(b) >= 12 {
		op = int32(binary.BigEndian.Uint32(b[8:]))
	}
	if !f.connected || op <= 0 || op == 11 || op >= 100 || !f.f.due() {
		return f.Conn.Write(b)
	}
	switch f.f.what {
	case expiredBefore:
		// It fails only if the server has stopped after the tests.
		_ = closeSession(f.f.id, f.f.password)
		fallthrough
	case requestLost:
		f.Conn.Close()
		return 0, net.ErrClosed
	}
	f.mu.Lock()
	f.lose = true
	f.mu.Unlock()
	n, err := f.Conn.Write(b)
	return n, err
}

// Read drops the response to the request with the fault. These tests send one request at a time, so
// the next data are that response, or an event before it.
func (f *faulty) Read(b []byte) (int, error) {
	n, err := f.Conn.Read(b)
	if !f.connected && err == nil {
		f.readConnectResponse(b[:n])
		return n, nil
	}
	f.mu.Lock()
	lose := f.lose
	f.mu.Unlock()
	if !lose || err != nil {
		return n, err
	}
	frame := append([]byte(nil), b[:n]...)
	for {
		for len(frame) < 4 || len(frame) < 4+int(binary.BigEndian.Uint32(frame)) {
			more := make([]byte, 4096)
			n, err := f.Conn.Read(more)
			if err != nil {
				return 0, err
			}
			frame = append(frame, more[:n]...)
		}
		if int32(binary.BigEndian.Uint32(frame[4:])) > 0 {
			break
		}
		frame = frame[4+int(binary.BigEndian.Uint32(frame)):]
	}
	if f.f.what == expiredAfter {
		// It fails only if the server has stopped after the tests.
		_ = closeSession(f.f.id, f.f.password)
	}
	f.Conn.Close()
	return 0, io.EOF
}

// readConnectResponse reads the session id and the password from the connect response.
func (f *faulty) readConnectResponse(b []byte) {
	f.connectResponse = append(f.connectResponse, b...)
	if len(f.connectResponse) < 40 {
		return
	}
	f.connected = true
	f.f.mu.Lock()
	defer f.f.mu.Unlock()
	if id := int64(binary.BigEndian.Uint64(f.connectResponse[12:])); id != 0 {
		f.f.id, f.f.password = id, append([]byte(nil), f.connectResponse[24:40]...)
	}
}

// closeSession makes a session expire for its client: it resumes the session on another connection
// and closes it. If the client resumes the session in between, closeSession tries again.
func closeSession(id int64, password []byte) error {
	for {
		gone, err := tryCloseSession(id, password)
		if gone || err != nil {
			return err
		}
	}
}

func tryCloseSession(id int64, password []byte) (gone bool, err error) {
	conn, err := net.Dial("tcp", server.Addr)
	if err != nil {
		return false, err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(limit)); err != nil {
		return false, err
	}
	b := binary.BigEndian.AppendUint32(nil, 44)
	b = binary.BigEndian.AppendUint32(b, 0)     // protocol version
	b = binary.BigEndian.AppendUint64(b, 0)     // last zxid seen
	b = binary.BigEndian.AppendUint32(b, 10000) // timeout
	b = binary.BigEndian.AppendUint64(b, uint64(id))
	b = binary.BigEndian.AppendUint32(b, uint32(len(password)))
	b = append(b, password...)
	b = binary.BigEndian.AppendUint32(b, 8)
	b = binary.BigEndian.AppendUint32(b, 1)          // xid
	b = binary.BigEndian.AppendUint32(b, 0xfffffff5) // close
	if _, err := conn.Write(b); err != nil {
		return false, err
	}
	all, err := io.ReadAll(conn) // the server closes the connection in any case
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return false, err
	case len(all) >= 20 && binary.BigEndian.Uint64(all[12:]) == 0:
		return true, nil // the session had already ended
	case len(all) < 4:
		return false, nil
	}
	rest := all[4+binary.BigEndian.Uint32(all):]
	return len(rest) >= 20, nil // the response to close
}

// eachStep runs a scenario once without faults, to count its requests. Then it runs the scenario
// again for each request and each fault. The scenario gets a client with that fault. The scenario's
// own checks must succeed every time. If short is set, each request gets only one of the faults.
// One more run has a rate limit that refuses each request once.
func eachStep(t *testing.T, short bool, scenario func(t *testing.T, c *Client, f *faults)) {
	t.Helper()
	noFaults := newFaults(-1, requestLost)
	t.Run("noFaults", func(t *testing.T) { scenario(t, faultyClient(t, noFaults), noFaults) })
	if t.Failed() {
		return
	}
	n := noFaults.requests()
	require.NotZero(t, n, "the scenario sends nothing")
	t.Run("refused", func(t *testing.T) {
		t.Parallel()
		f := newFaults(-1, requestLost)
		scenario(t, clientWith(t, Options{Dial: refusing(f.dial, codeAPIError, 1)}), f)
	})
	for what := requestLost; what <= expiredAfter; what++ {
		for at := range n {
			if short && fault(at)%(expiredAfter+1) != what {
				continue
			}
			t.Run(fmt.Sprintf("%v-%d", what, at), func(t *testing.T) {
				t.Parallel()
				f := newFaults(at, what)
				scenario(t, faultyClient(t, f), f)
			})
		}
	}
}

func faultyClient(t *testing.T, f *faults) *Client {
	t.Helper()
	return clientWith(t, Options{Dial: f.dial})
}

// partition is a dialer. Between start and heal, it opens no connections, and its existing
// connections send nothing.
type partition struct {
	mu     sync.Mutex
	closed chan struct{} // nil while the network works
}

func newPartition() *partition { return &partition{} }

func (p *partition) start() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = make(chan struct{})
}

func (p *partition) heal() {
	p.mu.Lock()
	defer p.mu.Unlock()
	close(p.closed)
	p.closed = nil
}

func (p *partition) dial(network, address string, timeout time.Duration) (net.Conn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed != nil {
		return nil, io.ErrNoProgress
	}
	c, err := net.DialTimeout(network, address, timeout)
	return &partitionConn{Conn: c, g: p}, err
}

type partitionConn struct {
	net.Conn
	g *partition
}

// Write drops the data during the partition.
func (c *partitionConn) Write(b []byte) (int, error) {
	c.g.mu.Lock()
	defer c.g.mu.Unlock()
	if c.g.closed != nil {
		return len(b), nil
	}
	return c.Conn.Write(b)
}
