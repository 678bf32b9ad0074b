package sim

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/proto"
)

// newPatientScript starts an ensemble in which ZooKeeper's timeouts take minutes.
func newPatientScript(t testing.TB, seed uint64, voters int) *script {
	s := newScript(t, seed, func(o *Options) {
		o.Voters, o.InitLimit, o.SyncLimit, o.MaxNotification = voters, 1000, 1000, 60_000
	})
	s.write(s.clients[0], 0)
	s.RunUntil(s.now + Second)
	return s
}

// requireCommit fails unless something is committed within the bound.
func (s *script) requireCommit(bound Time) {
	s.t.Helper()
	s.RunUntil(s.now + 50*Millisecond)
	if !s.awaitCommit(bound) {
		s.t.Fatalf("no write within %v: %v\n%s", bound, s.Err(), s.describe())
	}
}

// requireNoElection runs do, and fails if another epoch has begun meanwhile.
func (s *script) requireNoElection(do func()) {
	s.t.Helper()
	before := len(s.check.epochStarts)
	do()
	if len(s.check.epochStarts) != before || s.newestLeader() == nil {
		s.t.Fatalf("the leader was lost: %s", s.describe())
	}
}

// A leader that goes silent, in whatever way, is replaced within a second.
func silentLeader(t testing.TB) {
	faults := []func(s *script, h *Host){
		func(s *script, h *Host) { h.Crash(true) },
		func(s *script, h *Host) { h.Pause() },
		func(s *script, h *Host) { s.Isolate(h, true, true) },
		func(s *script, h *Host) { s.Isolate(h, true, false) },
		func(s *script, h *Host) { s.Isolate(h, false, true) },
	}
	for i, fault := range faults {
		for _, voters := range []int{3, 5} {
			s := newPatientScript(t, uint64(i), voters)
			old := s.currentLeader()
			fault(s, old)
			// Followers that still hear the leader first wait for it to say that it hears nobody.
			s.requireCommit(Second + Time(i/3)*Second/2)
			leads := old.up && !old.paused && old.m.Serving() && old.m.State() == proto.Leading
			if leads && !old.m.WaitsForQuorum() {
				t.Fatal("the old leader still serves")
			}
		}
	}
}

// A fault that one follower has causes no election, and neither does a pause of all servers.
func noPanic(t testing.TB) {
	s := newPatientScript(t, 1, 3)
	leader := s.currentLeader()
	follower := s.others(leader)[0]
	s.requireNoElection(func() {
		for range 3 {
			s.Isolate(follower, true, true)
			s.RunUntil(s.now + 4*Second)
			require.Equal(t, proto.Following, follower.m.State(),
				"a follower has left on its own finding")
			s.HealAll()
			s.RunUntil(s.now + Second)
		}
		for _, h := range s.hosts {
			s.Isolate(h, true, true) // so no heartbeat waits for it
			h.Pause()
		}
		s.RunUntil(s.now + 5*Second)
		for _, h := range s.hosts {
			h.Resume()
			s.RunUntil(s.now + 20*Millisecond)
		}
		require.False(t, leader.m.WaitsForQuorum(), "the leader blames the others for its pause")
		s.HealAll()
		s.requireCommit(Second)
	})
}

// The limit follows the round trip.
func slowNetwork(t testing.TB) {
	s := newPatientScript(t, 1, 3)
	s.requireNoElection(func() {
		for factor := Time(20); factor <= 200; factor += 20 { // single messages take 8 times longer
			for _, a := range s.hosts {
				for _, b := range s.hosts {
					s.slow[a.node][b.node] = factor
				}
			}
			s.RunUntil(s.now + 20*Second)
		}
	})
	const onFastNetwork = 1500
	if got := s.hosts[0].m.ConnectLimit(2); got < onFastNetwork*3/2 {
		t.Fatalf("got %d ms for connecting, want much more than %d", got, onFastNetwork)
	}
}

// The server with the newest history wins no election if nobody can connect to it.
func blockedQuorumPort(t testing.TB) {
	for seed := range variants(t, 4) {
		s := newPatientScript(t, seed, 3)
		c, old := s.clients[0], s.currentLeader()
		s.move(c, old)
		old.blockQuorumPort()
		c.set(0, -1)
		s.requireCommit(2 * Second)

		// It is a follower now, and the best candidate when the leader dies.
		s.await("service", s.allServing)
		s.currentLeader().Crash(false)
		s.requireCommit(3 * Second)
	}
}

