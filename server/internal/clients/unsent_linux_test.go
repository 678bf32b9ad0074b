package clients_test

import (
	"crypto/tls"
	"io"
	"net"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/server/internal/clients"
	"zebu/test/harness/certstest"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// On a slow link, the kernel's send buffer lasts for seconds. The client would rely on its locks
// for that long, although the server no longer renews its session.
func TestKernelStopsFeedingClientThatIsCutOff(t *testing.T) {
	takeOver := func(t *testing.T, s *tlsServer, _ *clients.Set, session proto.ConnectResponse) {
		other := &zktest.Client{T: t, Conn: dialSlow(t, s.testServer)}
		other.Send((&proto.ConnectRequest{
			Timeout:   zktest.LongSession,
			SessionID: session.SessionID,
			Passwd:    session.Passwd,
		}).Append(nil))
		_, err := other.Conn.Read(make([]byte, 100))
		require.NoError(t, err)
		require.NoError(t, other.Conn.Close())
	}
	shed := func(_ *testing.T, _ *tlsServer, set *clients.Set, _ proto.ConnectResponse) { set.Shed(100) }
	stall := func(t *testing.T, _ *tlsServer, set *clients.Set, _ proto.ConnectResponse) {
		require.True(t, set.All((*clients.Conn).EndAsStalled))
	}
	for name, tt := range map[string]struct {
		size int
		end  func(*testing.T, *tlsServer, *clients.Set, proto.ConnectResponse)
		want error
	}{
		"all is sent":              {100, takeOver, nil},
		"the kernel has all":       {20_000, takeOver, syscall.ECONNRESET},
		"the outbox has more":      {500_000, takeOver, syscall.ECONNRESET},
		"the reader finds a stall": {20_000, stall, syscall.ECONNRESET},
		"shed with all sent":       {100, shed, nil},
		"shed with some later":     {20_000, shed, syscall.ECONNRESET},
	} {
		for _, kind := range []string{"plain", "TLS"} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				t.Parallel()
				s := startTLSServer(t, nil)
				r := &zktest.Client{T: t}
				if kind == "TLS" {
					config := s.config(certstest.Client(t, s.authority, "app"))
					r.Conn = tls.Client(dialSlowAt(t, s.SecureAddr()), config)
				} else {
					r.Conn = dialSlow(t, s.testServer)
				}
				session := r.Connect(zktest.LongSession)
				set := connOf(t, s.testServer, r).Set()
				r.Must(1, proto.OpSetData, zktest.Set("/", make([]byte, tt.size)))
				r.Send(zktest.Request(2, proto.OpGetData, zktest.Read("/", false)))
				raw := r.Conn
				if secure, ok := raw.(*tls.Conn); ok {
					raw = secure.NetConn()
				}
				awaitInput(t, raw.(*net.TCPConn))

				tt.end(t, s, set, session)
				wait.Until(t, "the end of the connection", func() bool { return s.Server().Connections == 0 })
				got, err := io.ReadAll(r.Conn)
				require.ErrorIs(t, err, tt.want)
				assert.Equal(t, tt.want == nil, len(got) > tt.size, "%d bytes have arrived", len(got))
			})
		}
	}
}

func TestKernelKeepsFeedingClientThatHasFinishedSending(t *testing.T) {
	t.Parallel()
	const size = 20_000
	s, _ := startServer(t, zktest.Config(t))
	r := &zktest.Client{T: t, Conn: dialSlow(t, s)}
	r.Connect(zktest.LongSession)
	r.Must(1, proto.OpSetData, zktest.Set("/", make([]byte, size)))
	r.Send(zktest.Request(2, proto.OpGetData, zktest.Read("/", false)))
	awaitInput(t, r.Conn.(*net.TCPConn))
	require.NoError(t, r.Conn.(*net.TCPConn).CloseWrite())
	wait.Until(t, "the end of the connection", func() bool { return s.Server().Connections == 0 })
	got, err := io.ReadAll(r.Conn)
	require.NoError(t, err)
	assert.Greater(t, len(got), size)
}

// awaitInput waits until c has input, and leaves it there.
func awaitInput(t *testing.T, c *net.TCPConn) {
	raw, err := c.SyscallConn()
	require.NoError(t, err)
	require.NoError(t, raw.Read(func(fd uintptr) bool {
		n, _, _ := syscall.Recvfrom(int(fd), make([]byte, 1), syscall.MSG_PEEK)
		return n > 0
	}))
}
