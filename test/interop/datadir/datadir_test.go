package datadir

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"zebu/test/harness/level"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// These tests go back to Apache ZooKeeper after the etcd API was used.

// etcdClient returns a client for the etcd API on a local port.
func etcdClient(t *testing.T, port int) *clientv3.Client {
	t.Helper()
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{fmt.Sprintf("127.0.0.1:%d", port)}, Logger: zap.NewNop()})
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

// putEtcd puts a key. It retries until the ensemble accepts etcd requests.
func putEtcd(t *testing.T, port int, key, value string) {
	t.Helper()
	c := etcdClient(t, port)
	defer c.Close()
	wait.NoError(t, "the answer to a put", func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		_, err := c.Put(ctx, key, value)
		return err
	})
}

// forZooKeeper converts the directory data next to a zoo.cfg for ZooKeeper, and replaces it. It
// returns the output of the command and the new name of zebu's own directory.
func forZooKeeper(t *testing.T, dir string, properties []string) (output, before string) {
	t.Helper()
	data, converted := filepath.Join(dir, "data"), filepath.Join(dir, "converted")
	args := []string{"datadir", "for-zookeeper", converted, "--config", filepath.Join(dir, "zoo.cfg")}
	for _, p := range properties {
		args = append(args, "-D"+p)
	}
	out, err := exec.CommandContext(t.Context(), peertest.Zebu(t).Binary, args...).CombinedOutput()
	require.NoError(t, err, "out: %s", out)
	before = data + ".zebu"
	for _, r := range [][2]string{{data, before}, {converted, data}} {
		require.NoError(t, os.Rename(r[0], r[1]))
	}
	return string(out), before
}

// TestBackToZooKeeper starts Apache ZooKeeper with the znodes of a server that has etcd
// transactions in its log.
func TestBackToZooKeeper(t *testing.T) {
	t.Parallel()
	releases := []struct {
		name, compression, end string
		back                   func(*testing.T) *peers.Java
	}{
		{"3.9", "", "killed", peertest.Apache39},
		{"3.8", "gz", "torn", peertest.Apache38},
	}
	for _, c := range level.Cases(releases, 1) {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			port := peertest.FreePort(t)
			properties := []string{peertest.SuperDigest, "zookeeper.extendedTypesEnabled=true", "zookeeper.snapCount=30",
				"zookeeper.snapshot.compression.method=" + c.compression}
			x := &roundTrip{
				t:    t,
				live: map[string]*peertest.RawClient{},
				config: peers.Config{
					Dir:        t.TempDir(),
					Properties: properties,
					Extra:      []string{"maxSessionTimeout=120000", "snapCount=30", keepsSessions, fmt.Sprintf("etcd.clientPort=%d", port)},
				},
			}
			x.start(peertest.Zebu(t))
			putEtcd(t, port, "first", "1")
			x.fill()
			putEtcd(t, port, "last", "2")
			x.end(c.end)
			output, before := forZooKeeper(t, x.config.Dir, properties)
			// The server was killed. So its etcd key space may lack the last transaction, but the
			// log has it.
			whole := strings.Contains(output, "2 keys at revision 3, 0 leases and 0 users") && !strings.Contains(output, "the keys do not include")
			lacks := strings.Contains(output, "1 keys at revision 2,") && strings.Contains(output, "; the keys do not include 1 of them")
			if (!whole && !lacks) || !strings.Contains(output, "2 etcd transactions in the logs") {
				t.Errorf("want 2 etcd transactions in the logs, "+
					"and keys that lack at most one:\n%s", output)
			}
			apache := c.back(t)
			x.start(apache)
			x.check()
			x.create(x.admin, "/after", "", 0, peertest.OpenACL)
			x.end("stopped")

			// zebu's own directory has not changed: ZooKeeper refuses it, and zebu still has all
			// data.
			config := x.config
			config.Extra = append(config.Extra, "dataDir="+before)
			if s, err := peers.Start(t.Context(), apache, config); err == nil {
				s.Kill()
				t.Error("ZooKeeper has started on a log with etcd transactions")
			}
			s := peertest.StartServer(t, peertest.Zebu(t), config)
			kv, err := etcdClient(t, port).Get(t.Context(), "last")
			require.NoError(t, err)
			require.Len(t, kv.Kvs, 1)
			assert.EqualValues(t, 3, kv.Header.Revision)
			peertest.StopServer(t, s)
		})
	}
}

// TestUnusedEtcdNeedsNoConversion checks that ZooKeeper opens the data of a server with the etcd
// API, as long as no client has used that API.
func TestUnusedEtcdNeedsNoConversion(t *testing.T) {
	t.Parallel()
	x := &roundTrip{
		t:    t,
		live: map[string]*peertest.RawClient{},
		config: peers.Config{
			Dir:        t.TempDir(),
			Properties: []string{peertest.SuperDigest, "zookeeper.extendedTypesEnabled=true", "zookeeper.snapCount=30"},
			Extra:      []string{"maxSessionTimeout=120000", "snapCount=30", keepsSessions, fmt.Sprintf("etcd.clientPort=%d", peertest.FreePort(t))},
		},
	}
	x.start(peertest.Zebu(t))
	x.fill()
	require.Len(t, x.files("etcd/CURRENT"), 1, "there is no key space")
	x.end("killed")
	x.start(peertest.Apache39(t))
	x.check()
}

// TestEnsembleBackToZooKeeper converts the directories of all members of an ensemble, and starts
// Apache ZooKeeper with them.
func TestEnsembleBackToZooKeeper(t *testing.T) {
	t.Parallel()
	e := peertest.NewEnsemble(t, "zebu", "zebu", "zebu")
	for _, m := range e.Members {
		m.EtcdPort = peertest.FreePort(t)
	}
	e.StartWithLeader(3)
	c := peertest.Connect(t, 10*time.Second, e.Member(1).Addr())
	c.MustCreate("/node", "before", 0)
	putEtcd(t, e.Member(1).EtcdPort, "key", "1")
	e.Kill(3) // for transactions in another epoch
	putEtcd(t, e.Member(2).EtcdPort, "key", "2")
	wait.Until(t, "connection after the election", func() bool {
		_, err := c.Sync("/")
		return err == nil
	})
	c.MustSync()
	c.MustCreate("/later", "x", 0)
	c.Close()
	e.Start(3)
	e.RequireSameData()
	for i, kind := range []string{"3.9", "3.8", "3.9"} {
		e.Stop(i + 1)
		m := e.Member(i + 1)
		output, _ := forZooKeeper(t, m.Dir, e.Properties)
		assert.Contains(t, output, "etcd transactions in the logs, the last one 0x")
		for _, name := range []string{"myid", "version-2/acceptedEpoch", "version-2/currentEpoch"} {
			was, err := os.ReadFile(filepath.Join(m.Dir, "data.zebu", name))
			is, err2 := os.ReadFile(filepath.Join(m.Dir, "data", name))
			assert.NoError(t, err, name)
			assert.NoError(t, err2, name)
			assert.Equal(t, string(was), string(is), name)
		}
		m.Factory = peertest.Factory(t, kind)
	}
	e.Launch(1, 2, 3)
	e.AwaitServing(1, 2, 3)
	c = peertest.Connect(t, 10*time.Second, e.Member(2).Addr())
	c.MustSync()
	for path, want := range map[string]string{"/node": "before", "/later": "x"} {
		b, _, err := c.Get(path)
		require.NoError(t, err, path)
		assert.Equal(t, want, string(b), path)
	}
	c.MustCreate("/after", "y", 0)
	e.RequireSameData()
}
