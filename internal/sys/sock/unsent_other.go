//go:build !linux

package sock

import "net"

// limitUnsent does nothing, because only Linux can limit a socket's unsent data.
func limitUnsent(net.Conn) {}

// AllowUnsent does nothing, because there is no limit to remove.
func AllowUnsent(net.Conn) {}
