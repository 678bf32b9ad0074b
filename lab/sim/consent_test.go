package sim

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/quorum"
)

// restartWith starts the stopped servers with these lines, and lets them try to find a leader.
func (s *script) restartWith(lines *quorum.Config, hosts ...*Host) {
	s.t.Helper()
	for _, h := range hosts {
		h.config, h.lastSeenConfig = lines, nil
		h.start()
	}
	s.RunUntil(s.now + 5*Second)
	require.NoError(s.t, s.Err())
}

// writeAndStop commits a write with the running servers, and switches all off.
func (s *script) writeAndStop() {
	s.t.Helper()
	s.await("service", s.allServing)
	s.write(s.clients[0], 0)
	for _, h := range s.hosts {
		h.switchOff()
	}
}

// withOnlyWeight returns the lines of c in which only the server id has a weight.
func withOnlyWeight(c *quorum.Config, id proto.ServerID) *quorum.Config {
	next := &quorum.Config{Members: c.Members}
	next.Groups = []quorum.Group{{ID: 1, Servers: c.Voters().IDs()}}
	for _, voter := range c.Voters().IDs() {
		w := quorum.Weight{ID: voter}
		if voter == id {
			w.Value = 1
		}
		next.Weights = append(next.Weights, w)
	}
	return next
}

// reconfigure commits a configuration that has only these servers.
func (s *script) reconfigure(members ...*Host) {
	s.t.Helper()
	c := s.clients[0]
	s.await("service", s.allServing)
	s.move(c, s.currentLeader())
	c.requestMembers(members...)
	s.await("the reconfiguration", func() bool {
		return s.check.config.Voters().Equal(ids(members)) && s.allServing()
	})
}

func TestReplacedConfigurationFilesLoseNoWrite(t *testing.T) {
	t.Parallel()
	for _, isDynamicFile := range []bool{false, true} {
		t.Run(fmt.Sprint("dynamic file: ", isDynamicFile), func(t *testing.T) {
			s := newScript(t, 1, withReconfig)
			stale := s.hosts[0]
			s.write(s.clients[0], 0)
			stale.switchOff()
			s.writeAndStop()
			lines := withOnlyWeight(s.config, stale.id)
			if isDynamicFile {
				lines.Version = stale.config.Version
			}
			s.restartWith(lines, stale)
			assert.Contains(t, stale.m.MissingConsent(), "written by the voters 1,2,3")
			s.restartWith(lines, s.others(stale)...)
			require.Nil(t, s.newestLeader())

			for _, h := range s.hosts {
				h.switchOff()
			}
			s.restartWith(s.config, s.hosts[:2]...) // the original zoo.cfg
			require.NotNil(t, s.newestLeader())
			s.finish()
		})
	}
}

func TestReplacedConfigurationFilesTakeEffectWithConsent(t *testing.T) {
	t.Parallel()
	s := newScript(t, 1, withReconfig)
	s.writeAndStop()
	lines := withOnlyWeight(s.config, 3)
	s.restartWith(lines, s.hosts...)
	require.NotNil(t, s.newestLeader())
	for _, h := range s.hosts {
		assert.Equal(t, lines.Rule().String(), quorum.ParseLineage(h.voting.Lineage)[0].String())
	}
}

// Servers 1 and 2 are a quorum of the first configuration, but not of the one that has replaced it.
func TestOutdatedServerLinesLoseNoWrite(t *testing.T) {
	t.Parallel()
	s := newScript(t, 1, func(o *Options) { withReconfig(o); o.Voters = 5 })
	s.makeLeader(s.hosts[2])
	s.reconfigure(s.hosts[:3]...)
	lines := *s.check.config
	s.makeLeader(s.hosts[2])
	s.reconfigure(s.hosts...)
	s.write(s.clients[0], 0)
	s.hosts[0].switchOff()
	s.hosts[1].switchOff()
	s.writeAndStop()
	lines.Version = s.check.config.Version
	s.restartWith(&lines, s.hosts[:2]...)
	assert.Contains(t, s.hosts[1].m.MissingConsent(), "written by the voters 1,2,3,4,5")
}

