package server

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap/zaptest"

	"zebu/conf"
	"zebu/internal/security/etcdauth"
	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/storage/datadir"
	"zebu/storage/repair"
	"zebu/test/harness/memnet"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
	"zebu/test/harness/zoocfg"
)

// keyMember is one of three members with the etcd API.
type keyMember struct {
	t    *testing.T
	cfg  *conf.Config
	s    *Server
	stop func() error
}

// startKeyMembers starts an ensemble and puts the key "first" on all members.
func startKeyMembers(t *testing.T, snapSync bool) (a, b, c *keyMember) {
	t.Helper()
	port := memnet.Ports(t, 12)
	lines := productionTimeouts + "admin.enableServer=false\npreAllocSize=64\n"
	for i := range 3 {
		lines += fmt.Sprintf("server.%d=127.0.0.1:%d:%d;127.0.0.1:%d\n", i+1, port+i, port+3+i,
			port+6+i)
	}
	var all [3]*keyMember
	for i := range all {
		dir := t.TempDir()
		text := fmt.Sprintf("%sdataDir=%s\netcd.clientPort=%d\n", lines, dir, port+9+i)
		all[i] = &keyMember{t: t, cfg: zoocfg.LoadMember(t, dir, i+1, text)}
		all[i].cfg.Quorum.ForceSnapshotSync = snapSync
		all[i].start()
	}
	all[0].put("first")
	requireSameKeys("first", all[:]...)
	for _, m := range all {
		awaitIdleLog(t, m.s.loop) // a member can apply a write before it has logged it
	}
	return all[0], all[1], all[2]
}

func (m *keyMember) start() {
	m.t.Helper()
	log := zaptest.NewLogger(m.t).Named(fmt.Sprint(m.cfg.Quorum.ServerID))
	users, err := etcdauth.New(etcdauth.Options{})
	require.NoError(m.t, err)
	m.s, m.stop = startWith(m.t,
		Options{Config: m.cfg, Log: log, FS: unsynced, Authority: users.Authority})
}

func stopKeyMembers(members ...*keyMember) {
	for _, m := range members {
		require.NoError(m.t, m.stop())
	}
}

// put puts a key. It tries again while the ensemble cannot write.
func (m *keyMember) put(key string) {
	m.t.Helper()
	wait.Until(m.t, "a put", func() bool {
		ctx, cancel := context.WithTimeout(m.t.Context(), zktest.Timeout)
		defer cancel()
		res, err := propose(ctx, m.s, mvcc.NewRecord(&pb.PutRequest{Key: []byte(key)}))
		return err == nil && res.Err == nil
	})
}

// keys returns the names of the keys in memory.
func (m *keyMember) keys() string {
	m.s.state.RLock()
	defer m.s.state.RUnlock()
	store := m.s.loop.replica.Etcd()
	if store == nil {
		return "no key space"
	}
	all, err := store.Range(&pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}})
	if err != nil {
		return err.Error()
	}
	var names []string
	for _, kv := range all.Kvs {
		names = append(names, string(kv.Key))
	}
	return strings.Join(names, " ")
}

// requireSameKeys waits until the members serve these keys. The comparison of key spaces must not
// have had to repair them.
func requireSameKeys(want string, members ...*keyMember) {
	for _, m := range members {
		m.t.Helper()
		wait.Until(m.t, fmt.Sprintf("the keys %q on member %d", want, m.cfg.Quorum.ServerID),
			func() bool {
				return m.s.loop.role.Load().serving && m.keys() == want
			})
		kept, err := m.s.snapshots.history.Keys.ReplacedDirs()
		require.Empty(m.t, kept)
		require.NoError(m.t, err)
		require.Empty(m.t, m.s.env.Problems.List())
	}
}

// backUp copies a directory of a member. The result puts the copy back.
func (m *keyMember) backUp(name string) (restore func()) {
	m.t.Helper()
	dir, copied := filepath.Join(m.cfg.DataDir, name), m.t.TempDir()
	require.NoError(m.t, copyTree(dir, copied))
	return func() {
		require.NoError(m.t, copyTree(copied, dir))
	}
}

// failAtRename runs the member until its n-th rename of a file fails, or until it serves. Nothing
// in its logs and snapshots changes after that, as if it had been killed.
func (m *keyMember) failAtRename(n int64) (failed bool) {
	m.t.Helper()
	var renames atomic.Int64
	var armed atomic.Bool
	s, err := New(Options{
		Config: m.cfg,
		Log:    zaptest.NewLogger(m.t),
		FS: vfs.NewFaulty(unsynced,
			func(op vfs.Op, name string) *vfs.Fault {
				if op == vfs.OpRename && strings.Contains(name, "replacing.") {
					armed.Store(true)
				}
				if op == vfs.OpRename && armed.Load() {
					renames.Add(1)
				}
				if renames.Load() >= n {
					return &vfs.Fault{Err: syscall.EIO}
				}
				return nil
			}),
	})
	require.NoError(m.t, err)
	ctx, cancel := context.WithCancel(m.t.Context())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	wait.Until(m.t, "service or a failure",
		func() bool { return len(done) > 0 || s.loop.role.Load().serving })
	cancel()
	<-done
	return renames.Load() >= n
}

