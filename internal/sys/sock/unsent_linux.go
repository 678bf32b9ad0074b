package sock

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// maxUnsent is how much unsent data the kernel takes for a client, plus at most one segment of
// 64 KiB. It is enough to keep a fast link busy while the writer wakes up.
const maxUnsent = 32 << 10

// limitUnsent keeps the kernel from taking megabytes for a client that reads slowly. That memory
// counts against a container's limit, and responses that wait in the process can be shared. Data in
// flight is not limited, so a distant client keeps its throughput.
func limitUnsent(c net.Conn) { setMaxUnsent(c, maxUnsent) }

// AllowUnsent restores the system's default for the unsent data of a client's socket.
func AllowUnsent(c net.Conn) { setMaxUnsent(c, 0) }

func setMaxUnsent(c net.Conn, size int) {
	s, ok := c.(syscall.Conn)
	if !ok {
		return
	}
	if raw, err := s.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // a socket without the option works as it is
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, size)
		})
	}
}

// IsDrained reports whether the peer is known to have acknowledged everything written to c.
func IsDrained(c net.Conn) (isDrained bool) {
	t, ok := c.(*net.TCPConn)
	if !ok {
		return false
	}
	if raw, err := t.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // nothing is known about a closed socket
			queued, err := unix.IoctlGetUint32(int(fd), unix.SIOCOUTQ)
			isDrained = err == nil && queued == 0
		})
	}
	return isDrained
}

// DiscardUnsent reports whether the kernel has data for c that it has not sent yet, or must send
// again. If so, Close discards that data and resets the connection. Data in flight does not count.
func DiscardUnsent(c net.Conn) bool {
	t, ok := c.(*net.TCPConn)
	if !ok {
		return false
	}
	var unsent, lost uint32
	if raw, err := t.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // a closed socket has none
			unsent, _ = unix.IoctlGetUint32(int(fd), unix.SIOCOUTQNSD)
			if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
				lost = info.Lost
			}
		})
	}
	return (unsent > 1 || lost > 0) && t.SetLinger(0) == nil // a FIN counts as one byte
}
