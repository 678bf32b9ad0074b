//go:build unix

package backup

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"zebu/proto"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// roles waits until all nodes serve.
func roles(t *testing.T, nodes []*node) (leader *node, followers []*node) {
	wait.Until(t, "leader with its followers", func() bool {
		leader, followers = nil, nil
		for _, n := range nodes {
			switch n.member.Mode() {
			case "leader":
				leader = n
			case "follower":
				followers = append(followers, n)
			}
		}
		return leader != nil && len(followers) == len(nodes)-1
	})
	return leader, followers
}

// write writes through both APIs until stop is called. Each write depends on the previous state.
func write(n *node) (stop func()) {
	var stopped atomic.Bool
	var g errgroup.Group
	c, e, ctx := n.connect(), n.connectEtcd("", ""), timeoutContext(n.t)
	for _, op := range []func(i int) error{
		func(int) error { return errorOf(c.Create("/n", nil, zk.FlagSequence, peertest.WorldACL)) },
		func(i int) error { return errorOf(e.Put(ctx, fmt.Sprint("k", i%7), fmt.Sprint(i))) },
	} {
		g.Go(func() (err error) {
			for i := 0; err == nil && (i < 50 || (i < 2000 && !stopped.Load())); i++ {
				err = op(i)
			}
			return err
		})
	}
	return func() {
		stopped.Store(true)
		require.NoError(n.t, g.Wait())
	}
}

// TestRestoreInPlace follows docs/restore.md, but with clients that keep their sessions.
func TestRestoreInPlace(t *testing.T) {
	t.Parallel()
	nodes, dir := startEnsemble(t, "snapCount=100"), t.TempDir()
	stop := write(nodes[0])
	p := follow(t, admins(nodes), dir)
	stop()
	c, e, ctx := nodes[0].connect(), nodes[0].connectEtcd("", ""), timeoutContext(t)
	c.MustCreate("/held", "", zk.FlagEphemeral)
	c.MustCreate("/deleted", "", 0)
	require.NoError(t, errorOf(c.Create("/private", []byte("x"), 0, zk.DigestACL(zk.PermAll, "a", "b"))))
	good, want := nodes[0].create("/changed"), nodes[0].dump()

	require.NoError(t, errors.Join(c.Delete("/deleted", -1), errorOf(c.Set("/changed", []byte("x"), -1)),
		errorOf(e.Delete(ctx, "k1")), errorOf(e.Put(ctx, "k2", "x"))))
	p.stop()
	seen := nodes[0].create("/later")
	watch := e.Watch(ctx, "later\x1b", clientv3.WithCreatedNotify())
	<-watch
	require.NoError(t, errorOf(e.Put(ctx, "later\x1b", "x")))
	revision := (<-watch).Header.Revision

	flags := zebu(t, 0, `znodes: 1 added, 1 changed, 1 removed\s+\+ "/deleted"\s+~ "/changed"\s+- "/later"`+
		`.*etcd keys: 1 added, 1 changed, 1 removed\s+\+ "k1"\s+~ "k2"\s+- "later\\x1b".*member:(.*)`,
		"restore", dir, "--zxid", good.String(), "--old", admins(nodes), "--dry-run",
		"--end-sessions=false")[1]
	nodes[1].Kill()
	nodes[2].Kill()
	wait.Until(t, "loss of the quorum", func() bool {
		return nodes[0].member.Mode() == ""
	})
	zebu(t, 1, "not a quorum", "restore", dir, "--old", admins(nodes), "--dry-run")
	nodes[0].restore(dir, strings.Fields(flags)...)
	nodes[1].restore(dir, strings.Fields(flags)...)
	start(nodes[:2]...)
	// A member with another state in the same epoch is refused until it is emptied.
	nodes[2].restore(dir, strings.Fields(flags)[2:]...)
	nodes[2].ensemble.Launch(nodes[2].member.ID)
	nodes[2].Server = nodes[2].member.Server
	wait.Until(t, "the refusal", func() bool {
		return strings.Contains(nodes[2].member.LogSinceStart(), "data of another history")
	})
	nodes[2].removeData()
	start(nodes[2])
	for _, n := range nodes {
		peertest.RequireSameTree(t, "restored "+n.client, want, n.dump())
	}

	if r := <-watch; !errors.Is(r.Err(), rpctypes.ErrCompacted) {
		t.Errorf("the old watch got %+v", r)
	}
	r, err := e.Put(ctx, "k", "")
	require.NoError(t, err)
	assert.Greater(t, r.Header.Revision, revision)
	wait.Until(t, "old session", func() bool { return errorOf(c.Sync("/")) == nil })
	if stat, err := c.Set("/held", nil, -1); err != nil || c.Expired() || stat.Mzxid <= int64(seen) {
		t.Errorf("set after zxid %v: %+v, %v; expired: %v; want a later zxid in the same session",
			seen, stat, err, c.Expired())
	}
	p = follow(t, admins(nodes), dir)
	p.await("taking a new snapshot")
	p.stop()
}

