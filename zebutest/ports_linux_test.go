package zebutest

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func TestPortOfStoppedServerStaysBound(t *testing.T) {
	t.Parallel()
	s := Start(t)
	s.Stop()
	for _, text := range append(s.EtcdEndpoints(), s.ConnectString()) {
		fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
		require.NoError(t, err)
		addr := netip.MustParseAddrPort(text)
		err = unix.Bind(fd, &unix.SockaddrInet4{Addr: addr.Addr().As4(), Port: int(addr.Port())})
		assert.ErrorIs(t, err, unix.EADDRINUSE, "bind %s", addr)
		unix.Close(fd)
	}
}
