//go:build !unix

package sock

import "net"

// TryRead returns 0, because a read on this system may wait.
func TryRead(net.Conn, []byte) int { return 0 }