func TestRolledBackEnsembleIsRefused(t *testing.T) {
	t.Parallel()
	nodes, dir := startEnsemble(t), t.TempDir()
	restart := func(change func(n *node) error) {
		for _, n := range nodes {
			n.Kill()
		}
		for _, n := range nodes {
			require.NoError(t, change(n))
		}
		start(nodes...)
	}
	nodes[0].create("/shared")
	restart(func(n *node) error { return os.CopyFS(n.path("image"), os.DirFS(n.path("data"))) })
	nodes[0].create("/old")
	zebu(t, 0, "Saved", "backup", admins(nodes), dir)
	restart(func(n *node) error {
		return errors.Join(os.RemoveAll(n.path("data")), os.Rename(n.path("image"), n.path("data")))
	})
	for range backups(t, dir)[0].Last.Epoch - 1 { // skip the epoch of the backup
		restart(func(*node) error { return nil })
	}
	nodes[0].create("/new")
	zebu(t, 1, "two histories.*new directory", "backup", admins(nodes), dir, "--follow")
	zebu(t, 0, `\+ "/old"`, "restore", dir, "--old", admins(nodes), "--dry-run")
}

// TestWipedServersAreRefused passes the zxid of the backup, and leaves no log to compare it with.
func TestWipedServersAreRefused(t *testing.T) {
	t.Parallel()
	s, n, dir := newStore(t), startNode(t), t.TempDir()
	args := []string{"backup", n.admin, dir, "--keep=1", "--upload", s.url, s.flag}
	n.create("/old")
	zebu(t, 0, "Uploaded", args...)
	n.removeData()
	start(n)
	write(n)()
	r := n.request("GET", "/commands/snapshot?streaming=false", nil, "Authorization", "ip")
	require.Equal(t, 200, r.StatusCode)
	n.Kill()
	start(n)
	n.create("/new")
	require.NoError(t, os.Remove(n.path("data/version-2/log.1")))
	zebu(t, 1, "another ensemble.*new directory", args...)
	zebu(t, 1, "another ensemble.*new directory", append(args, "--follow", "--keep=2")...)
	zebu(t, 0, "1 created", "restore", dir, "--path=/old", "--to", n.client, "-n")
	s.restore(0, "1 created", "--path=/old", "--to", n.client)
}

func TestFollowAcrossLeaders(t *testing.T) {
	t.Parallel()
	nodes, dir := startEnsemble(t), t.TempDir()
	nodes[0].create("/first")
	p := follow(t, admins(nodes), dir)
	leader, followers := roles(t, nodes)
	for i, target := range append([]*node{leader}, followers...) { // the backup follows one of them
		rest := slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return n == target })
		write(rest[0])()
		target.Kill()
		leader, _ = roles(t, rest)
		awaitSaved(t, dir, leader.create(fmt.Sprint("/round", i)))
		start(target)
	}
	p.kill()
	write(nodes[0])()
	follow(t, admins(nodes), dir).stop()
	requireRestores(t, dir, nodes[0])
}

