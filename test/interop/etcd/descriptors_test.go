package etcd

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/test/harness/freeport"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// limitedFactory starts servers with a limit on file descriptors.
type limitedFactory struct {
	peers.Factory
	descriptors int
}

func (f *limitedFactory) Command(cfg string, properties []string) *exec.Cmd {
	limit := fmt.Sprintf(`ulimit -n %d && exec "$0" "$@"`, f.descriptors)
	return exec.Command("sh", append([]string{"-c", limit}, f.Factory.Command(cfg, properties).Args...)...)
}

// connectUntilRefused opens idle connections until the server closes one at once.
func connectUntilRefused(t *testing.T, addr string) {
	t.Helper()
	for range 500 {
		c, err := net.Dial("tcp", addr)
		require.NoError(t, err)
		t.Cleanup(func() { _ = c.Close() })
		// The server closes a refused connection within this time. It does not close idle ones.
		_ = c.SetReadDeadline(time.Now().Add(20 * time.Millisecond))
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			return
		}
	}
	t.Fatalf("%s accepts all connections", addr)
}

// TestIdleConnections opens idle connections until the server refuses one. The server must still
// have file descriptors for new logs and snapshots.
func TestIdleConnections(t *testing.T) {
	port, err := freeport.Next()
	require.NoError(t, err)
	s := peertest.StartServer(t, &limitedFactory{peertest.Zebu(t), 160}, peers.Config{
		Dir: t.TempDir(),
		Extra: []string{
			fmt.Sprintf("etcd.clientPort=%d", port), "snapCount=10",
		},
	})
	etcdAddr := fmt.Sprintf("127.0.0.1:%d", port)
	zk := peertest.Connect(t, 10*time.Second, s.Addr)
	etcd, err := clientv3.New(clientv3.Config{Endpoints: []string{etcdAddr}})
	require.NoError(t, err)
	defer etcd.Close()
	_, err = etcd.Put(t.Context(), "k", "")
	require.NoError(t, err)
	connectUntilRefused(t, etcdAddr)
	connectUntilRefused(t, s.Addr)
	for i := range 60 {
		zk.MustCreate(fmt.Sprintf("/n%d", i), "", 0)
		_, err := etcd.Put(t.Context(), "k", "")
		require.NoError(t, err)
	}
	log := s.Log()
	assert.GreaterOrEqual(t, strings.Count(log, "new transaction log"), 3, "logs were begun")
	assert.Equal(t, 1, strings.Count(log, "refusing new connections"),
		"log lines say that connections are refused")
	assert.NotContains(t, log, "too many open files", "the server has run out of descriptors")
}
