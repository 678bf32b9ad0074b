package etcd

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/must"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/tcpproxy"
)

// finish stops etcd, and checks that all members serve.
func (c *cutover) finish() {
	killAll(c.old...)
	c.await(peers.EtcdReady, c.new...)
	awaitDisarm(c.T, c.new[0])
	for _, m := range c.new {
		putKey(c.T, connectTo(c.T, m.ClientURL, nil), "moved")
	}
}

// After a restore, Raft's list in the database names the old members. etcd 3.4 also keeps them.
func TestCutoverOfRestoredCluster(t *testing.T) {
	level.NeedLong(t)
	t.Parallel()
	for _, zebuWaits := range []bool{true, false} {
		t.Run(fmt.Sprint("zebu waits: ", zebuWaits), func(t *testing.T) {
			c, file := newCutover(t, 3), filepath.Join(t.TempDir(), "etcd.db")
			c.run("put a 1\nsnapshot save " + file)
			killAll(c.old...)
			for _, m := range c.old {
				require.NoError(t, os.RemoveAll(m.DataDir))
				mustRun(t, peertest.Etcdutl(t), "snapshot", "restore", file, "--data-dir="+m.DataDir,
					"--name="+m.Name, "--initial-cluster="+m.InitialCluster,
					"--initial-advertise-peer-urls="+m.PeerURL, "--initial-cluster-token=restored")
			}
			c.startEtcd(c.old...)
			if zebuWaits {
				c.importSnapshot()
				c.startZebu(readyForCutover, c.new...)
				c.fence("refuses writes now")
			} else {
				file = fence(t, c.old[0])
				killAll(c.old...)
				for _, m := range c.new {
					fromEtcd(t, file, filepath.Join(m.DataDir, "zebu"))
				}
				c.startZebu("", c.new...)
			}
			c.finish()
			awaitMembers(t, connectTo(t, c.new[0].ClientURL, nil), c.new...)
		})
	}
}

// The database of etcd 3.5 keeps members that --force-new-cluster has removed after a crash.
func TestMigrateAfterForceNewCluster(t *testing.T) {
	level.NeedLong(t)
	t.Parallel()
	c := newCutoverFrom(t, "3.5", 3)
	c.run("put a 1\nsnapshot save " + filepath.Join(t.TempDir(), "commits.db"))
	killAll(c.old...)
	c.flags, c.old, c.new = []string{"--force-new-cluster"}, c.old[:1], c.new[:1]
	c.startEtcd(c.old...)
	c.run("put b 1")
	c.old[0].End(os.Interrupt)
	c.startZebu(peers.EtcdReady, c.new...)
	client := connectTo(t, c.new[0].ClientURL, nil)
	requireKeys(t, client, 2)
	awaitMembers(t, client, c.new...)
}

func TestCutoverWithLeftoverFlags(t *testing.T) {
	level.NeedLong(t)
	t.Parallel()
	c := newCutover(t, 3)
	c.run("put a 1")
	c.importSnapshot()
	first, last := c.new[0], c.new[2]
	first.Process = must.Get(peers.StartProcess(first.DataDir+".zebu.log", c.zebu,
		append(first.Flags(), "--initial-cluster-token=prod")...))(t)
	last.InitialCluster = strings.Replace(last.InitialCluster, "127.0.0.1", "localhost", 1)
	c.await(readyForCutover, first)
	c.startZebu(readyForCutover, c.new[1:]...)
	c.fence("refuses writes now")
	c.await("Start this member with --initial-cluster=", last)
	assert.Positive(t, last.Wait())
	last.InitialCluster = first.InitialCluster
	c.startZebu(readyForCutover, last)
	c.finish()
}

func TestFenceWarnsOfAnotherListThanEtcds(t *testing.T) {
	level.NeedLong(t)
	t.Parallel()
	c := newCutover(t, 3)
	c.run("put a 1")
	c.importSnapshot()
	for _, m := range c.new {
		m.InitialCluster = strings.Replace(m.InitialCluster, "127.0.0.1", "localhost", 1)
	}
	c.startZebu(readyForCutover, c.new...)
	out := string(c.runFence())
	assert.Contains(t, out, "refuses writes now")
	assert.Equal(t, 2, strings.Count(out, "differs from etcd's voters"), "before the fence and after it")
	c.finish()
}

// The last voter has not seen the fence, which is only in its import.
func TestFencedSnapshotRefusesALeftoverForceNewCluster(t *testing.T) {
	level.NeedLong(t)
	t.Parallel()
	c := newCutover(t, 3)
	c.run("put a 1")
	killAll(c.old[2])
	awaitSuccess(t, "a leader", func(ctx context.Context) error {
		_, err := connectTo(t, c.old[0].ClientURL, nil).Put(ctx, "b", "1")
		return err
	})
	file := fence(t, c.old[0])
	killAll(c.old[:2]...)
	for _, m := range c.new[1:] {
		fromEtcd(t, file, filepath.Join(m.DataDir, "zebu"))
		m.Process = must.Get(peers.StartProcess(m.DataDir+".zebu.log", c.zebu,
			append(m.Flags(), "--force-new-cluster")...))(t)
		c.await("would create a second cluster", m)
		assert.Positive(t, m.Wait())
	}
}

