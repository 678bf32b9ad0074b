package server

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"zebu/conf"
	"zebu/internal/monitor/status"
	"zebu/proto"
	"zebu/storage"
	"zebu/storage/datadir"
	"zebu/storage/repair"
	"zebu/test/harness/memnet"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
	"zebu/test/harness/zoocfg"
	"zebu/znode"
)

// restorable is a member whose files a test copies and restores.
type restorable struct {
	*Server // nil while it is stopped
	t       *testing.T
	cfg     *conf.Config
	backup  string
	stopRun func() error
	// lastEpoch is the epoch in which it was stopped.
	lastEpoch proto.Epoch
}

// newRestorables returns three members that have not started.
func newRestorables(t *testing.T, settings string) (all []*restorable) {
	t.Helper()
	base := memnet.Ports(t, 9)
	for i := range 3 {
		settings += fmt.Sprintf("\nserver.%d=127.0.0.1:%d:%d", i+1, base+i, base+3+i)
	}
	for i := range 3 {
		dir := t.TempDir()
		text := fmt.Sprintf(productionTimeouts+"preAllocSize=64\ndataDir=%s\n"+
			"clientPort=%d\nclientPortAddress=127.0.0.1\nmaxSessionTimeout=120000\n"+
			"admin.enableServer=false\n%s\n", dir, base+6+i, settings)
		all = append(all, &restorable{t: t, cfg: zoocfg.LoadMember(t, dir, i+1, text)})
	}
	return all
}

func (m *restorable) start() {
	log := zaptest.NewLogger(m.t).Named(fmt.Sprint(m.cfg.Quorum.ServerID))
	m.Server, m.stopRun = startWith(m.t, Options{Config: m.cfg, Log: log, FS: unsynced})
}

func (m *restorable) stop() {
	if m.Server != nil {
		require.NoError(m.t, m.stopRun())
		if m.ensemble != nil {
			m.lastEpoch = m.epoch()
		}
		m.Server = nil
	}
}

func (m *restorable) dir() string { return datadir.VersionDir(m.cfg.DataDir) }

func (m *restorable) save() {
	m.backup = m.t.TempDir()
	require.NoError(m.t, os.CopyFS(m.backup, os.DirFS(m.dir())))
}

func (m *restorable) empty() { require.NoError(m.t, os.RemoveAll(m.dir())) }

func (m *restorable) restore() {
	m.empty()
	require.NoError(m.t, os.CopyFS(m.dir(), os.DirFS(m.backup)))
}

// restartAll stops the members, starts them, and waits until they serve.
func restartAll(members ...*restorable) {
	stopAll(members...)
	for _, m := range members {
		m.start()
	}
	for _, m := range members {
		wait.Until(m.t, "service", func() bool { return m.Server.Server().Serving })
	}
}

// stopAll stops the leader last, so that no further epoch begins.
func stopAll(members ...*restorable) {
	for _, m := range members {
		if m.Server != nil && !m.leads() {
			m.stop()
		}
	}
	for _, m := range members {
		m.stop()
	}
}

func (m *restorable) epoch() proto.Epoch { return m.ensemble.role.Load().current }

// createOn creates nodes through the first member, and waits until all members have them.
func createOn(members []*restorable, prefix string, n int) {
	t := members[0].t
	t.Helper()
	c := dial(t, members[0].Server)
	defer c.Close()
	var last string
	for i := range n {
		last = fmt.Sprint("/", prefix, i)
		_, err := c.Create(last, nil, 0, open)
		require.NoError(members[0].t, err)
	}
	for _, m := range members {
		wait.Until(t, last, func() bool { return m.has(last) })
		awaitIdleLog(t, m.loop) // a follower can apply a write before it has logged it
	}
}

func (m *restorable) has(path string) bool {
	r := m.state.RLock()
	defer m.state.RUnlock()
	return r.Tree().Lookup(path) != nil
}

