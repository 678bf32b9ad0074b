package server

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"zebu/conf"
	"zebu/proto"
	"zebu/test/harness/level"
	"zebu/test/harness/memnet"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// 'zebu status' prints the problems of a member that does not serve. Without them, the operator
// learns only that it is "electing or joining".

func (s *Server) problemText() string { return strings.Join(s.Server().Problems, "; ") }

// With a wrong MTU, small packets pass, and a connection hangs at its first large one.
func TestMemberSaysWhyItCannotJoin(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		configs := hangingConfigs(t, 5)[:4] // that the fifth is down is not the reason
		large := bytes.Repeat([]byte("x"), 4000)
		var narrow zktest.Gate
		for id := proto.ServerID(2); id <= 4; id++ {
			port := &configs[0].Quorum.Config.Member(id).Addrs[0].Quorum
			*port = startRelay(t, *port, func(data []byte) {
				if bytes.Contains(data, large[:1500]) {
					narrow.Pass()
				}
			})
		}
		leader, others := startHangingMembers(t, afterFirstStart(t, configs[1:]...))
		s := startHanging(t, configs[0])
		awaitRoles(t, append(others, leader, s))
		repair := narrow.Close(t)
		c := zktest.Dial(t, leader)
		c.Connect(zktest.LongSession)
		c.Must(1, proto.OpSetData, zktest.Set("/", large))

		wait.Until(t, "the outage", func() bool { return !s.Server.Server().Serving })
		time.Sleep(2 * time.Second)
		lost := fmt.Sprintf("^lost leader %d: ", leader.ID())
		assert.Regexp(t, lost, s.problemText(), "during its first attempt")
		wait.Until(t, "its failure", func() bool { return strings.HasPrefix(s.problemText(), "cannot") })
		for range 60 { // during and between its further attempts
			assert.Regexp(t, fmt.Sprintf("^cannot join elected leader %d: .* quorum link .*MTU",
				leader.ID()), s.problemText())
			time.Sleep(time.Second)
		}
		transferLeadership(t, leader, others[0])
		wait.Until(t, "the end of the outdated reason", func() bool { return s.problemText() == "" })
		wait.Until(t, "the next reason", func() bool { return s.problemText() != "" })
		repair()
		wait.Until(t, "service", func() bool { return s.Server.Server().Serving })
		assert.Empty(t, s.problemText())

		narrow.Close(t)
		c.Must(1, proto.OpSetData, zktest.Set("/", large))
		wait.Until(t, "the next outage", func() bool { return !s.Server.Server().Serving })
		time.Sleep(2 * time.Second)
		assert.Regexp(t, "^lost leader ", s.problemText(), "the reason of this outage")
	})
}

// A second reason would only distract from the remedy. Without heartbeats, silence means nothing.
func TestMemberWithoutQuorumBlamesNoPort(t *testing.T) {
	for setting, want := range map[string]string{
		"":                        "^No quorum: [^;]*$",
		"zebu.fastFailover=false": "^lost leader [^;]* or exited$",
	} {
		memnet.Run(t, setting, func(t *testing.T) {
			leader, a, b := startHangingEnsemble(t, setting)
			require.NoError(t, errors.Join(b.stop(), leader.stop()))
			time.Sleep(30 * time.Second)
			assert.Regexp(t, want, a.problemText())
		})
	}
}

func TestMemberNamesBlockedElectionPort(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		configs := hangingConfigs(t, 3)
		var firewall zktest.Gate
		block := func(in, to int) int {
			port := &configs[in-1].Quorum.Config.Member(proto.ServerID(to)).Addrs[0].Election
			*port = startRelay(t, *port, func([]byte) { firewall.Pass() })
			return *port
		}
		blocked, _ := block(1, 3), block(3, 1)
		repair := firewall.Close(t)
		leader, _ := startHangingMembers(t, afterFirstStart(t, configs[1:]...))
		s := startHanging(t, configs[0])
		time.Sleep(500 * time.Millisecond)
		assert.Empty(t, s.problemText(), "within the time of an ordinary election")

		time.Sleep(10 * time.Second)
		assert.Contains(t, s.problemText(),
			fmt.Sprintf("no contact with the election port of server 3 (127.0.0.1:%d). Check", blocked))
		assert.Empty(t, leader.problemText())
		repair()
		wait.Until(t, "service", func() bool { return s.Server.Server().Serving })
		assert.Empty(t, s.problemText())
	})
}

// The operator must not look for a fault at the leader when an observer's master has stopped.
func TestObserverNamesTheMasterThatItHasLost(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		configs := editedConfigs(t, 4, func(text string) string {
			return regexp.MustCompile(`(server\.4=[^;]*);`).ReplaceAllString(text, "$1:observer;") +
				"zebu.fastFailover=false" // with it, a new observer skips servers that it has not heard yet
		})
		for _, cfg := range configs {
			cfg.Etcd.Addr = conf.HostPort{} // with it, an observer needs the leader
			cfg.Quorum.ObserverMasterPort = memnet.Ports(t, 1)
		}
		leader, followers := startHangingMembers(t, configs[:3])
		master := followers[0]
		configs[3].Quorum.ObserverMasterPort = master.env.Config.Quorum.ObserverMasterPort
		option, logs := observeLogs()
		observer := startHanging(t, configs[3], option)
		awaitRoles(t, []*hangingServer{leader, master, observer})
		tried := logs.FilterMessage("syncing from an observer master").All()
		require.NotEmpty(t, tried)
		id := tried[len(tried)-1].ContextMap()["server"] // all have the same host here

		require.NoError(t, master.stop())
		wait.Until(t, "the event", func() bool { return logs.FilterMessageSnippet("lost leader").Len() > 0 })
		assert.Contains(t, logs.FilterMessageSnippet("lost leader").All()[0].Message,
			fmt.Sprintf(": server %d closed the connection", id))
	})
}

