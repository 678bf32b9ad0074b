package zebutest

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// reservedPorts keeps ports for servers that are stopped or not yet started. It has a socket for
// each port, which is bound but does not listen. So the kernel gives the port to no program that
// asks for a free one, connections are refused, and a server can still listen on it.
type reservedPorts struct{ sockets []int }

// reserve returns a free address.
func (p *reservedPorts) reserve() (string, error) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return "", fmt.Errorf("reserve a port: %w", err)
	}
	p.sockets = append(p.sockets, fd)
	port, err := bindFreePort(fd)
	if err != nil {
		return "", fmt.Errorf("reserve a port: %w", err)
	}
	return fmt.Sprint("127.0.0.1:", port), nil
}

func bindFreePort(fd int) (port int, err error) {
	if err := unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		return 0, err
	}
	// The option comes after Bind, which otherwise could share a port when few are left.
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1); err != nil {
		return 0, err
	}
	addr, err := unix.Getsockname(fd)
	if err != nil {
		return 0, err
	}
	return addr.(*unix.SockaddrInet4).Port, nil
}

func (p *reservedPorts) release() {
	for _, fd := range p.sockets {
		_ = unix.Close(fd)
	}
}
