package connect

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestDialEndsWithItsRequest(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan struct{})
	target := new(Target)
	target.Timeout = time.Minute
	target.dialHTTPS = func(ctx context.Context, _, _ string) (net.Conn, error) {
		cancel()
		<-ctx.Done()
		close(ended)
		return nil, ctx.Err()
	}
	require.Error(t, target.getJSON(ctx, "https://127.0.0.1/", nil), "the request has succeeded")
	select {
	case <-ended:
	case <-time.After(10 * time.Second):
		t.Error("the dial goes on")
	}
}
