package sock

import (
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// Hold takes a TCP address without listening. Until release is called, nothing else can listen
// there, and connections are refused. So clients try another server at once.
func Hold(address string) (release func(), err error) {
	addr, err := net.ResolveTCPAddr("tcp", address)
	if err != nil {
		return nil, err
	}
	fd, local, err := socketFor(addr)
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}
	setReuse := func(on int) { _ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, on) }
	setReuse(1) // connections of an earlier server may remain
	if err := unix.Bind(fd, local); err != nil {
		_ = unix.Close(fd)
		err = os.NewSyscallError("bind", err)
		return nil, &net.OpError{Op: "listen", Net: "tcp", Addr: addr, Err: err}
	}
	setReuse(0)
	return func() {
		setReuse(1) // a child process has the socket too, between fork and exec
		_ = unix.Close(fd)
	}, nil
}

// socketFor returns a socket and the address to bind. As in [net.Listen], a wildcard stands for
// both versions of IP.
func socketFor(addr *net.TCPAddr) (fd int, local unix.Sockaddr, err error) {
	const kind = unix.SOCK_STREAM | unix.SOCK_CLOEXEC
	v4, v6 := &unix.SockaddrInet4{Port: addr.Port}, &unix.SockaddrInet6{Port: addr.Port}
	switch {
	case addr.IP == nil || addr.IP.IsUnspecified():
		fd, err = unix.Socket(unix.AF_INET6, kind, 0)
		if err == nil {
			_ = unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_V6ONLY, 0)
			return fd, v6, nil
		}
	case addr.IP.To4() == nil:
		copy(v6.Addr[:], addr.IP)
		fd, err = unix.Socket(unix.AF_INET6, kind, 0)
		return fd, v6, err
	}
	copy(v4.Addr[:], addr.IP.To4())
	fd, err = unix.Socket(unix.AF_INET, kind, 0)
	return fd, v4, err
}
