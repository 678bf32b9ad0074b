package fault

import (
	"slices"
	"testing"
	"time"

	"zebu/internal/dev/level"
	"zebu/internal/dev/peers"
	"zebu/internal/dev/peertest"
)

// TestUpgrade follows docs/upgrade.md under the load of a storm: it upgrades an ensemble of
// released versions, and takes it back. The leader is killed in each mix of versions.
func TestUpgrade(t *testing.T) {
	level.NeedLong(t)
	for _, r := range peers.Releases {
		t.Run(r.Version+"_zoo.cfg", func(t *testing.T) { upgradeAndReturn(t, false, r) })
		t.Run(r.Version+"_etcd", func(t *testing.T) { upgradeAndReturn(t, true, r) })
	}
	for i := range len(peers.Releases) - 2 {
		mix := peers.Releases[i : i+3]
		t.Run("mixed_from_"+mix[0].Version, func(t *testing.T) { upgradeAndReturn(t, false, mix...) })
	}
}

func upgradeAndReturn(t *testing.T, etcdFlags bool, releases ...peers.Release) {
	var released []*peers.Zebu
	for _, release := range releases {
		program, err := release.Build(t.Context())
		peertest.RequirePeer(t, err)
		released = append(released, program)
	}
	set := settings{
		members:    3,
		etcdFlags:  etcdFlags,
		quorumSync: true,
		leases:     releases[0].Version != "0.1.0",
		lines:      []string{"snapCount=2000", peers.EarlyCommitLine(true)},
	}
	s := newStorm(t, set, released...)
	if s == nil {
		return
	}
	s.startLoad(1)
	s.roll(peertest.Zebu(t))
	s.roll(released...)
	s.verify()
}

// roll gives the members the programs in turn, the leader last.
func (s *storm) roll(programs ...*peers.Zebu) {
	s.awaitProgress()
	leader := s.awaitLeader()
	kill := slices.IndexFunc(faultKinds, func(k faultKind) bool { return k.name == "kill" })
	for _, m := range append(s.others(leader), leader) {
		s.Stop(m.ID)
		s.install(m, programs[(m.ID-1)%len(programs)])
		s.Launch(m.ID)
		s.awaitAllServe()
		s.awaitProgress()
		s.runWave([]plannedFault{{kind: kill, end: time.Second, atLeader: true}})
		s.awaitAllServe()
		s.awaitProgress()
	}
}