// requireRestores checks that dir has one backup, which gives a standalone server the data of n.
func requireRestores(t *testing.T, dir string, n *node) {
	t.Helper()
	list := backups(t, dir)
	require.Len(t, list, 1)
	require.NotEqual(t, list[0].First.Epoch, list[0].Last.Epoch)
	single := startNode(t)
	single.restore(dir, "--new-clients")
	start(single)
	peertest.RequireSameTree(t, "restored", n.dump(), single.dump())
	if config, _, err := single.connect().Get("/zookeeper/config"); err != nil || len(config) > 0 {
		t.Errorf("the restored server names the members %q, %v; want none", config, err)
	}
}

// TestMixedEnsemble has a leader that runs Apache ZooKeeper, and no etcd API.
func TestMixedEnsemble(t *testing.T) {
	t.Parallel()
	e, dir, port := peertest.NewEnsemble(t, "zebu", "3.9"), t.TempDir(), peertest.FreePort(t)
	e.Launch(2)
	lines := e.Lines
	e.Lines = append(slices.Clone(lines), "admin.enableServer=true", "admin.serverAddress=127.0.0.1",
		fmt.Sprint("admin.serverPort=", port), "zebu.admin.anonymous=allow")
	e.Launch(1)
	e.Lines = lines
	e.AwaitServing(1, 2)
	p, c := follow(t, loopback(port), dir), peertest.Connect(t, timeout, e.Member(1).Addr())
	c.MustCreate("/saved", "", 0)
	c.MustCreate("/lock", "", zk.FlagEphemeral)
	p.stop()
	c.MustCreate("/lost", "", 0)
	c.Close()
	n := &node{t: t, admin: loopback(port)}
	snapshot := n.request("GET", "/commands/snapshot", nil, "Authorization", "ip")
	assert.Equal(t, 200, snapshot.StatusCode, "a snapshot after a sync with ZooKeeper")
	flags := zebu(t, 0, `- "/lost".*member:(.*)`, "restore", dir, "-n", "--old", loopback(port))[1]
	for _, m := range e.Members {
		e.Kill(m.ID)
		require.NoError(t, os.RemoveAll(m.Dir+"/data/version-2"))
		zebu(t, 0, "Done", append([]string{"restore", dir, "-c", m.Dir + "/zoo.cfg"}, strings.Fields(flags)...)...)
	}
	e.Start(1, 2)
	c = peertest.Connect(t, timeout, e.Member(2).Addr())
	c.MustCreate("/saved/child", "", 0)
	c.MustCreate("/lost", "", 0)
	c.MustCreate("/lock", "", 0)
	e.RequireSameData()
}

// TestUncommittedIsNotSaved follows a leader that logs a transaction which no follower gets.
func TestUncommittedIsNotSaved(t *testing.T) {
	t.Parallel()
	// The leader must still lead when the request arrives.
	nodes, dir := startEnsemble(t, "zebu.fastFailover=false"), t.TempDir()
	leader, followers := roles(t, nodes)
	w, err := peertest.ConnectRaw(leader.client, time.Minute)
	require.NoError(t, err)
	defer w.Close()
	p := follow(t, leader.admin, dir)
	for _, n := range followers {
		require.NoError(t, syscall.Kill(n.PID(), syscall.SIGSTOP))
		wait.Until(t, "stopped follower", func() bool {
			pid, _ := syscall.Wait4(n.PID(), nil, syscall.WUNTRACED|syscall.WNOHANG, nil)
			return pid == n.PID()
		})
	}
	acl := []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "world", ID: "anyone"}}}
	_, err = w.Create("/uncommitted", "", proto.Persistent, acl)
	require.Error(t, err, "a write succeeded without a quorum")
	p.await("not in sync")
	zebu(t, 1, "no server is in sync.*use --survivor", "backup", leader.admin, t.TempDir())
	zebu(t, 0, "unacknowledged writes.*Saved", "backup", leader.admin, t.TempDir(), "--survivor")
	if !contains(leader.path("data/version-2/log.*"), "/uncommitted") {
		t.Fatal("the leader has not logged the transaction")
	}
	p.stop()
	for _, n := range nodes {
		n.Kill()
	}
	start(followers...)
	followers[0].create("/committed")
	follow(t, admins(nodes), dir).stop()
	if contains(dir+"/*/log", "/uncommitted") || !contains(dir+"/*/log", "/committed") {
		t.Error("the backup has the wrong transactions")
	}
	requireRestores(t, dir, followers[0])
}