// If only one server can be reached on its quorum port, that one comes to lead. The others must not
// be elected in turn, however long the attempts to connect to them take.
func oneOpenQuorumPort(t testing.TB) {
	for seed := range variants(t, 6) {
		s := newScript(t, seed, func(o *Options) {
			o.Voters = 3 + 2*int(seed%2)
			o.Tick, o.SyncLimit, o.InitLimit, o.SessionTimeout = 2000, 5, 10, 30_000
		})
		s.write(s.clients[0], 0)
		s.RunUntil(s.now + Second)
		for _, h := range s.hosts { // a recent delay raises the time for connecting
			h.Pause()
			s.RunUntil(s.now + 450*Millisecond)
			h.Resume()
			s.RunUntil(s.now + 200*Millisecond)
		}
		open := s.others(s.currentLeader())[0]
		for _, h := range s.others(open) {
			h.blockQuorumPort()
		}
		s.requireCommit(Time(s.o.Voters) * 5 * Second)
	}
}

// The best candidate hears only one voter. It does not stand back, because it also counts on a
// voter without heartbeats, which is never silent. The others see a quorum that the winner never
// sees, and must come to elect another server.
func winnerWithoutQuorum(t testing.TB) {
	for seed := range variants(t, 3) {
		s := newScript(t, seed, func(o *Options) { o.Voters, o.SlowFailover = 5, 1<<1 })
		winner := s.host(5)
		s.moveLeader(s.host(4))
		s.RunUntil(s.now + 3*Second)
		for _, h := range s.hosts[:2] {
			s.Cut(winner.node, h.node)
			s.Cut(h.node, winner.node)
		}
		s.currentLeader().Crash(false)
		s.requireCommit(10 * Second)
	}
}

// The quorum port of the leader is blocked, and the next leader needs the vote of a server without
// heartbeats. That server tries to connect for all of initLimit. When it gives up, the third server
// must be there to vote with it. If no server has heartbeats, they may elect the blocked one again
// and again, as ZooKeeper does.
func blockedPortBesidePlainVoter(t testing.TB) {
	for _, plain := range []uint64{1 << 1, 1 << 2} {
		for seed := range uint64(2) {
			s := newScript(t, seed, func(o *Options) {
				o.Tick, o.SyncLimit, o.InitLimit, o.SessionTimeout = 1000, 5, 20, 30_000
				o.SlowFailover = plain
			})
			s.write(s.clients[0], 0)
			s.makeLeader(s.host(3))
			s.RunUntil(s.now + 3*Second)
			s.host(3).blockQuorumPort()
			s.requireCommit(30 * Second) // syncLimit, one initLimit, and an election
		}
	}
}

// The hub of a star is elected. If its history is too old for that, it knows why.
func star(t testing.TB) {
	for _, isBehind := range []bool{false, true} {
		s := newPatientScript(t, 1, 5)
		c, leader := s.clients[0], s.currentLeader()
		hub := s.others(leader)[0]
		s.move(c, leader)
		if isBehind {
			hub.Crash(false)
			s.write(c, 0)
			s.RunUntil(s.now + Second)
		}
		s.makeStar(hub)
		s.RunUntil(s.now + 100*Millisecond)
		if !isBehind {
			s.requireCommit(1500 * Millisecond)
			s.await("service", s.allServing)
			continue
		}
		s.Cut(hub.node, leader.node)
		hub.start()
		s.RunUntil(s.now + 3*Second)
		if ahead := hub.m.StandBackReason().Ahead; ahead.Len() != 3 {
			t.Fatalf("the hub finds the servers %v ahead: %s", ahead, s.describe())
		}
		s.finish()
	}
}

// A leader whose followers are gone stops serving.
func leaderWithoutFollowers(t testing.TB) {
	s := newPatientScript(t, 1, 3)
	leader := s.currentLeader()
	for _, h := range s.others(leader) {
		h.Crash(true)
	}
	require.True(t, s.Await(Second, leader.m.WaitsForQuorum), "it still serves")
}

