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

// HasSentWithin reports whether a TCP connection is known to have moved data during the last d.
// Probes of a closed window do not count.
func HasSentWithin(c net.Conn, d time.Duration) bool { return sendingPause(tcpInfo(c)) < d }

func sendingPause(info unix.TCPInfo) time.Duration {
	if info.State == 0 { // there are no statistics
		return math.MaxInt64
	}
	ms := info.Last_data_sent
	if info.Unacked > 0 { // the data can wait for seconds in the queue of a slow link
		ms = min(ms, info.Last_ack_recv)
	}
	return time.Duration(ms) * time.Millisecond
}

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
