package server

import (
	"bytes"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"zebu/proto"
)

// dialSlow returns a connection with a very small receive buffer. The server soon has to wait if
// the client does not read.
func dialSlow(t *testing.T, s *Server) net.Conn {
	t.Helper()
	d := net.Dialer{Control: func(_, _ string, raw syscall.RawConn) error {
		var err error
		cerr := raw.Control(func(fd uintptr) { err = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 1) })
		if cerr != nil {
			return cerr
		}
		return err
	}}
	c, err := d.DialContext(t.Context(), "tcp", s.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	if err := c.SetDeadline(time.Now().Add(testTimeout)); err != nil {
		t.Fatal(err)
	}
	return c
}

// awaitClosing waits until the server has sent everything and has ended all connections.
func awaitClosing(t *testing.T, s *Server) {
	t.Helper()
	await(t, "the server ends the connection", func() bool {
		s.connMu.Lock()
		defer s.connMu.Unlock()
		for c := range s.conns {
			if !c.gone.Load() {
				return false
			}
		}
		return true
	})
}

// TestReplyIsCompleteWithUnreadInput checks that a client receives the complete reply and then the
// end of the connection, even if the server has not read all of its input.
func TestReplyIsCompleteWithUnreadInput(t *testing.T) {
	s, _ := startServer(t, testConfig(t))
	maker := newClient(t, s)
	maker.must(1, proto.OpCreate, createReq("/n", 0))
	maker.must(1, proto.OpSetData, setReq("/n", bytes.Repeat([]byte("x"), 200_000)))
	maker.must(2, proto.OpCloseSession, nil)
	maker.closed()
	maker.nc.Close()

	session := proto.AppendBuf(nil, (&proto.ConnectRequest{Timeout: 5000}).Append(nil))
	for _, frame := range [][]byte{
		request(1, proto.OpGetData, readReq("/n", false)), request(2, proto.OpCloseSession, nil), request(3, proto.OpPing, nil),
	} {
		session = proto.AppendBuf(session, frame)
	}
	for name, tt := range map[string]struct {
		send string
		want int // minimum number of bytes
		end  string
	}{
		"mntr and a newline": {"mntr\n", 10_000, "\n"},
		"mntr and much more": {"mntr" + strings.Repeat("x", 100_000), 10_000, "\n"},
		// The last reply is that to closeSession, without an error.
		"a request after closeSession": {string(session), 200_000, string(make([]byte, 4))},
	} {
		c := dialSlow(t, s)
		if _, err := c.Write([]byte(tt.send)); err != nil {
			t.Fatal(err)
		}
		awaitClosing(t, s)
		got, err := io.ReadAll(c)
		if err != nil || len(got) < tt.want || !strings.HasSuffix(string(got), tt.end) {
			t.Errorf("%s: %d bytes, %v", name, len(got), err)
		}
		c.Close()
	}
	await(t, "all connections are removed", func() bool { return s.Server().Connections == 0 })
}

// TestServerClosesAfterFourLetterWord checks that the server closes a connection even if the client
// does not.
func TestServerClosesAfterFourLetterWord(t *testing.T) {
	cfg := testConfig(t)
	cfg.Client.HandshakeTimeout = time.Hour // only drainTime can end the connection
	s, _ := startServer(t, cfg)
	c := dialSlow(t, s)
	if _, err := c.Write([]byte("ruok")); err != nil {
		t.Fatal(err)
	}
	if answer, err := io.ReadAll(c); string(answer) != "imok" || err != nil {
		t.Fatalf("got %q, %v", answer, err)
	}
	await(t, "the connection is removed", func() bool { return s.Server().Connections == 0 })
}

// A client can close its side so quickly that the server learns of it together with the last
// request. No further event tells the reader that the connection has ended.
func TestCloseDirectlyAfterRequest(t *testing.T) {
	s, _ := startServer(t, testConfig(t))
	r := newClient(t, s)
	s.state.Lock() // makes the reader wait in the first request
	before := s.metrics.BytesReceivedCount.Count()
	r.send(request(1, proto.OpExists, readReq("/", false)))
	await(t, "the first request is read", func() bool { return s.metrics.BytesReceivedCount.Count() > before })
	r.send(request(2, proto.OpExists, readReq("/", false)))
	err := r.nc.(*net.TCPConn).CloseWrite()
	s.state.Unlock()
	if err != nil {
		t.Fatal(err)
	}
	for xid := int32(1); xid <= 2; xid++ {
		if hdr, _ := r.reply(); hdr.Xid != xid || hdr.Err != proto.OK {
			t.Fatalf("reply %+v, want one to request %d", hdr, xid)
		}
	}
	r.closed()
}

// The loop closes connections while it holds the state lock, for which their readers may wait.
func TestAbortDoesNotWaitForTheReader(t *testing.T) {
	s, _ := startServer(t, testConfig(t))
	r := newClient(t, s)
	c := connOf(t, s, r)
	s.state.Lock()
	defer s.state.Unlock()
	before := s.metrics.BytesReceivedCount.Count()
	r.send(request(1, proto.OpExists, readReq("/", false)))
	await(t, "the request is read", func() bool { return s.metrics.BytesReceivedCount.Count() > before })
	var aborted atomic.Bool
	go func() {
		c.abort()
		aborted.Store(true)
	}()
	await(t, "abort returns", aborted.Load)
	r.closed()
}
