package sock

import (
	"context"
	"net"
)

// Network replaces the operating system's TCP in tests that run in virtual time.
type Network interface {
	// ServesCaller reports whether the calling goroutine uses this network.
	ServesCaller() bool
	Listen(address string) (net.Listener, error)
	Dial(ctx context.Context, address string) (net.Conn, error)
}

// TestNetwork is nil, except in test binaries that import test/harness/memnet. It does not change
// after initialization.
var TestNetwork Network

// Listen is [net.ListenConfig.Listen] for TCP, unless [TestNetwork] serves the caller.
func Listen(ctx context.Context, config *net.ListenConfig, address string) (net.Listener, error) {
	if TestNetwork != nil && TestNetwork.ServesCaller() {
		return TestNetwork.Listen(address)
	}
	return config.Listen(ctx, "tcp", address)
}

// Dial is [net.Dialer.DialContext], unless [TestNetwork] serves the caller.
func Dial(ctx context.Context, d *net.Dialer, network, address string) (net.Conn, error) {
	if TestNetwork != nil && TestNetwork.ServesCaller() {
		return TestNetwork.Dial(ctx, address)
	}
	return d.DialContext(ctx, network, address)
}
