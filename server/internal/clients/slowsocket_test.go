package clients_test

import (
	"crypto/tls"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/server/internal/clients"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// On real sockets, the reader writes replies itself until the socket is full, and then receives
// with raw system calls. Package server has the other tests of slow clients, in virtual time.
func TestClientThatSendsBeforeItReads(t *testing.T) {
	for _, name := range []string{"plain", "TLS"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startTLSServer(t, nil)
			r := newClient(t, s.testServer)
			tcp := r.Conn
			if name == "TLS" {
				r = s.user("app")
				tcp = r.Conn.(*tls.Conn).NetConn()
			}
			c := connOf(t, s.testServer, r)
			require.NoError(t, tcp.(*net.TCPConn).SetWriteBuffer(64<<10))
			require.NoError(t, c.Socket().SetReadBuffer(64<<10))
			r.Must(0, proto.OpSetData, zktest.Set("/", make([]byte, 8000)))
			for range 2 {
				sent := int32(0)
				for ; c.UnsentBytes() <= clients.ReadHighWater; sent++ { // one reply per flush
					before := s.Server().Received
					r.Send(zktest.Request(sent, proto.OpGetData, zktest.Read("/", false)))
					wait.Until(t, "the read", func() bool {
						return s.Server().Received > before || c.UnsentBytes() > clients.ReadHighWater
					})
				}
				for end := sent + 3; sent < end; sent++ {
					r.Send(zktest.Request(sent, proto.OpSetData, zktest.Set("/none", make([]byte, 1e6))))
				}
				for xid := range sent {
					hdr, _ := r.Reply()
					require.Equal(t, xid, hdr.Xid)
				}
			}
		})
	}
}
