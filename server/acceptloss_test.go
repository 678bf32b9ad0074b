package server

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/internal/monitor/memberinfo"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/storage/repair"
	"zebu/test/harness/memnet"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// acceptLoss runs the command on a stopped member, and asks the members that run.
func (m *restorable) acceptLoss() (*repair.Report, error) {
	o := repair.Options{AcceptLoss: true, Ask: repair.AskByElection}
	return repair.Recover(m.t.Context(), m.cfg, o)
}

func (m *restorable) mustAcceptLoss() {
	m.t.Helper()
	report, err := m.acceptLoss()
	require.NoError(m.t, err)
	require.False(m.t, report.Unchanged, "nothing was changed on server %d", m.cfg.Quorum.ServerID)
}

// awaitRemains waits until a member without a leader gives a report that ok accepts.
func (m *restorable) awaitRemains(what string, ok func(*memberinfo.RecoveryReport) bool) {
	m.t.Helper()
	wait.Until(m.t, what, func() bool { r := m.Roster().Remains; return r != nil && ok(r) })
}

func waits(r *memberinfo.RecoveryReport) bool { return r.Waits && !r.Joins }

// lagging returns three stopped members. The first has /a0, and the others also /b0.
func lagging(t *testing.T) []*restorable {
	all := newRestorables(t, "")
	restartAll(all...)
	createOn(all, "a", 1)
	all[0].stop()
	restartAll(all[1:]...)
	createOn(all[1:], "b", 1)
	stopAll(all...)
	return all
}

// damage removes the logs and snapshots of a stopped member, which its marks show.
func (m *restorable) damage() {
	removeFiles(m.t, m.cfg.DataDir, "log.*")
	removeFiles(m.t, m.cfg.DataDir, "snapshot.*")
}

func TestAcceptanceCoversNoLaterLoss(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		all := lagging(t)
		a, b, c := all[0], all[1], all[2]
		for _, name := range []string{"first", "second"} {
			stopAll(all...)
			b.empty()
			c.damage()
			a.start()
			b.start()
			b.awaitRemains("an empty member that waits", waits)
			c.start()
			c.awaitRemains("a damaged member that waits", waits)

			a.stop()
			a.mustAcceptLoss()
			report, err := a.acceptLoss()
			require.NoError(t, err)
			assert.True(t, report.Unchanged, "a second run changes nothing")
			restartAll(a)
			for _, m := range all {
				wait.Until(t, "the data", func() bool {
					return m.Server.Server().Serving && m.has("/a0")
				})
				m.awaitProblem("")
			}
			createOn(all, name, 1)
		}
	})
}

func TestLossIsAcceptedOnEveryMember(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		all := lagging(t)
		for _, m := range all {
			m.mustAcceptLoss()
		}
		restartAll(all[:2]...)
		restartAll(all...) // the third has the same data as the winner, and comes late
		createOn(all, "c", 1)
		for _, m := range all {
			assert.True(t, m.has("/b0"), "server %d has the later write", m.cfg.Quorum.ServerID)
		}
	})
}

func TestMemberWithLaterWritesStaysOutside(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		all := lagging(t)
		a, b, c := all[0], all[1], all[2]
		c.start()
		b.damage()
		_, err := b.acceptLoss()
		require.ErrorContains(t, err, "server 3 has more data")
		c.stop()
		a.mustAcceptLoss()
		restartAll(a, b)
		c.start()
		c.awaitProblem("zebu rejoin --config ")
		assert.True(t, c.has("/b0"), "the member has kept its write")
		assert.False(t, a.has("/b0"), "the ensemble has the write that was given up")

		c.stop()
		_, err = c.acceptLoss()
		assert.ErrorContains(t, err, "has a leader")
	})
}

func TestOlderMemberFollowsAndKeepsItsFiles(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		all := lagging(t)
		all[1].mustAcceptLoss()
		restartAll(all[:2]...)
		assert.True(t, all[0].has("/b0"), "the older member has the later write")
		assert.True(t, all[0].filesHave("replaced.*", "/a0"), "no file replaced.* has /a0")
	})
}

// The command was a mistake: the others go on. A member that is emptied later must not follow it.
func TestAcceptanceEndsWhenAnotherHistoryServes(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		all := lagging(t)
		a, b, c := all[0], all[1], all[2]
		a.mustAcceptLoss()
		restartAll(b, c)
		a.start()
		a.awaitProblem("it has diverged")
		wait.Until(t, "the record", func() bool { return a.filesHave("voters", "outside") })
		stopAll(all...)
		b.empty()
		a.start()
		b.start()
		b.awaitRemains("an empty member that waits", waits)
	})
}

func TestNoLossIsAcceptedBesideAWholeQuorum(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		all := lagging(t)
		all[2].start()
		_, err := all[1].acceptLoss()
		assert.ErrorContains(t, err, "no loss needs to be accepted")
	})
}

