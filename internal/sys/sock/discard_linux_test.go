package sock

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"zebu/test/harness/must"
	"zebu/test/harness/wait"
)

// A link that suddenly becomes slow drops what is in flight. The kernel would send it for seconds.
func TestLostOutputIsDiscarded(t *testing.T) {
	l := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer l.Close()
	client := must.Get(net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr)))(t)
	defer client.Close()
	server := must.Get(l.Accept())(t)
	defer server.Close()
	require.False(t, DiscardUnsent(server))

	dropAll := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	var err error
	require.NoError(t, must.Get(client.SyscallConn())(t).Control(func(fd uintptr) {
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, dropAll)
	}))
	if err != nil {
		t.Skipf("needs socket filters: %v", err)
	}
	must.Get(server.Write(make([]byte, 100)))(t)
	wait.Until(t, "the discarding of a lost segment", func() bool { return DiscardUnsent(server) })
}
