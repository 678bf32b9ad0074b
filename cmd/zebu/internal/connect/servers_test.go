package connect

import (
	"context"
	"slices"
	"testing"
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
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("%q, %v", got, err)
	}
	if got, err = parseAddresses(nil); err != nil || !slices.Equal(got, []string{"127.0.0.1:2181"}) {
		t.Errorf("none: %q, %v", got, err)
	}
}