func TestFenceSkipsLearners(t *testing.T) {
	level.NeedLong(t)
	t.Parallel()
	c, learner := newCutover(t, 1), newMembers(t, "http", 2)[1]
	learner.InitialCluster = peers.InitialCluster(c.old[0], learner)
	addLearner(t, connectTo(t, c.old[0].ClientURL, nil), learner)
	c.run("put a 1")
	c.importSnapshot()
	endpoints := "--endpoints=" + learner.ClientURL + "," + c.endpoints()
	c.fence("refuses writes now", endpoints)
	c.run("alarm disarm")
	startMembers(t, c.etcd, existing, learner)
	c.fence("refuses writes now", endpoints)
}

type writerFunc func([]byte)

func (f writerFunc) Write(b []byte) (int, error) {
	f(b)
	return len(b), nil
}

// tappedConn shows what a client sends, before the server gets it.
type tappedConn struct {
	net.Conn
	requests io.Reader
}

func (c tappedConn) Read(b []byte) (int, error) { return c.requests.Read(b) }

// tap returns the flag for an endpoint that calls see with the data of its clients.
func (c *cutover) tap(see writerFunc) string {
	return "--endpoints=" + tcpproxy.Start(c.T, func(ctx context.Context, client net.Conn) {
		tapped := tappedConn{client, io.TeeReader(client, see)}
		_ = tcpproxy.Forward(ctx, tapped, strings.TrimPrefix(c.old[0].ClientURL, "http://"))
	}).Addr()
}

// A compaction follows a checkpoint, and removes the changes that the next one would cover.
func TestFenceHashesAgainAfterACompaction(t *testing.T) {
	level.NeedLong(t)
	t.Parallel()
	for compactions, want := range map[int32]string{1: "refuses writes now", 9: "hashed behind the fence"} {
		c := newCutover(t, 1)
		c.run("put a 1")
		c.importSnapshot()
		c.startZebu(readyForCutover, c.new...)
		client := connectTo(t, c.old[0].ClientURL, nil)
		var checkpoints atomic.Int32
		var isDue, hashesFenced atomic.Bool
		c.fence(want, c.tap(func(data []byte) {
			isFullHash := bytes.Contains(data, []byte(`"Since":0`))
			switch {
			case isFullHash && bytes.Contains(data, []byte(`"Fenced":true`)):
				hashesFenced.Store(true)
			case isFullHash:
				isDue.Store(checkpoints.Add(1) <= compactions)
			case len(data) > len("a ping or window update") && isDue.Swap(false):
				resp, err := client.Put(t.Context(), "a", "v")
				if assert.NoError(t, err) {
					client.Compact(t.Context(), resp.Header.Revision)
				}
			}
		}))
		assert.Equal(t, compactions > 1, hashesFenced.Load(), "all data is hashed behind the fence")
		c.finish()
	}
}

// The test purges the file itself, because etcd does so only twice a minute.
func TestFenceOutlivesAPurgeOfTheLog(t *testing.T) {
	level.NeedLong(t)
	t.Parallel()
	for _, zebuWaits := range []bool{true, false} {
		c := newCutover(t, 1)
		c.run("put a 1")
		c.importSnapshot()
		if zebuWaits {
			c.startZebu(readyForCutover, c.new...)
		}
		hashing, purged := make(chan struct{}), make(chan struct{})
		hold := sync.OnceFunc(func() { close(hashing); <-purged })
		var fencing sync.WaitGroup
		var out []byte
		endpoint := c.tap(func(data []byte) {
			if bytes.Contains(data, []byte{0x0a, 0x01, 0x00, 0x12, 0x01, 0x00}) { // the watch
				hold()
			}
		})
		fencing.Go(func() { out = c.runFence(endpoint) })
		<-hashing
		c.fill(100)
		assert.NoError(t, os.Remove(must.Get(filepath.Glob(c.old[0].DataDir + "/member/wal/*.wal"))(t)[0]))
		close(purged)
		fencing.Wait()
		assert.Contains(t, string(out), "refuses writes now", "zebu waits: %v", zebuWaits)
	}
}

// The second voter is promoted without a new role.
func TestMoveLeaderToPromotedLearner(t *testing.T) {
	t.Parallel()
	_, zebu := programs(t)
	all := newMembers(t, "http", 3)
	all[0].InitialCluster = peers.InitialCluster(all[0])
	startMembers(t, zebu, nil, all[0])
	client := connectTo(t, all[0].ClientURL, nil)
	var ids []uint64
	for i, m := range all[1:] {
		m.InitialCluster = peers.InitialCluster(all[:i+2]...)
		addLearner(t, client, m)
		startMembers(t, zebu, existing, m)
		ids = append(ids, must.Get(idOf(t.Context(), client, m))(t))
		awaitSuccess(t, "promotion", func(ctx context.Context) error {
			_, err := client.MemberPromote(ctx, ids[i])
			return err
		})
	}
	putKey(t, connectTo(t, all[2].ClientURL, nil), "a")
	must.Get(client.MoveLeader(t.Context(), ids[0]))(t)
}
