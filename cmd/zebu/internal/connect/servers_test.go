package connect

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func parseAddresses(args []string) (addrs []string, err error) {
	t, err := (&Options{Servers: args}).Target()
	if err != nil {
		return nil, err
	}
	return t.ClientPorts(context.Background())
}

func TestAddresses(t *testing.T) {
	t.Setenv("ZOOCFGDIR", t.TempDir())
	got, err := parseAddresses([]string{"zk1", "zk2:2182, zk3:2183/some/chroot", "::1", "[::1]:2181", "[fe80::1]", "zk1:2181"})
	want := []string{"zk1:2181", "zk2:2182", "zk3:2183", "[::1]:2181", "[fe80::1]:2181"}
	require.NoError(t, err)
	assert.Equal(t, want, got)
	got, err = parseAddresses(nil)
	require.NoError(t, err, "none")
	assert.Equal(t, []string{"127.0.0.1:2181"}, got, "none")
}
