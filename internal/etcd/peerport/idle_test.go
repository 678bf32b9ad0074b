package peerport

import (
	"io"
	"net"
	"testing"
	"time"

	"zebu/internal/sys/sock"
)

func TestMemberDisplacesIdleConnection(t *testing.T) {
	_, addr := serve(t, nil, State{Members: members})
	idle := make([]net.Conn, sock.MaxHandshakes())
	for i := range idle {
		idle[i] = must(net.Dial("tcp", quorumAddress(addr)))
		idle[i].SetDeadline(time.Now().Add(handshakeTimeout - time.Second))
		defer idle[i].Close()
	}
	must(AskCluster(t.Context(), nil, addr))
	if _, err := idle[0].Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("the oldest connection: got %v, want its end before the timeout", err)
	}
}
