package admin

import (
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/must"
	"zebu/test/harness/wait"
)

// 'curl | less' stops reading for longer than the write deadline. What the kernel has not taken by
// then is missing from the response. The metrics port has the same listener.
func TestKernelTakesAResponseForAPager(t *testing.T) {
	s := must.Get(listen("AdminServer", "127.0.0.1:0", nil, 0, http.NotFoundHandler()))(t)
	defer s.Close()
	pager := must.Get(net.Dial("tcp", s.Addr().String()))(t)
	defer pager.Close()
	require.NoError(t, pager.(*net.TCPConn).SetReadBuffer(32<<10))
	c := must.Get(s.listener.Accept())(t)
	defer c.Close()
	require.NoError(t, c.SetWriteDeadline(time.Now().Add(wait.Limit)))
	_, err := c.Write(make([]byte, 500_000))
	require.NoError(t, err)
}
