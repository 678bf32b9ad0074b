package sock

import (
	"net"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestListenError(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer taken.Close()
	for address, want := range map[string]string{
		taken.Addr().String(): "another program uses this port",
		// An address for documentation.
		"192.0.2.1:0": "this host does not have that address",
	} {
		_, err := net.Listen("tcp", address)
		require.Error(t, err, "%s can be opened", address)
		got := ListenError(err, "clientPort")
		assert.ErrorIs(t, got, err, address)
		assert.Contains(t, got.Error(), want, address)
		assert.Contains(t, got.Error(), "clientPort", address)
	}
	assert.Contains(t, ListenError(syscall.EACCES, "clientPort").Error(), "below 1024")
}
