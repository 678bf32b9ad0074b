package server

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/dev/memnet"
	"zebu/internal/dev/wait"
	"zebu/proto"
	"zebu/server/internal/zktest"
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
		leader, others := startHangingMembers(t, configs[1:])
		s := startHanging(t, configs[0])
		awaitRoles(t, append(others, leader, s))
		repair := narrow.Close(t)
		c := zktest.Dial(t, leader)
		c.Connect(zktest.LongSession)
		c.Must(1, proto.OpSetData, zktest.Set("/", large))

		wait.Until(t, "a reason", func() bool { return s.problemText() != "" })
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
		assert.Empty(t, s.problemText(), "the reason of an earlier outage")
	})
}

// A second reason would only distract from the remedy. Without heartbeats, silence means nothing.
func TestMemberWithoutQuorumBlamesNoPort(t *testing.T) {
	for setting, want := range map[string]string{
		"":                        "^No quorum: [^;]*$",
		"zebu.fastFailover=false": "^$",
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
		leader, _ := startHangingMembers(t, configs[1:])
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
