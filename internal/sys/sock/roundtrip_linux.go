package sock

import (
	"math"
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// MinRoundTrip returns the shortest round trip that the kernel has measured on a TCP connection, or
// 0 if that is unknown. It looks through wrappers with a method NetConn, such as that of TLS.
func MinRoundTrip(c net.Conn) (roundTrip time.Duration) {
	switch c := c.(type) {
	case interface{ NetConn() net.Conn }:
		return MinRoundTrip(c.NetConn())
	case syscall.Conn:
		raw, err := c.SyscallConn()
		if err != nil {
			return 0
		}
		_ = raw.Control(func(fd uintptr) {
			info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
			if err == nil && info.Min_rtt != math.MaxUint32 { // that value means no sample
				roundTrip = time.Duration(info.Min_rtt) * time.Microsecond
			}
		})
	}
	return roundTrip
}