// A dead link is replaced although its follower alone is no quorum.
func deadLinkOfLastFollower(t testing.TB) {
	s := newPatientScript(t, 1, 3)
	leader := s.currentLeader()
	s.others(leader)[0].Crash(true)
	s.RunUntil(s.now + 2*Second)
	leader.blockQuorumPort()
	leader.portBlocked = false
	s.requireCommit(5 * Second)
}

// With a leader that sends no heartbeats, syncLimit applies.
func leaderWithoutHeartbeats(t testing.TB) {
	s := newScript(t, 1, func(o *Options) { o.SlowFailover, o.SyncLimit = 1<<3, 25 })
	for s.currentLeader().id != 3 {
		old := s.currentLeader()
		old.Crash(false)
		s.awaitAnotherLeader(old)
		old.start()
		s.await("service", s.allServing)
	}
	leader := s.currentLeader()
	s.requireNoElection(func() {
		leader.Pause()
		s.RunUntil(s.now + 3*Second)
		leader.Resume()
		s.requireCommit(Second)
	})
}

// A server that has lost its disk does not join a leader that was replaced while it was paused.
func emptyServerAndReplacedLeader(t testing.TB) {
	s := newPatientScript(t, 1, 3)
	c, old := s.clients[0], s.currentLeader()
	s.Isolate(old, true, true)
	old.Pause()
	s.requireCommit(Second)
	newer := s.newestLeader()
	s.write(c, 1)
	empty := slices.DeleteFunc(s.others(old), func(h *Host) bool { return h == newer })[0]
	s.Isolate(newer, true, true)
	empty.Crash(true)
	empty.LoseDisk()
	old.closeLinks(true) // it notices nothing of all that
	old.closeElectionConns(true)
	s.Heal(old.node, empty.node)
	s.Heal(empty.node, old.node)
	empty.start()
	old.Resume()
	if s.Await(3*Second, empty.m.Serving) || s.Err() != nil {
		t.Fatalf("it follows the old leader: %v\n%s", s.Err(), s.describe())
	}
}

func init() {
	scenarios = append(scenarios, []scenario{
		{"silent leader", silentLeader, []string{"SilenceIgnored"}},
		{"no panic", noPanic, []string{"FollowerPanics", "OwnPauseCounts"}},
		{"slow network", slowNetwork, []string{"FixedLimit"}},
		{"blocked quorum port", blockedQuorumPort, []string{"DeadLinkIgnored"}},
		{"one open quorum port", oneOpenQuorumPort, []string{"AvoidedInTurn"}},
		{"winner without a quorum", winnerWithoutQuorum, []string{"StuckWinnerKept"}},
		{"blocked port, plain voter", blockedPortBesidePlainVoter, []string{"PlainVoterLedBack"}},
		{"star", star, []string{"NeverStandsBack", "EndNotPassedOn", "NeedsQuorumOfWords"}},
		{"leader without followers", leaderWithoutFollowers, []string{"LeaderIgnoresSilence"}},
		{"dead link of the last follower", deadLinkOfLastFollower, nil},
		{"leader without heartbeats", leaderWithoutHeartbeats, []string{"PlainLeaderIsSilent"}},
		{"empty server and replaced leader", emptyServerAndReplacedLeader, []string{"EmptyTakesWord"}},
	}...)
}

// An observer may find that a quorum cannot reach the leader, and be the only one that does. The
// leader does not give up for an observer, so the observer must be able to join it again.
func TestObserverEndsNoLeadership(t *testing.T) {
	s := newScript(t, 1, func(o *Options) { o.Observers = 1 })
	leader, observer := s.currentLeader(), s.hosts[len(s.hosts)-1]
	s.requireNoElection(func() {
		// Only the observer gets these heartbeats.
		for _, h := range s.others(leader)[:2] {
			beat := proto.Heartbeat{Unreachable: []proto.ServerID{leader.id}}
			beat.State, beat.Leader, beat.Serving = proto.Following, leader.id, true
			beat.Epoch = leader.entered
			observer.input(func() { observer.m.HandleHeartbeat(h.id, &beat) })
		}
		s.await("the observer to leave", func() bool { return !observer.m.Serving() })
		s.await("the observer's return", observer.m.Serving)
	})
	s.finish()
}
