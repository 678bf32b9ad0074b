//go:build !linux

package sock

import (
	"net"
	"time"
)

// MinRoundTrip returns 0, because only on Linux does it read the kernel's measurement.
func MinRoundTrip(net.Conn) time.Duration { return 0 }
