package recipes

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/freeport"
	"zebu/test/harness/must"
	"zebu/test/harness/wait"
)

// TestCloseUnanswered closes a client while a request waits for a response that never arrives.
func TestCloseUnanswered(t *testing.T) {
	t.Parallel()
	c := client(t)
	asked, never := make(chan struct{}), make(chan struct{})
	defer close(never)
	result := make(chan error, 1)
	if !c.spawn(func() {
		_, err := call(context.Background(), c, func(*zk.Conn) (struct{}, error) {
			close(asked)
			<-never
			return struct{}{}, nil
		})
		result <- err
	}) {
		t.Fatal("closed already")
	}
	receive(t, asked, "request")
	closed := make(chan struct{})
	go func() {
		c.Close()
		close(closed)
	}()
	receive(t, closed, "close")
	assert.ErrorIs(t, <-result, ErrClosed, "the request")
}

// TestWithoutServer checks that the error of a call without a server says why there was none.
func TestWithoutServer(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0") // accepts connections, but sends nothing
	require.NoError(t, err)
	defer silent.Close()
	closed := fmt.Sprint("127.0.0.1:", must.Get(freeport.Next())(t))
	for addr, want := range map[string]string{
		closed:                 "connection refused",
		silent.Addr().String(): "accepts connections but no session",
	} {
		c := must.Get(Connect([]string{addr}, Options{}))(t)
		wait.Until(t, "the first attempt to connect", func() bool {
			c.mu.Lock()
			defer c.mu.Unlock()
			return !strings.Contains(c.connErr.Error(), "still connecting")
		})
		for what, call := range map[string]func(context.Context) error{
			"lock": func(ctx context.Context) error { _, err := NewMutex(c, "/m", LockOptions{}).Lock(ctx); return err },
			"election": func(ctx context.Context) error {
				_, err := NewElection(c, "/e", ElectionOptions{}).Campaign(ctx)
				return err
			},
			"queue":   func(ctx context.Context) error { _, err := NewQueue(c, "/q", QueueOptions{}).Take(ctx); return err },
			"group":   func(ctx context.Context) error { _, err := NewGroup(c, "/g").Join(ctx, "a", nil); return err },
			"barrier": NewBarrier(c, "/b").Wait,
			"counter": func(ctx context.Context) error { _, err := NewCounter(c, "/c", Curator).Add(ctx, 1); return err },
			"ids": func(ctx context.Context) error {
				_, err := NewSnowflake(c, "/s", SnowflakeOptions{}).Next(ctx)
				return err
			},
			"cache": NewNodeCache(c, "/n", nil).Ready,
		} {
			ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
			err := call(ctx)
			cancel()
			if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), addr) || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %q", what, err, want)
			}
		}
		c.Close()
	}
}

func TestCallsOnAClosedClient(t *testing.T) {
	t.Parallel()
	ctx, c := testContext(t), client(t)
	must.Get(c.session(ctx))(t)
	c.Conn().Close()
	receive(t, c.connClosed, "the end of the connection")
	_, err := NewGroup(c, uniquePath(t)).Join(ctx, "a", nil)
	assert.ErrorIs(t, err, ErrClosed)
}
