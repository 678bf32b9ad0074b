package fault

import (
	"context"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/session"
	"zebu/test/harness/level"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// TestUpgrade follows docs/upgrade.md under the load of a chaos test. The previous release gets a
// rolling upgrade and a rollback. Members of older ones stop together, and their data must open.
func TestUpgrade(t *testing.T) {
	level.NeedLong(t)
	for i, r := range peers.Releases {
		isPrevious := i == len(peers.Releases)-1
		t.Run(r.Version+"_zoo.cfg", func(t *testing.T) { upgradeFrom(t, r, false, isPrevious) })
		t.Run(r.Version+"_etcd", func(t *testing.T) { upgradeFrom(t, r, true, isPrevious) })
	}
}

func upgradeFrom(t *testing.T, release peers.Release, etcdFlags, rolling bool) {
	released, err := release.Build(t.Context())
	peertest.RequirePeer(t, err)
	set := settings{
		members:   3,
		etcdFlags: etcdFlags,
		leases:    release.Version != "0.1.0",
		// Releases up to 0.9.0 need zebu.sync.quorum for linearizable reads.
		lines: []string{"snapCount=2000", "zebu.sync.quorum=true", peers.EarlyCommitLine(true)},
	}
	s := newChaosRun(t, set, released)
	if s == nil {
		return
	}
	s.startLoad(1)
	if rolling {
		s.roll(peertest.Zebu(t), false)
		s.rollBack(released)
	} else {
		s.replaceAll(peertest.Zebu(t))
	}
	s.verify()
}

// rollBack downgrades the members, and checks that a session with a secret password survives.
func (s *chaosRun) rollBack(released *peers.Zebu) {
	c := peertest.Connect(s.T, time.Minute, s.Addrs()...)
	c.MustSync()
	id := c.SessionID()
	require.True(s.T, session.IsMarked(proto.SessionID(id)), "session %#x has a secret password", id)
	s.roll(released, true)
	s.await("the client's reconnect", func(context.Context) error {
		_, err := c.Sync("/")
		return err
	})
	assert.Equal(s.T, id, c.SessionID(), "the session after the rollback")
	c.Close()
}

// replaceAll stops all members, and starts them with another program.
func (s *chaosRun) replaceAll(program *peers.Zebu) {
	for range 20 { // more writes than snapCount
		s.awaitProgress()
	}
	ids := s.Running()
	for _, m := range s.Members {
		s.Stop(m.ID)
		s.install(m, program)
	}
	s.Launch(ids...)
}

// roll gives the members a program in turn, the leader last. It kills the leader in each mix of
// versions.
func (s *chaosRun) roll(program *peers.Zebu, isDowngrade bool) {
	s.awaitProgress()
	leader := s.awaitLeader()
	kill := slices.IndexFunc(faultKinds, func(k faultKind) bool { return k.name == "kill" })
	for _, m := range append(s.others(leader), leader) {
		s.Stop(m.ID)
		if s.etcdFlags {
			s.convertTombstone(m, isDowngrade)
		}
		s.install(m, program)
		s.Launch(m.ID)
		s.awaitAllServe()
		s.awaitProgress()
		s.runWave([]plannedFault{{kind: kill, end: time.Second, atLeader: true}})
		s.awaitAllServe()
		s.awaitProgress()
	}
}

// convertTombstone gives DIR/member the form of the next program, as docs/reference/etcd.md shows.
// An upgrade does not need that, so member 1 keeps the regular file of 0.10.0.
func (s *chaosRun) convertTombstone(m *peers.Member, isDowngrade bool) {
	if m.ID == 1 {
		require.FileExists(s.T, m.DataDir()+"/member")
		return
	}
	script := "test -f member && mv member snap && mkdir -p member/wal && mv snap member"
	if isDowngrade {
		script = "test -f member/snap && mv member/snap snap && rm -r member && mv snap member"
	}
	cmd := exec.Command("sh", "-c", script)
	cmd.Dir = m.DataDir()
	out, err := cmd.CombinedOutput()
	require.NoError(s.T, err, "%s", out)
}
