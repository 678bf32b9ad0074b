package recipes

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/must"
	"zebu/test/harness/peers"
)

// server is used by all tests of the package. It is a zebu, or Apache ZooKeeper if
// RECIPES_ON=apache is set.
var server *peers.Server

// maker starts servers of the same kind.
var maker peers.Factory

func TestMain(m *testing.M) {
	os.Exit(run(m))
}

func run(m *testing.M) int {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "recipes")
	if err != nil {
		fmt.Println(err)
		return 1
	}
	defer os.RemoveAll(dir)
	defer peers.RemoveBuild()
	if os.Getenv("RECIPES_ON") == "apache" {
		maker, err = peers.Apache39(ctx)
	} else {
		maker, err = peers.BuildZebu(ctx, false)
	}
	if err == nil {
		server, err = peers.Start(ctx, maker, peers.Config{
			Dir:        dir,
			Extra:      []string{"tickTime=200"},
			Properties: []string{"znode.container.checkIntervalMs=3600000"},
		})
	}
	if err != nil {
		fmt.Println(err)
		return 1
	}
	defer server.Kill()
	dialTimeout = func(network, address string, timeout time.Duration) (net.Conn, error) {
		if strings.HasSuffix(address, ":2181") { // the address in the examples
			address = server.Addr
		}
		return net.DialTimeout(network, address, timeout)
	}
	return m.Run()
}

// limit is the timeout for every wait in the tests.
const limit = 30 * time.Second

func testContext(t *testing.T) context.Context {
	t.Helper()
	// This call makes go test repeat the test when zebu has changed.
	if _, isZebu := maker.(*peers.Zebu); isZebu {
		must.Get(peers.BuildZebu(t.Context(), false))(t)
	}
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	t.Cleanup(cancel)
	return ctx
}

// addresses returns the address of the server several times, because go-zookeeper pauses for a
// second after it has tried all addresses.
func addresses() []string { return slices.Repeat([]string{server.Addr}, 20) }

// client returns a client, which is closed at the end of the test.
func client(t *testing.T) *Client {
	t.Helper()
	return clientWith(t, Options{})
}

func clientWith(t *testing.T, o Options) *Client {
	t.Helper()
	c, err := Connect(addresses(), o)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}

var pathCount atomic.Int64

// uniquePath returns a path that no other test uses.
func uniquePath(t *testing.T) string {
	t.Helper()
	return fmt.Sprintf("/%s-%d", strings.ReplaceAll(t.Name(), "/", "-"), pathCount.Add(1))
}

// forbid takes the permission to read a node from all clients.
func forbid(t *testing.T, c *Client, p string) {
	t.Helper()
	must.Get(retry(testContext(t), c, func(conn *zk.Conn) (*zk.Stat, error) {
		return conn.SetACL(p, zk.WorldACL(zk.PermAll&^zk.PermRead), -1)
	}))(t)
}

// receive waits until ch is closed or has a value.
func receive[T any](t *testing.T, ch <-chan T, what string) T {
	t.Helper()
	select {
	case v := <-ch:
		return v
	case <-time.After(limit):
		t.Fatalf("%s: not within %v", what, limit)
		panic("unreachable")
	}
}

// awaitChildren waits until a node's children meet a condition. It uses a watch, not polling.
func awaitChildren(t *testing.T, c *Client, dir, what string, f func([]string) bool) []string {
	t.Helper()
	ctx := testContext(t)
	for {
		w, err := c.watchChildren(ctx, dir)
		gone := errors.Is(err, zk.ErrNoNode)
		if err != nil && !gone {
			t.Fatalf("%s: got %v, want nil or zk.ErrNoNode", what, err)
		}
		if f(w.value) {
			return w.value
		}
		wake := w.watch
		if gone {
			e, err := c.watchExists(ctx, dir)
			require.NoError(t, err, what)
			if e.value != nil {
				continue
			}
			wake = e.watch
		}
		select {
		case <-wake.triggered:
		case <-ctx.Done():
			t.Fatalf("%s: not within %v, but %v", what, limit, w.value)
		}
	}
}

// awaitNoChildren waits until a node has no children.
func awaitNoChildren(t *testing.T, c *Client, dir string) {
	t.Helper()
	awaitChildren(t, c, dir, dir+" empties", func(names []string) bool { return len(names) == 0 })
}

func awaitChildCount(t *testing.T, c *Client, dir string, n int) []string {
	t.Helper()
	return awaitChildren(t, c, dir, fmt.Sprintf("%s has %d children", dir, n), func(names []string) bool { return len(names) == n })
}