func (m *restorable) problems() string { return strings.Join(m.env.Problems.List(), "\n") }

func (m *restorable) awaitProblem(want string) {
	m.t.Helper()
	wait.NoError(m.t, "a problem", func() error {
		if got := m.problems(); !strings.Contains(got, want) || (want == "" && got != "") {
			return fmt.Errorf("got the problems %q, want %q", got, want)
		}
		return nil
	})
}

func (m *restorable) awaitIntact() {
	m.t.Helper()
	wait.Until(m.t, "a state that is not in doubt", func() (intact bool) {
		m.loop.doOrStop(func(s loopState) error { intact = s.member.Intact(); return nil })
		return intact
	})
}

// filesHave reports whether one of the files that match a pattern contains a text.
func (m *restorable) filesHave(pattern, text string) bool {
	paths, _ := filepath.Glob(filepath.Join(m.dir(), pattern))
	return slices.ContainsFunc(paths, func(path string) bool {
		data, _ := os.ReadFile(path)
		return strings.Contains(string(data), text)
	})
}

// applyAlone changes the tree of one member, as a bug could.
func (m *restorable) applyAlone(op proto.OpCode, txn zktest.Body) {
	m.loop.doOrStop(func(s loopState) error {
		m.state.Lock()
		defer m.state.Unlock()
		hdr := proto.TxnHeader{Type: op, Zxid: s.replica.Applied()}
		return s.replica.Tree().Apply(&hdr, txn.Append(nil), new(znode.Result))
	})
}

func (m *restorable) spoil(path string) {
	acl := zktest.OnlyFor(proto.PermAll)
	m.applyAlone(proto.OpCreate, &proto.CreateTxn{Path: path, ACL: acl, ParentCVersion: 1})
}

func (m *restorable) leads() bool {
	st := m.Server.Server()
	return st.Serving && st.Mode == status.Leader
}

func splitLeader(t *testing.T, all []*restorable) (leader *restorable, others []*restorable) {
	t.Helper()
	wait.Until(t, "a leader", func() bool { return slices.ContainsFunc(all, (*restorable).leads) })
	at := slices.IndexFunc(all, (*restorable).leads)
	return all[at], slices.Delete(slices.Clone(all), at, at+1)
}

// restoreTwo restores two of three members from a backup, and starts them. The third is stopped.
// It has the nodes /undone*, from an epoch that is so far ahead of theirs. An election that needs
// two epochs can spoil that, and restoreTwo then begins again.
func restoreTwo(all []*restorable, ahead proto.Epoch, undone int) {
	restartAll(all...)
	createOn(all, "base", 1)
	stopAll(all...)
	all[0].save()
	all[1].save()
	for range ahead + 1 {
		restartAll(all...)
	}
	createOn(all, "undone", undone)
	want := all[2].epoch() - ahead
	stopAll(all...)
	all[0].restore()
	all[1].restore()
	restartAll(all[:2]...)
	if all[0].epoch() != want {
		stopAll(all...)
		for _, m := range all {
			m.empty()
		}
		restoreTwo(all, ahead, undone)
	}
}

