//go:build !unix

package sock

import "net"

// Writer is not available on this system. Connections use the net package to write.
type Writer struct{}

// NewWriter returns nil.
func NewWriter(net.Conn) *Writer { return nil }

// Try is never called.
func (*Writer) Try([]byte) (int, error) { return 0, net.ErrClosed }
