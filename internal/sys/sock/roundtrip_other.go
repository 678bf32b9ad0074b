//go:build !linux

package sock

import (
	"net"
	"time"
)

// kernelRoundTrip returns 0, because only on Linux does it read the kernel's measurement.
func kernelRoundTrip(net.Conn) time.Duration { return 0 }

// BytesAcked returns 0, for the same reason.
func BytesAcked(net.Conn) int64 { return 0 }

// HasSentWithin returns false, for the same reason.
func HasSentWithin(net.Conn, time.Duration) bool { return false }