// TestSnapshotWithKeys sends a snapshot from a leader that has its last put only in its log, so
// that it follows the image of the key space. The follower is ended at each step of the install.
func TestSnapshotWithKeys(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		leader, follower, other := startKeyMembers(t, true)
		stopKeyMembers(leader, follower)
		leader.start() // its keys are synced now, and do not change while they are copied
		requireSameKeys("first", leader, other)
		oldKeys, oldFollower := leader.backUp("version-2/etcd"), follower.backUp("version-2")
		leader.put("second")
		stopKeyMembers(other, leader)
		oldKeys()
		leader.start()
		if leader.keys() != "first" {
			t.Fatalf("the leader starts with %q", leader.keys())
		}
		follower.start()
		requireSameKeys("first second", leader, follower)
		other.start()
		requireSameKeys("first second", other)
		stopKeyMembers(follower)
		installed := follower.keysAtStart()
		for n, failed := int64(1), true; failed; n++ {
			oldFollower()
			failed = follower.failAtRename(n)
			if got := follower.keysAtStart(); got != "first" && got != installed {
				t.Fatalf("after rename %d the follower has %q", n, got)
			}
		}
		if installed != "first second" || follower.keysAtStart() != installed {
			t.Errorf("the follower has %q on disk, then %q; want \"first second\" both times",
				installed, follower.keysAtStart())
		}
	})
}

// keysAtStart returns the keys with which a stopped member would start and vote. They must have the
// zxid of its tree.
func (m *keyMember) keysAtStart() string {
	m.t.Helper()
	var err error
	m.s, err = New(Options{Config: m.cfg, Log: zaptest.NewLogger(m.t)})
	require.NoError(m.t, err)
	rep := m.s.loop.replica
	if err := rep.ConfirmEtcd(rep.EtcdWaiting()); err != nil || m.s.ensemble.member.Lost() ||
		!rep.HistoryCoversEtcd() {
		m.t.Fatalf("got %v, %q; want keys that fit and nothing lost", err, m.s.env.Problems.List())
	}
	keys := m.keys()
	require.NoError(m.t, m.s.Close())
	return keys
}

// TestKeysThatTheLeaderLacks restores old copies on a quorum. The third member has a later put in
// its keys, and perhaps in its log. It must give that up.
func TestKeysThatTheLeaderLacks(t *testing.T) {
	t.Parallel()
	for name, inLog := range map[string]bool{"truncation": true, "only in the keys": false} {
		memnet.Run(t, name, func(t *testing.T) {
			a, b, c := startKeyMembers(t, false)
			stopKeyMembers(a, b, c)
			oldA, oldB, oldC := a.backUp("version-2"), b.backUp("version-2"), c.backUp("version-2")
			b.start()
			c.start()
			c.put("lost")
			requireSameKeys("first lost", b, c)
			stopKeyMembers(b, c)
			epoch := b.s.loop.role.Load().accepted
			oldA()
			oldB()
			if keys := c.backUp("version-2/etcd"); !inLog {
				oldC()
				keys()
			}
			// A quorum with old copies would use the lost epoch again.
			file := filepath.Join(datadir.VersionDir(b.cfg.DataDir), "acceptedEpoch")
			require.NoError(t, os.WriteFile(file, fmt.Append(nil, int64(epoch)), 0o600))
			a.start()
			b.start()
			a.put("new")
			c.start()
			requireSameKeys("first new", a, b)
			if !inLog {
				requireSameKeys("first new", c)
				return
			}
			// Its log shows that the put was committed, so it keeps the old keys.
			wait.Until(t, "the leader's keys", func() bool {
				return c.s.loop.role.Load().serving && c.keys() == "first new"
			})
			if kept, err := c.s.snapshots.history.Keys.ReplacedDirs(); len(kept) != 1 {
				t.Errorf("got the old keys %v (%v), want one directory", kept, err)
			}
			logged := c.s.store.Log().Last()
			c.put("later")
			wait.Until(t, "a logged put", func() bool { return c.s.store.Log().Last() > logged })
		})
	}
}

// TestKeysWithoutTheirLog runs "rm version-2/*" on all members, and follows their advice.
func TestKeysWithoutTheirLog(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		a, b, c := startKeyMembers(t, false)
		stopKeyMembers(a, b, c)
		for _, m := range []*keyMember{a, b, c} {
			dir := datadir.VersionDir(m.cfg.DataDir)
			names, err := vfs.OS.ReadDir(dir)
			for _, name := range names {
				_ = os.Remove(filepath.Join(dir, name)) // fails for the directory etcd
			}
			checked, checkErr := datadir.Check(m.cfg)
			m.start()
			problems := m.s.env.Problems.List()
			require.NoError(t, err)
			require.NoError(t, checkErr)
			require.Len(t, problems, 1)
			require.Equal(t, problems[0]+". "+datadir.WaitAdvice(m.cfg), checked,
				"want the member to say what the check says")
			stopKeyMembers(m)
		}
		_, err := repair.Recover(t.Context(), b.cfg, repair.Options{AcceptLoss: true})
		require.NoError(t, err)
		a.start()
		b.start()
		c.start()
		a.put("new")
		for _, m := range []*keyMember{a, b, c} {
			wait.Until(t, "the keys", func() bool { return m.keys() == "first new" })
		}
		kept, err := a.s.snapshots.history.Keys.ReplacedDirs()
		require.NoError(t, err)
		assert.Len(t, kept, 1, "the old keys of a member that has followed")
	})
}
