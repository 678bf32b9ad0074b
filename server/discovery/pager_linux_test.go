package discovery

import (
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/test/harness/must"
	"zebu/test/harness/wait"
)

// 'curl | less' stops reading for longer than the write deadline. What the kernel has not taken by
// then is missing from the response.
func TestKernelTakesAResponseForAPager(t *testing.T) {
	s := must.Get(Open(Options{Source: newTestTree(t), Log: zap.NewNop(), HTTP: "127.0.0.1:0"}))(t)
	defer s.Close()
	pager := must.Get(net.Dial("tcp", s.HTTPAddr().String()))(t)
	defer pager.Close()
	require.NoError(t, pager.(*net.TCPConn).SetReadBuffer(32<<10))
	c := must.Get(s.httpListener.Accept())(t)
	defer c.Close()
	require.NoError(t, c.SetWriteDeadline(time.Now().Add(wait.Limit)))
	_, err := c.Write(make([]byte, 500_000))
	require.NoError(t, err)
}
