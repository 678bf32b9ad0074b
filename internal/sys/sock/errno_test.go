package sock

import (
	"net"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestIs(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	_, err = net.Listen("tcp", l.Addr().String())
	if !Is(err, syscall.EADDRINUSE) || Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a second listener: %v, want only EADDRINUSE", err)
	}
	// The port of a client's connection is taken, but nothing listens on it.
	c, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	defer c.Close()
	if _, err := net.Dial("tcp", c.LocalAddr().String()); !Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a port without a listener: %v, want ECONNREFUSED", err)
	}
}