func TestMemberWithReusedZxidsTakesTheTreeOfTheQuorum(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		undone   int
		restarts bool
	}{
		"ahead":                       {undone: 12},
		"ahead, in an earlier epoch":  {undone: 12, restarts: true},
		"behind":                      {undone: 2},
		"behind, in an earlier epoch": {undone: 2, restarts: true},
	} {
		memnet.Run(t, name, func(t *testing.T) {
			all := newRestorables(t, "")
			restored, late := all[:2], all[2]
			restoreTwo(all, 0, tt.undone)
			createOn(restored, "new", 6)
			if tt.restarts {
				restartAll(restored...)
				createOn(restored, "later", 1)
			}
			restored[0].awaitIntact()
			late.start()
			// Not even the first session may see the old tree.
			if found, _, err := dial(t, late.Server).Exists("/undone0"); found {
				t.Errorf("a client has read a node that the quorum lacks (%v)", err)
			}
			late.awaitProblem(filepath.Join(late.dir(), "diverged.*"))
			late.awaitIntact()
			if !late.has("/new0") || late.has("/undone0") {
				t.Errorf("has /new0: %t, has /undone0: %t; want only the first",
					late.has("/new0"), late.has("/undone0"))
			}

			for i := range storage.MinRetain + 1 {
				createOn(all, fmt.Sprint("more", i, "-"), 1)
				_, err := late.TakeSnapshot()
				require.NoError(late.t, err)
			}
			require.NoError(late.t, late.store.Purge(storage.MinRetain, storage.Period{}))
			if last := fmt.Sprint("/undone", tt.undone-1); !late.filesHave("diverged.*", last) {
				t.Errorf("no file diverged.* has %s after a purge", last)
			}
			removeFiles(t, late.cfg.DataDir, "diverged.*")
			late.awaitProblem("")
		})
	}
}

// The keys cannot be truncated, so the member gets a snapshot before anything is compared.
func TestMemberWithLaterKeysKeepsItsFiles(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		all := newRestorables(t, "")
		for _, m := range all {
			m.cfg.Etcd.Addr = conf.Address("127.0.0.1", 0)
		}
		late := all[2]
		restartAll(all...)
		createOn(all, "base", 1)
		stopAll(all...)
		all[0].save()
		all[1].save()
		restartAll(all...)
		createOn(all, "undone", 12)
		late.mustPut(t, "undone", "value")
		stopAll(all...)
		all[0].restore()
		all[1].restore()
		restartAll(all[:2]...)
		for all[0].epoch() < late.lastEpoch {
			restartAll(all[:2]...)
		}
		createOn(all[:2], "new", 1)
		late.start()
		late.awaitProblem("diverged.*")
		late.awaitProblem("The old keys are in")
		assert.True(t, late.filesHave("diverged.*", "/undone11"),
			"no file diverged.* has /undone11")
	})
}

// Without digests nothing could find the difference, so the member must get a snapshot.
func TestNoTruncationAcrossEpochsWithoutDigests(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		all := newRestorables(t, "digest.enabled=false")
		restoreTwo(all, 0, 12)
		createOn(all[:2], "new", 6)
		restartAll(all[:2]...)
		createOn(all[:2], "later", 1)
		restartAll(all[2])
		assert.True(t, all[2].has("/new0"), "the member serves without /new0")
	})
}

func TestLeaderWithWrongTreeResigns(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		all := newRestorables(t, "")
		restartAll(all...)
		createOn(all, "base", 1)
		leader, others := splitLeader(t, all)
		leader.spoil("/wrong")
		leader.awaitProblem("diverged.*")
		leader.awaitIntact()
		for _, m := range all {
			if m.has("/wrong") || !m.has("/base0") {
				t.Errorf("server %d has not got the tree of the quorum", m.id())
			}
		}
		if got := others[0].problems() + others[1].problems(); leader.leads() || got != "" {
			t.Errorf("it still leads: %t; the others report %q; want neither", leader.leads(), got)
		}
	})
}

// ZooKeeper's digest has only the version of an ACL.
func TestOtherACLIsADifference(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		all := newRestorables(t, "")
		restartAll(all...)
		createOn(all, "base", 1)
		_, others := splitLeader(t, all)
		others[0].applyAlone(proto.OpSetACL,
			&proto.SetACLTxn{Path: "/base0", ACL: zktest.OnlyFor(proto.PermRead)})
		others[0].awaitProblem("diverged.*")
	})
}

