package sock

import (
	"math"
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

func kernelRoundTrip(c net.Conn) time.Duration {
	if rtt := tcpInfo(c).Min_rtt; rtt != math.MaxUint32 { // that value means no sample
		return time.Duration(rtt) * time.Microsecond
	}
	return 0
}

// BytesAcked returns how many bytes the peer of a TCP connection has acknowledged, or 0 if that is
// unknown.
func BytesAcked(c net.Conn) int64 { return int64(min(tcpInfo(c).Bytes_acked, math.MaxInt64)) }

// tcpInfo returns the kernel's statistics of a connection, or zeros.
func tcpInfo(c net.Conn) (info unix.TCPInfo) {
	socket, ok := c.(syscall.Conn)
	if !ok {
		return info
	}
	if raw, err := socket.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			got, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
			if err == nil {
				info = *got
			}
		})
	}
	return info
}
