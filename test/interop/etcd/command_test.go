package etcd

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"zebu/conf/etcdflags"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// These tests start zebu under the name etcd.

// programs returns the paths of etcd and of its replacement.
func programs(t *testing.T) (etcd, zebu string) {
	t.Helper()
	zebu, err := peertest.Zebu(t).LinkAsEtcd(t.TempDir())
	require.NoError(t, err)
	return peertest.NewEtcdTool(t, "etcd").Path, zebu
}

func newMembers(t *testing.T, scheme string, n int) []*peers.EtcdMember {
	t.Helper()
	members := peertest.NewEtcdCluster(t, t.TempDir(), scheme, n)
	t.Cleanup(func() {
		for _, m := range members {
			m.End(os.Kill)
			if t.Failed() && m.Process != nil {
				t.Logf("%s:\n%s", m.Name, peertest.LogTail(m.Log(), 15))
			}
		}
	})
	return members
}

// startMembers starts members and waits until they have a leader.
func startMembers(t *testing.T, program string, flags []string, members ...*peers.EtcdMember) {
	t.Helper()
	for _, m := range members {
		require.NoError(t, m.Start(program, flags...))
	}
	for _, m := range members {
		require.NoError(t, m.AwaitLog(t.Context(), peers.EtcdReady))
	}
}

// requireStartError expects a message and an exit code other than 0.
func requireStartError(t *testing.T, m *peers.EtcdMember, program, message string, flags ...string) {
	t.Helper()
	require.NoError(t, m.Start(program, flags...))
	if code := m.Wait(); code <= 0 || !strings.Contains(m.Log(), message) {
		t.Fatalf("exit code %d, expected a failure with %q", code, message)
	}
}

func connectTo(t *testing.T, url string, secure *tls.Config) *clientv3.Client {
	t.Helper()
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{url}, TLS: secure, Logger: zap.NewNop()})
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

func putKey(t *testing.T, c *clientv3.Client, key string) {
	t.Helper()
	awaitSuccess(t, "put", func(ctx context.Context) error { _, err := c.Put(ctx, key, "v"); return err })
}

func requireKeys(t *testing.T, c *clientv3.Client, want int64) {
	t.Helper()
	awaitSuccess(t, "get", func(ctx context.Context) error {
		r, err := c.Get(ctx, "", clientv3.WithFromKey(), clientv3.WithCountOnly())
		if err == nil && r.Count != want {
			t.Fatalf("%d keys, expected %d", r.Count, want)
		}
		return err
	})
}

func TestAllFlagsOfEtcdAreKnown(t *testing.T) {
	t.Parallel()
	out, stderr, _ := peertest.NewEtcdTool(t, "etcd").Run(t.Context(), "--help")
	flags := regexp.MustCompile(`(?m)^\s+(--[a-z0-9-]+)`).FindAllStringSubmatch(out+stderr, -1)
	if len(flags) < 100 {
		t.Fatalf("etcd lists only %d flags", len(flags))
	}
	for _, flag := range flags {
		const unknown = "flag provided but not defined"
		if _, err := etcdflags.Parse([]string{flag[1] + "=1"}, nil); err == nil || !strings.Contains(err.Error(), unknown) {
			continue
		}
		// etcd's help also lists flags that it does not have.
		if _, stderr, _ := peertest.NewEtcdTool(t, "etcd").Run(t.Context(), flag[1]+"=1", "--version"); !strings.Contains(stderr, unknown) {
			t.Errorf("%s is unknown", flag[1])
		}
	}
}

// TestSystemdUnit starts a member as a unit with Type=notify and an environment file does.
func TestSystemdUnit(t *testing.T) {
	t.Parallel()
	_, zebu := programs(t)
	m, dir, zooKeeper := newMembers(t, "http", 1)[0], t.TempDir(), peertest.FreePort(t)
	notify, err := net.ListenPacket("unixgram", filepath.Join(dir, "notify"))
	require.NoError(t, err)
	defer notify.Close()
	socket, cfg := "unix://"+filepath.Join(dir, "socket"), filepath.Join(dir, "zoo.cfg")
	require.NoError(t, os.WriteFile(cfg, fmt.Append(nil, "clientPortAddress=127.0.0.1\nclientPort=", zooKeeper), 0o600))
	for i := range 2 { // the second start finds the socket of the first
		m.End(os.Kill)
		m.Process, err = peers.StartProcess(m.DataDir+".log", "env", "NOTIFY_SOCKET="+notify.LocalAddr().String(),
			"ETCD_DATA_DIR="+m.DataDir, "ETCD_LISTEN_CLIENT_URLS="+socket, "ETCD_LISTEN_PEER_URLS=http://127.0.0.1:0",
			"ETCD_ZOOKEEPER_CONFIG="+cfg, "ETCD_MAX_WALS=9", zebu)
		require.NoError(t, err)
		notify.SetDeadline(time.Now().Add(time.Minute))
		message := make([]byte, 100)
		if n, _, err := notify.ReadFrom(message); string(message[:n]) != "READY=1" {
			t.Fatalf("systemd got %q, %v; want READY=1", message[:n], err)
		}
		c := connectTo(t, socket, nil)
		requireKeys(t, c, int64(i))
		putKey(t, c, "a")
	}
	require.NoError(t, m.AwaitLog(t.Context(), "ETCD_MAX_WALS"))
	peertest.Connect(t, 30*time.Second, fmt.Sprint("127.0.0.1:", zooKeeper)).MustCreate("/a", "", 0)
	m.End(syscall.SIGTERM)
	assert.Zero(t, m.Wait())
}

func TestStaticCluster(t *testing.T) {
	t.Parallel()
	_, zebu := programs(t)
	all, auto := newMembers(t, "https", 3), []string{"--auto-tls", "--peer-auto-tls"}
	client := func(i int) *clientv3.Client {
		return connectTo(t, all[i].ClientURL, &tls.Config{InsecureSkipVerify: true})
	}
	for _, m := range all[:2] {
		require.NoError(t, m.Start(zebu, auto...))
	}
	wait.Until(t, "a member names the missing one", func() bool {
		return strings.Contains(all[0].Log()+all[1].Log(), "an absent voter may have some")
	})
	startMembers(t, zebu, auto, all[2])
	all[2].End(os.Kill)
	require.NoError(t, os.RemoveAll(all[2].DataDir))
	putKey(t, client(0), "without the third member")

	require.NoError(t, all[2].Start(zebu, append(auto, "--initial-cluster-token=other")...))
	require.NoError(t, all[2].AwaitLog(t.Context(), "cluster ID mismatch"))
	all[2].End(os.Kill)
	require.NoError(t, os.RemoveAll(all[2].DataDir))
	startMembers(t, zebu, auto, all[2])
	require.NoError(t, all[2].AwaitLog(t.Context(), "does not vote yet")) // it may have lost acknowledged writes
	requireKeys(t, client(2), 1)

	for _, m := range all {
		m.End(os.Kill)
		require.NoError(t, os.Rename(m.DataDir, m.DataDir+"-moved"))
		m.DataDir += "-moved"
	}
	startMembers(t, zebu, auto, all[1:]...)
	requireKeys(t, client(1), 1)
}