// startWithWarnings starts a member. The function returns its warnings since the last call.
func startWithWarnings(t *testing.T, cfg *conf.Config) (*hangingServer, func() string) {
	core, logs := observer.New(zap.WarnLevel)
	s := startHanging(t, cfg, zap.WrapCore(func(zapcore.Core) zapcore.Core { return core }))
	return s, func() (text string) {
		for _, entry := range logs.TakeAll() {
			text += fmt.Sprintln(entry.Message, entry.ContextMap())
		}
		return text
	}
}

const blamesNetwork = `unresponsive|no contact|partitioned|unable to reach|reachable|firewall|MTU`

func TestFirstStartNamesMissingServers(t *testing.T) {
	for _, setting := range level.Cases([]string{"", "zebu.fastFailover=false"}, 1) {
		memnet.Run(t, setting, func(t *testing.T) {
			var servers []*hangingServer
			var warnings []func() string
			missing := []string{"servers 2, 3, 4 and 5", "servers 3, 4 and 5", "servers 4 and 5",
				"server 5"}
			for i, cfg := range hangingConfigs(t, 5, "initLimit=2", setting) {
				s, take := startWithWarnings(t, cfg)
				servers, warnings = append(servers, s), append(warnings, take)
				if i == len(missing) {
					break
				}
				time.Sleep(10 * time.Second)
				for j, s := range servers {
					text := warnings[j]()
					assert.Equal(t, 1, strings.Count(text, "needs all voters"), text)
					assert.Contains(t, text, "needs all voters: start "+missing[i])
					assert.NotRegexp(t, blamesNetwork+"|No quorum", text)
					assert.Zero(t, s.Ensemble().SyncStart)
				}
			}
			awaitRoles(t, servers)
			for _, s := range servers[1:] {
				assert.NoError(t, s.stop())
			}
			time.Sleep(10 * time.Second)
			assert.NotContains(t, warnings[0](), "needs all voters")
		})
	}
}

// A leader that waits for consent sends nothing to its followers, and they send nothing to it.
func TestWaitForConsentBlamesNoNetwork(t *testing.T) {
	level.NeedAll(t)
	memnet.Test(t, func(t *testing.T) {
		old := hangingConfigs(t, 4)
		leader, others := startHangingMembers(t, old)
		zktest.Dial(t, leader).Connect(zktest.LongSession)
		for _, s := range append(others, leader) {
			require.NoError(t, s.stop())
		}
		var warnings []func() string
		for i, cfg := range hangingConfigs(t, 2, "initLimit=2") {
			cfg.DataDir, cfg.DataLogDir = old[i].DataDir, old[i].DataLogDir
			_, take := startWithWarnings(t, cfg)
			warnings = append(warnings, take)
		}
		time.Sleep(time.Minute)
		text := warnings[0]() + warnings[1]()
		assert.Contains(t, text, "start the missing servers with their data: 3,4")
		assert.NotRegexp(t, blamesNetwork, text)
	})
}

// A leader that serves is not waiting for anybody, even if its link has never carried a packet.
func TestMemberBlamesLinkToServingLeader(t *testing.T) {
	level.NeedAll(t)
	memnet.Test(t, func(t *testing.T) {
		configs := afterFirstStart(t, hangingConfigs(t, 3, "initLimit=2")...)
		var firewall zktest.Gate
		for id := proto.ServerID(2); id <= 3; id++ {
			port := &configs[0].Quorum.Config.Member(id).Addrs[0].Quorum
			*port = startRelay(t, *port, func([]byte) { firewall.Pass() })
		}
		firewall.Close(t)
		startHangingMembers(t, configs[1:])
		_, warnings := startWithWarnings(t, configs[0])
		time.Sleep(10 * time.Second)
		text := warnings()
		assert.Contains(t, text, "cannot join elected leader")
		assert.NotContains(t, text, "waiting for other servers")
	})
}

// An empty server that has heard of data is no part of a first start.
func TestLateMemberReportsNoFirstStart(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		configs := hangingConfigs(t, 5)
		startHanging(t, afterFirstStart(t, configs[0])[0])
		_, warnings := startWithWarnings(t, configs[1])
		time.Sleep(3 * time.Second)
		assert.NotContains(t, warnings(), "needs all voters")
	})
}

// Only a transfer of history may delay the notification of systemd.
func TestMemberReportsItsSync(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		configs := afterFirstStart(t, hangingConfigs(t, 3, "initLimit=2")...)
		var acks zktest.Gate
		for id := proto.ServerID(2); id <= 3; id++ {
			port := &configs[0].Quorum.Config.Member(id).Addrs[0].Quorum
			*port = startRelay(t, *port, func(data []byte) {
				if bytes.HasPrefix(data, proto.AppendInt32(nil, int32(proto.PacketAck))) {
					acks.Pass()
				}
			})
		}
		resume := acks.Close(t)
		startHangingMembers(t, configs[1:])
		s := startHanging(t, configs[0])
		var last proto.Millis
		for range 2 { // the first one times out
			wait.Until(t, "a sync", func() bool {
				e := s.Ensemble()
				return e != nil && e.SyncStart > last
			})
			last = s.Ensemble().SyncStart
		}
		resume()
		wait.Until(t, "service", func() bool { return s.Server.Server().Serving })
		assert.Zero(t, s.Ensemble().SyncStart)
	})
}
