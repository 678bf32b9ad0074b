package zebutest

import (
	"errors"
	"net/netip"
	"testing"

	"golang.org/x/sys/unix"
)

func TestPortOfStoppedServerStaysBound(t *testing.T) {
	t.Parallel()
	s := Start(t)
	s.Stop()
	for _, text := range append(s.EtcdEndpoints(), s.ConnectString()) {
		fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			t.Fatal(err)
		}
		addr := netip.MustParseAddrPort(text)
		err = unix.Bind(fd, &unix.SockaddrInet4{Addr: addr.Addr().As4(), Port: int(addr.Port())})
		if !errors.Is(err, unix.EADDRINUSE) {
			t.Errorf("bind %s: %v", addr, err)
		}
		unix.Close(fd)
	}
}
