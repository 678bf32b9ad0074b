package sock

import (
	"math"
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

func kernelRoundTrip(c net.Conn) (roundTrip time.Duration) {
	socket, ok := c.(syscall.Conn)
	if !ok {
		return 0
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return 0
	}
	_ = raw.Control(func(fd uintptr) {
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if err == nil && info.Min_rtt != math.MaxUint32 { // that value means no sample
			roundTrip = time.Duration(info.Min_rtt) * time.Microsecond
		}
	})
	return roundTrip
}