// The version of the configuration shows server 1 that it has missed a commit.
func TestWipedReplacementsElectNoStaleMember(t *testing.T) {
	t.Parallel()
	s := newScript(t, 1, func(o *Options) { withReconfig(o); o.Voters = 5 })
	stale, added := s.hosts[0], s.hosts[3:]
	s.makeLeader(s.hosts[2])
	s.reconfigure(s.hosts[:3]...)
	s.write(s.clients[0], 0)
	stale.switchOff()
	s.reconfigure(stale, added[0], added[1])
	s.writeAndStop()
	for _, h := range added {
		h.LoseDisk()
		h.diskReplaced = false
	}
	stale.start()
	s.restartWith(s.check.config, added[0])
	s.restartWith(s.check.config, added[1])
	require.Nil(t, s.newestLeader())
	assert.Contains(t, stale.m.MissingConsent(), "written by the voters 1,2,3")
}

// Server 1 has logged the reconfiguration, but has never served with the added servers.
func TestWipedReplacementsElectNoMemberThatHasLoggedTheirAddition(t *testing.T) {
	t.Parallel()
	for _, missed := range []proto.PacketType{proto.PacketCommitAndActivate, proto.PacketUpToDate} {
		t.Run(missed.String(), func(t *testing.T) {
			s := newScript(t, 1, func(o *Options) { withReconfig(o); o.Voters = 5 })
			stale, added := s.hosts[0], s.hosts[3:]
			s.makeLeader(s.hosts[2])
			s.reconfigure(s.hosts[:3]...)
			s.write(s.clients[0], 0)
			s.onceBefore(stale, missed, func() { stale.Crash(false) })
			if missed == proto.PacketUpToDate {
				stale.switchOff()
			}
			s.reconfigure(stale, added[0], added[1])
			if missed == proto.PacketUpToDate {
				stale.start()
				s.await("the crash", func() bool { return !stale.up })
			}
			require.GreaterOrEqual(t, stale.logged, s.check.config.Version)
			s.writeAndStop()
			for _, h := range added {
				h.LoseDisk()
				h.diskReplaced = false
			}
			stale.start()
			s.restartWith(s.check.config, added...)
			require.Nil(t, s.newestLeader())
			assert.Contains(t, stale.m.MissingConsent(), "written by the voters 1,4,5")
		})
	}
}

func TestWipedServerWithOracleElectsNoStalePeer(t *testing.T) {
	t.Parallel()
	for _, isDynamic := range []bool{false, true} {
		t.Run(fmt.Sprint("dynamic: ", isDynamic), func(t *testing.T) {
			s := newScript(t, 1, func(o *Options) {
				o.Voters, o.Oracle, o.SessionTimeout = 2, true, 30_000
				if isDynamic {
					withReconfig(o)
				}
			})
			s.write(s.clients[0], 0)
			stale, alone := s.hosts[0], s.hosts[1]
			stale.switchOff()
			s.await("the grant", func() bool { return s.oracleGrantedTo == alone.id })
			s.writeAndStop()
			alone.LoseDisk()
			alone.diskReplaced = false
			s.restartWith(s.check.config, stale, alone)
			require.Nil(t, s.newestLeader())
			assert.True(t, stale.m.WaitsForAbstainers())
		})
	}
}

// Half of the voters are lost. The operator recovers one survivor, and wipes the others. Then the
// lost half returns while the recovered server restarts.
func lostHalfReturns(t testing.TB) {
	for variant := range variants(t, 16) {
		size, is := 4+2*int(variant%2), func(bit int) bool { return variant>>bit&1 != 0 }
		all := list(1, 2, 3, 4, 5, 6)[:size]
		s := newSite(t, variant, size, all...)
		survivor, wiped, lost := s.host(1), all[1:size/2], all[size/2:]
		s.off(all...)
		s.dismissClients()
		if is(1) {
			require.True(t, s.acceptLossOn(survivor), s.Err())
		} else {
			require.True(t, s.continueAlone(survivor), s.Err())
		}
		for _, id := range wiped {
			s.wipe(id, true)
		}
		if is(2) && !is(1) { // they hear of the recovered history, but cannot get it
			s.run(all, wiped...)
		}
		s.off(1)
		returns := [][]proto.ServerID{slices.Concat(wiped, lost), slices.Concat(lost, wiped)}
		for _, id := range returns[variant>>3%2] {
			s.run(all, id)
			require.Nil(t, s.newestLeader(), "variant %d", variant)
		}
	}
}

func init() {
	scenarios = append(scenarios,
		scenario{"the lost half returns", lostHalfReturns, []string{"WipedVoterRevivesHalf"}})
}
