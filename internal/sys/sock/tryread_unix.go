//go:build unix

package sock

import (
	"net"
	"syscall"
)

// TryRead reads the input that has arrived on a socket, without waiting. It returns 0 if there is
// none, or after an error. It may be called inside of a Read of [syscall.RawConn].
func TryRead(c net.Conn, b []byte) (n int) {
	s, ok := c.(syscall.Conn)
	if !ok {
		return 0
	}
	if raw, err := s.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { n, _ = syscall.Read(int(fd), b) })
	}
	return max(n, 0)
}
