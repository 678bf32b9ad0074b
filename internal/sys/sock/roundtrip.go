package sock

import (
	"net"
	"time"
)

// MinRoundTrip returns the shortest round trip that has been measured on a TCP connection, or 0 if
// that is unknown. It looks through wrappers with a method NetConn, such as that of TLS.
func MinRoundTrip(c net.Conn) time.Duration {
	switch c := c.(type) {
	case interface{ NetConn() net.Conn }:
		return MinRoundTrip(c.NetConn())
	case interface{ MinRoundTrip() time.Duration }: // of [TestNetwork]
		return c.MinRoundTrip()
	}
	return kernelRoundTrip(c)
}
