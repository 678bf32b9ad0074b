package sock_test

import (
	"errors"
	"fmt"
	"net"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/internal/sys/sock"
	"zebu/test/harness/freeport"
)

func TestHold(t *testing.T) {
	port, err := freeport.NextRange(1)
	require.NoError(t, err)
	address := fmt.Sprint("127.0.0.1:", port)
	release, err := sock.Hold(address)
	require.NoError(t, err)
	if _, err := net.Listen("tcp", address); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("listen: got %v, want EADDRINUSE", err)
	}
	if _, err := net.Dial("tcp", address); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("connect: got %v, want ECONNREFUSED", err)
	}
	release()
	ln, err := net.Listen("tcp", address)
	require.NoError(t, err)
	defer ln.Close()
	for _, taken := range []string{address, fmt.Sprint(":", port)} {
		if _, err := sock.Hold(taken); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("hold %s: got %v, want EADDRINUSE", taken, err)
		}
	}
}
