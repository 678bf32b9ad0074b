package budget

import (
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/test/harness/must"
)

func TestAcknowledgedBytesAreProgressOnce(t *testing.T) {
	listener := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer listener.Close()
	client := must.Get(net.Dial("tcp", listener.Addr().String()))(t)
	defer client.Close()
	c := New(1000, zap.NewNop()).Open(must.Get(listener.Accept())(t))
	defer c.Close()
	c.BeginOutput()
	must.Get(c.Conn.Write(make([]byte, minProgress)))(t) // as if c.Write had not returned yet
	must.Get(io.CopyN(io.Discard, client, minProgress))(t)
	must.Get(client.Write([]byte{0}))(t) // it carries the acknowledgement
	must.Get(c.Read(make([]byte, 1)))(t)
	for want := range 2 {
		c.limit.check()
		require.Equal(t, want, c.idleChecks)
	}
}
