//go:build !linux

package sock

import "net"

// limitUnsent does nothing, because only Linux can limit a socket's unsent data.
func limitUnsent(net.Conn) {}

// AllowUnsent does nothing, because there is no limit to remove.
func AllowUnsent(net.Conn) {}

// IsDrained returns false, because only on Linux does it ask the kernel.
func IsDrained(net.Conn) bool { return false }

// DiscardUnsent returns false, because only Linux tells unsent data from data in flight.
func DiscardUnsent(net.Conn) bool { return false }
