package clients_test

import (
	"bytes"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/server/internal/clients"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// shrinkBuffer is generic, because sockets have a type of their own on Windows.
func shrinkBuffer[S ~int | ~uintptr](set func(S, int, int, int) error, fd uintptr) error {
	return set(S(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 1)
}

// dialSlow returns a connection with a very small receive buffer. The server soon has to wait if
// the client does not read.
func dialSlow(t *testing.T, s *testServer) net.Conn {
	t.Helper()
	return dialSlowAt(t, s.Addr())
}

func dialSlowAt(t *testing.T, addr net.Addr) net.Conn {
	t.Helper()
	d := net.Dialer{Control: func(_, _ string, raw syscall.RawConn) error {
		var err error
		cerr := raw.Control(func(fd uintptr) { err = shrinkBuffer(syscall.SetsockoptInt, fd) })
		if cerr != nil {
			return cerr
		}
		return err
	}}
	c, err := d.DialContext(t.Context(), "tcp", addr.String())
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	require.NoError(t, c.SetDeadline(time.Now().Add(zktest.Timeout)))
	return c
}

// TestReplyIsCompleteWithUnreadInput checks that a client receives the complete reply and then the
// end of the connection, even if the server has not read all of its input.
func TestReplyIsCompleteWithUnreadInput(t *testing.T) {
	s, _ := startServer(t, zktest.Config(t))
	maker := newClient(t, s)
	set := connOf(t, s, maker).Set()
	maker.Must(1, proto.OpCreate, zktest.Create("/n", 0))
	const size = 20_000 // the server's kernel takes this much while the client does not read
	maker.Must(1, proto.OpSetData, zktest.Set("/n", bytes.Repeat([]byte("x"), size)))
	maker.Must(2, proto.OpCloseSession, nil)
	maker.Closed()
	maker.Conn.Close()

	session := proto.AppendBuf(nil, (&proto.ConnectRequest{Timeout: 5000}).Append(nil))
	for _, frame := range [][]byte{
		zktest.Request(1, proto.OpGetData, zktest.Read("/n", false)), zktest.Request(2, proto.OpCloseSession, nil), zktest.Request(3, proto.OpPing, nil),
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
		"a request after closeSession": {string(session), size, string(make([]byte, 4))},
	} {
		c := dialSlow(t, s)
		_, err := c.Write([]byte(tt.send))
		require.NoError(t, err)
		first := make([]byte, 1) // after it, the server knows the connection
		_, err = io.ReadFull(c, first)
		require.NoError(t, err)
		wait.Until(t, "the server ends the connection", func() bool { return set.All((*clients.Conn).Gone) })
		got, err := io.ReadAll(io.MultiReader(bytes.NewReader(first), c))
		if err != nil || len(got) < tt.want || !strings.HasSuffix(string(got), tt.end) {
			t.Errorf("%s: %d bytes, %v; want at least %d that end with %q",
				name, len(got), err, tt.want, tt.end)
		}
		c.Close()
	}
	wait.Until(t, "all connections are removed", func() bool { return s.Server().Connections == 0 })
}

// TestServerClosesAfterFourLetterWord checks that the server closes a connection even if the client
// does not.
func TestServerClosesAfterFourLetterWord(t *testing.T) {
	t.Parallel()
	cfg := zktest.Config(t)
	cfg.Client.HandshakeTimeout = time.Hour // only drainTime can end the connection
	s, _ := startServer(t, cfg)
	c := dialSlow(t, s)
	_, err := c.Write([]byte("ruok"))
	require.NoError(t, err)
	answer, err := io.ReadAll(c)
	require.Equal(t, "imok", string(answer))
	require.NoError(t, err)
	wait.Until(t, "the connection is removed", func() bool { return s.Server().Connections == 0 })
}

// A client can close its side so quickly that the server learns of it together with the last
// request. No further event tells the reader that the connection has ended.
func TestCloseDirectlyAfterRequest(t *testing.T) {
	s, _ := startServer(t, zktest.Config(t))
	r := newClient(t, s)
	st := connOf(t, s, r).Set().State()
	st.Lock() // makes the reader wait in the first request
	before := s.metrics.BytesReceivedCount.Count()
	r.Send(zktest.Request(1, proto.OpExists, zktest.Read("/", false)))
	wait.Until(t, "the first request is read", func() bool { return s.metrics.BytesReceivedCount.Count() > before })
	r.Send(zktest.Request(2, proto.OpExists, zktest.Read("/", false)))
	err := r.Conn.(*net.TCPConn).CloseWrite()
	st.Unlock()
	require.NoError(t, err)
	for xid := int32(1); xid <= 2; xid++ {
		if hdr, _ := r.Reply(); hdr.Xid != xid || hdr.Err != proto.OK {
			t.Fatalf("reply %+v, want one to request %d", hdr, xid)
		}
	}
	r.Closed()
}

// The loop closes connections while it holds the state lock, for which their readers may wait.
func TestAbortDoesNotWaitForTheReader(t *testing.T) {
	s, _ := startServer(t, zktest.Config(t))
	r := newClient(t, s)
	c := connOf(t, s, r)
	st := c.Set().State()
	st.Lock()
	defer st.Unlock()
	before := s.metrics.BytesReceivedCount.Count()
	r.Send(zktest.Request(1, proto.OpExists, zktest.Read("/", false)))
	wait.Until(t, "the request is read", func() bool { return s.metrics.BytesReceivedCount.Count() > before })
	var aborted atomic.Bool
	go func() {
		c.Abort()
		aborted.Store(true)
	}()
	wait.Until(t, "abort returns", aborted.Load)
	r.Closed()
}
