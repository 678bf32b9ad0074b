package fault

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// startScenario starts the members and the load of a chaos run, for a test that makes its own
// faults. It returns nil if the test has run in another process.
func startScenario(t *testing.T, set settings) *chaosRun {
	set.leases = true
	set.recoveryLimit = peertest.RecoveryLimit
	set.lines = []string{"initLimit=20", "syncLimit=5", "snapCount=2000"}
	s := newChaosRun(t, set, peertest.Zebu(t))
	if s != nil {
		s.startLoad(1)
	}
	return s
}

// TestFaultKillTwoOfFive kills the leader and a follower of five members at the same time.
func TestFaultKillTwoOfFive(t *testing.T) {
	t.Parallel()
	s := startScenario(t, settings{members: 5, loopback: true})
	for i := range level.Rounds(3) {
		s.awaitProgress()
		leader := s.awaitLeader()
		follower := s.others(leader)[i%4]
		s.crash(leader.ID, follower.ID)
		s.awaitProgress()
		s.Launch(leader.ID, follower.ID)
		s.awaitAllServe()
	}
	s.verify()
}

// TestFaultPause suspends the leader until another server leads, while requests wait in its
// sockets. After it continues, it must not acknowledge writes that the new leader does not have. It
// also must not answer reads after a sync with old data.
func TestFaultPause(t *testing.T) {
	t.Parallel()
	s := startScenario(t, settings{members: 3, loopback: true})
	for range level.Rounds(3) {
		s.awaitProgress()
		old := s.awaitLeader()
		p := s.newPipeliner(rand.New(rand.NewPCG(0, 0)), old.Addr())
		s.await("a session at the leader", func(context.Context) error {
			p.disconnect()
			return p.connect()
		})
		require.NoError(t, old.Server.Signal(peers.SIGSTOP))
		next := s.awaitLeader(s.others(old)...)
		s.awaitProgress()

		set, get := p.newCall(write), p.newCall(freshRead)
		requests := []request{p.setRegister(set), syncRequest, p.readRegister(get)}
		first, err := p.send(requests)
		require.NoError(t, old.Server.Signal(peers.SIGCONT))
		if err == nil {
			err = p.receive(first, requests)
		}
		if err != nil { // it need not answer
			s.logf("the resumed leader has not answered all requests: %v", err)
		}
		p.add(*set, *get)
		p.disconnect()

		s.awaitMode(old, "follower")
		assert.Equal(t, "leader", next.Mode(), "member %d after the return of %d", next.ID, old.ID)
	}
	s.verify()
}

// TestFaultPartition creates network partitions in an ensemble of three under load, and heals them.
// The majority must continue to serve. Disconnected members must stop serving, and receive the
// majority's data when they return.
func TestFaultPartition(t *testing.T) {
	t.Parallel()
	s := startScenario(t, settings{members: 3})
	if s == nil {
		return
	}
	for _, p := range peertest.Partitions {
		s.awaitProgress()
		leader := s.awaitLeader()
		others := s.others(leader)
		s.logf("%s: member %d leads", p.Name, leader.ID)
		p.Cut(s.network, leader, others)
		minority := p.Minority(leader, others)
		for _, m := range minority {
			s.awaitMode(m, "")
		}
		next := s.awaitLeader(s.others(minority...)...)
		if !p.LeaderLosesQuorum {
			assert.Equal(t, leader.ID, next.ID, "%s: the leader, which had its quorum", p.Name)
		}
		s.awaitProgress()
		s.network.Restore()
		s.awaitAllServe()
	}
	s.verify()
}

// awaitMode waits until srvr reports a mode. That of a member that does not serve is "".
func (s *chaosRun) awaitMode(m *peertest.Member, want string) {
	s.T.Helper()
	s.await(fmt.Sprint("the mode of member ", m.ID), func(context.Context) error {
		if got := m.Mode(); got != want {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return nil
	})
}