func TestMemberThatNeedsASnapshotTakesADisputedTree(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		all := newRestorables(t, "forceSnapshotSync=true")
		restartAll(all...)
		createOn(all, "base", 1)
		leader, others := splitLeader(t, all)
		follower, absent := others[0], others[1]
		absent.stop()
		leader.spoil("/chosen")
		leader.awaitProblem(datadir.TreeDiffers)
		follower.awaitProblem(datadir.TreeDiffers)
		createOn([]*restorable{follower, leader}, "served", 1)

		require.False(t, follower.has("/chosen"), "a tree was replaced without a quorum")

		// Its copy of the leader's tree makes a quorum.
		absent.start()
		absent.awaitProblem("diverged.*")
		follower.awaitProblem("diverged.*")
		leader.awaitProblem("")
		wait.Until(t, "the chosen tree", func() bool { return follower.has("/chosen") })
	})
}

func TestMemberFromALaterEpochStaysOutside(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		const advice = "stop this server and run: zebu rejoin --config "
		all := newRestorables(t, "")
		restored, late := all[:2], all[2]
		restoreTwo(all, 1, 1)
		createOn(restored, "new", 1)
		leader, _ := splitLeader(t, restored)
		epoch := leader.epoch()
		late.start()
		late.awaitProblem(advice)
		createOn(restored, "meanwhile", 1)
		if got := leader.epoch(); got != epoch {
			t.Errorf("the restored members are in epoch %d, want no election after %d", got, epoch)
		}
		wait.Until(t, "the record", func() bool { return late.filesHave("voters", "outside") })

		// It would win the first of these elections, and be overwritten after the last one.
		late.stop()
		late.start()
		for i := range 3 {
			restartAll(restored...)
			createOn(restored, fmt.Sprint("epoch", i, "-"), 1)
		}
		late.awaitProblem(advice)
		if !late.has("/undone0") || late.has("/new0") || !restored[0].has("/new0") {
			t.Fatal("one history has replaced the other")
		}

		// The record ends with the history that it is about.
		late.stop()
		record, err := os.ReadFile(filepath.Join(late.dir(), "voters"))
		require.NoError(late.t, err)
		late.empty()
		require.NoError(late.t, os.Mkdir(late.dir(), 0o750))
		require.NoError(late.t, os.WriteFile(filepath.Join(late.dir(), "voters"), record, 0o600))
		restartAll(late)
		createOn(all, "joined", 1)
		late.awaitProblem("")
	})
}

// The other choice that the advice offers is to keep the data of the member that stays outside.
func TestMemberThatStaysOutsideCanBeRecovered(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		all := newRestorables(t, "")
		late := all[2]
		restoreTwo(all, 1, 1)
		createOn(all[:2], "new", 1)
		late.start()
		late.awaitProblem("it has diverged")
		wait.Until(t, "the record", func() bool { return late.filesHave("voters", "outside") })

		stopAll(all...)
		_, err := repair.Recover(t.Context(), late.cfg, repair.Options{})
		require.NoError(late.t, err)
		late.cfg, err = conf.Load(conf.Options{File: filepath.Join(late.cfg.DataDir, "zoo.cfg")})
		require.NoError(late.t, err)
		restartAll(late)
		createOn(all[2:], "recovered", 1)
		if !late.has("/undone0") || late.has("/new0") {
			t.Errorf("has /undone0: %t, has /new0: %t; want only the first",
				late.has("/undone0"), late.has("/new0"))
		}
	})
}

// An operator who wants the follower's tree moves the leadership first.
func TestFollowersTreeCanBeChosen(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		all := newRestorables(t, "")
		restartAll(all...)
		createOn(all, "base", 1)
		leader, others := splitLeader(t, all)
		chosen, absent := others[0], others[1]
		absent.stop()
		chosen.spoil("/chosen")
		chosen.awaitProblem("zebu move-leader")

		_, err := leader.TransferLeadership(t.Context(), chosen.id())
		require.NoError(leader.t, err)
		wait.Until(t, "the new leader", chosen.leads)
		absent.empty()
		absent.start()
		for _, m := range all {
			wait.Until(t, "the chosen tree", func() bool { return m.has("/chosen") })
		}
		leader.awaitProblem("diverged.*")
	})
}
