package peerport

import (
	"io"
	"net"
	"testing"
	"time"

	"zebu/internal/sys/sock"
	"zebu/test/harness/must"
)

func TestMemberDisplacesIdleConnection(t *testing.T) {
	_, addr := serve(t, nil, State{Members: members(t)})
	idle := make([]net.Conn, sock.MaxHandshakes())
	for i := range idle {
		idle[i] = must.Get(net.Dial("tcp", quorumAddress(addr)))(t)
		idle[i].SetDeadline(time.Now().Add(handshakeTimeout - time.Second))
		defer idle[i].Close()
	}
	must.Get(AskCluster(t.Context(), nil, addr))(t)
	if _, err := idle[0].Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("the oldest connection: got %v, want its end before the timeout", err)
	}
}