func TestStandaloneAcceptsALoss(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		m := &restorable{t: t, cfg: standaloneConfig(t)}
		restartAll(m)
		createOn([]*restorable{m}, "kept", 1)
		newClient(t, m.Server).Must(1, proto.OpCreate, zktest.Create("/lock", 1))
		createOn([]*restorable{m}, "lost", 1)
		m.stop()
		report, err := m.acceptLoss()
		require.NoError(t, err)
		require.True(t, report.Unchanged, "nothing is changed without damage")

		log := filepath.Join(m.dir(), "log.1")
		content, err := os.ReadFile(log)
		require.NoError(t, err)
		content = bytes.ReplaceAll(content, []byte("/lost"), []byte("/junk"))
		require.NoError(t, os.WriteFile(log, content, 0o600))
		_, err = New(Options{Config: m.cfg})
		require.ErrorContains(t, err, "accept the data loss: zebu recover --accept-loss ")
		m.mustAcceptLoss()
		restartAll(m)
		assert.True(t, m.has("/kept0"), "the write before the damage")
		assert.False(t, m.has("/lost0") || m.has("/junk0"), "the damaged write")
		assert.False(t, m.has("/lock"), "the node of an old session")
	})
}

// No member has keys, but the leader's logs have all writes. A follower that has joined late began
// with a snapshot, so its logs do not go back to the first transaction.
func TestAllMembersHaveLostTheirKeys(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		a, followers := splitKeyMembers(startKeyMembers(t, false))
		b, c := followers[0], followers[1]
		stopKeyMembers(a, b, c)
		for _, m := range []*keyMember{a, b, c} {
			require.NoError(t, os.RemoveAll(filepath.Join(m.cfg.DataDir, "version-2", "etcd")))
		}
		report, err := repair.Recover(t.Context(), a.cfg, repair.Options{AcceptLoss: true})
		require.NoError(t, err)
		require.Contains(t, report.KeysDamage, "rebuilt from the logs")
		a.start()
		b.start()
		c.start()
		a.put("new")
		requireSameKeys("first new", a, b, c)
	})
}

// One of the servers on which the command was run has not been started since.
func TestOldAcceptanceCoversNoLaterWrite(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		all := lagging(t)
		a, b, c := all[0], all[1], all[2]
		for _, m := range all {
			m.mustAcceptLoss()
		}
		restartAll(b, c)
		createOn(all[1:], "later", 1)
		stopAll(all...)
		b.damage()
		a.start()
		b.start()
		b.awaitRemains("a damaged member that waits", waits)
		wait.Until(t, "the end of an election", func() (waits bool) {
			a.loop.do(func(s loopState) { waits = s.member.WaitsForAbstainers() })
			return waits
		})
		assert.False(t, b.Roster().Remains.Joins, "the damaged member follows")

		a.stop() // the operator accepts that loss too
		a.mustAcceptLoss()
		restartAll(a)
	})
}

// The first recovery has had writes, which a member without any of them must not undo unnoticed.
func TestSecondAcceptanceBeginsANewHistory(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		all := lagging(t)
		all[1].mustAcceptLoss()
		restartAll(all...)
		stopAll(all...)
		for _, m := range all {
			m.save()
		}
		restartAll(all...)
		createOn(all, "undone", 1)
		stopAll(all...)
		for _, m := range all {
			m.restore()
		}
		report, err := all[0].acceptLoss()
		require.NoError(t, err)
		all[0].start()
		restartAll(all[1])
		assert.Greater(t, all[1].epoch(), report.NewZxid.Epoch())
	})
}

func TestKeysAreCopiedOnlyFromAStoppedMember(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		a, _, _ := startKeyMembers(t, false)
		from, err := a.s.snapshots.history.Keys.CurrentDir()
		require.NoError(t, err)
		ctx, to := t.Context(), filepath.Join(t.TempDir(), "data")
		require.Error(t, repair.FromKeys(ctx, from, to, false), "beside the running server")
		stopKeyMembers(a)
		assert.ErrorContains(t, repair.FromKeys(ctx, a.cfg.DataDir, to, false),
			"has no etcd keys")
		assert.ErrorContains(t, repair.FromKeys(ctx, from, filepath.Join(from, "x"), false),
			"inside")
		require.NoError(t, repair.FromKeys(ctx, from, to, true))
		require.NoDirExists(t, to)
		require.NoError(t, repair.FromKeys(ctx, from, to, false))
		assert.ErrorIs(t, repair.FromKeys(ctx, from, to, false), os.ErrExist)
	})
}

// Authentication was enabled after the last snapshot, so only the lost files had it.
func TestLossOfKeysAndLogsDoesNotOpenAccess(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		a, b, c := startKeyMembers(t, false)
		noPassword := &authpb.UserAddOptions{NoPassword: true}
		for _, record := range []mvcc.Record{
			mvcc.NewRecord(&pb.AuthUserAddRequest{Name: "root", Options: noPassword}),
			mvcc.NewRecord(&pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}),
			mvcc.NewRecord(&pb.AuthEnableRequest{}),
		} {
			res, err := propose(t.Context(), a.s, record)
			require.NoError(t, err)
			require.NoError(t, res.Err)
		}
		awaitIdleLog(t, a.s.loop)
		stopKeyMembers(a, b, c)
		require.NoError(t, os.RemoveAll(filepath.Join(a.cfg.DataDir, "version-2", "etcd")))
		removeFiles(t, a.cfg.DataDir, "log.*")
		_, err := repair.Recover(t.Context(), a.cfg, repair.Options{AcceptLoss: true})
		assert.ErrorContains(t, err, "--accept-auth-loss")
	})
}
