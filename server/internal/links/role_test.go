package links

import (
	"context"
	"errors"
	"net"
	"syscall"
	"testing"
	"time"

	"zebu/proto"
	"zebu/transport"
)

func TestRefusedFollowerDialsInRounds(t *testing.T) {
	attempts := 0
	o := transport.DialOptions{Timeout: time.Minute, Delay: time.Microsecond}
	o.Addrs = []proto.HostPort{{Host: "127.0.0.1", Port: 1}}
	o.DialContext = func(context.Context, string, string) (net.Conn, error) {
		attempts++
		return nil, syscall.ECONNREFUSED
	}
	_, _ = dialWhileRefused(t.Context(), o, 1)
	want := roundsForZooKeeper * attempts
	attempts = 0
	_, err := dialWhileRefused(t.Context(), o, roundsForZooKeeper)
	if attempts != want || !errors.Is(err, transport.ErrRefused) {
		t.Errorf("got %d attempts and %v, want %d and a refusal", attempts, err, want)
	}
}
