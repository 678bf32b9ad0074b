package election

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
	"zebu/quorum"
)

// noCandidate is the vote of a server without a candidate.
func noCandidate(round proto.Round) Vote {
	return Vote{proto.NoServer, noHistory, round, noHistory}
}

// sentVotes returns the votes in the notifications that are due.
func (s server) sentVotes() (votes []Vote) {
	for _, m := range s.Ready().Messages {
		n := &m.Notification
		votes = append(votes, Vote{n.Leader, n.Zxid, n.Round, n.PeerEpoch})
	}
	return votes
}

func TestWhoJoinsTheRoundOfAVoterWithoutACandidate(t *testing.T) {
	for _, c := range []struct {
		name   string
		voters ids
		zxid   proto.Zxid
		state  proto.PeerState
		vote   Vote
		joins  bool
	}{
		{"later round", ids{1, 2, 3}, ownZxid, proto.Looking, noCandidate(5), true},
		{"same round", ids{1, 2, 3}, ownZxid, proto.Looking, noCandidate(1), false},
		{"it does not look", ids{1, 2, 3}, ownZxid, proto.Following, noCandidate(5), false},
		{"unknown candidate", ids{1, 2, 3}, ownZxid, proto.Looking, Vote{9, 1, 5, 1}, false},
		{"no data here", ids{1, 2, 3}, noZxid, proto.Looking, noCandidate(5), false},
		{"no vote here", ids{2, 3}, ownZxid, proto.Looking, noCandidate(5), false},
	} {
		s := newServer(t, c.voters, nil, "")
		s.Start(1, c.zxid, 2)
		s.Ready()
		s.notify(2, c.state, c.vote)
		assert.Equal(t, c.joins, s.Round() == 5, c.name+": joins")
		assert.Equal(t, c.joins, s.receivers() != nil, c.name+": sends its vote")
	}
}

func TestVoterThatIsAQuorumDecidesInTheRoundItJoins(t *testing.T) {
	s := newServer(t, ids{1, 2}, nil, "group.1=1:2\nweight.1=3")
	s.Start(1, ownZxid, 2)
	s.notify(2, proto.Looking, noCandidate(5))
	s.Tick(1 + finalizeWait)
	assert.Equal(t, proto.Leading, s.State(), "state")
}

func TestWhatANonVoterRepeats(t *testing.T) {
	vote := Vote{3, ownZxid, 5, 2}
	for _, c := range []struct {
		name  string
		zxid  proto.Zxid
		state proto.PeerState
		vote  Vote
		want  []Vote
	}{
		{"a vote", ownZxid, proto.Looking, vote, []Vote{vote}},
		{"a result", ownZxid, proto.Following, vote, nil},
		{"without data", noZxid, proto.Looking, vote, nil},
		{"an earlier round", noZxid, proto.Looking, Vote{3, ownZxid, 0, 2}, nil},
	} {
		s := newServer(t, ids{2, 3}, ids{1}, "")
		s.Start(1, c.zxid, 2)
		s.Ready()
		s.notify(2, c.state, c.vote)
		assert.Equal(t, c.want, s.sentVotes(), c.name)
		assert.EqualValues(t, 1, s.Round(), c.name+": round")
	}
}

func TestOnlyNonVotersThatLookAreToldTheResult(t *testing.T) {
	s := startServer(t, 1, 2, 3)
	s.notify(4, proto.Looking, noCandidate(1))
	s.notify(5, proto.Observing, Vote{3, ownZxid, 1, 2})
	for _, want := range []ids{{4}, nil} {
		vote := Vote{3, ownZxid, s.Round(), 2}
		s.notify(2, proto.Looking, vote)
		s.Ready()
		s.notify(3, proto.Looking, vote)
		assert.Equal(t, want, s.receivers(), "receivers of the result")
		s.notify(6, proto.Looking, noCandidate(1))
		s.Start(1, ownZxid, 2)
	}
}

func TestWhichConfigurationsAreAdopted(t *testing.T) {
	for _, c := range []struct {
		name, version             string
		voters                    ids
		reconfig, follows, adopts bool
		want                      Vote
	}{
		{"other members", "6", ids{1, 2, 4}, true, false, true, Vote{1, ownZxid, 2, 2}},
		{"same members", "6", ids{1, 2, 3}, true, false, true, Vote{2, ownZxid, 7, 2}},
		{"same version", "5", ids{1, 2, 4}, true, false, false, Vote{2, ownZxid, 7, 2}},
		{"disabled", "6", ids{1, 2, 4}, false, false, false, Vote{2, ownZxid, 7, 2}},
		{"with a role", "6", ids{1, 2, 4}, true, true, false, Vote{3, ownZxid, 1, -1}},
	} {
		own := members(t, ids{1, 2, 3}, nil, "version=5")
		e := New(Options{ID: 1, Committed: own, Reconfig: c.reconfig})
		e.Start(1, ownZxid, 2)
		if c.follows {
			e.Designate(3, ownZxid)
		}
		n := proto.Notification{Leader: 2, Zxid: ownZxid, Round: 7, PeerEpoch: 2}
		n.Config = members(t, c.voters, nil, "version="+c.version).String()
		assert.NoError(t, e.Recv(1, 2, &n), c.name+": error")
		assert.Equal(t, c.adopts, e.Ready().Config != nil, c.name+": adopted")
		assert.Equal(t, c.want, e.Vote(), c.name+": vote")
	}
}

func TestWhichEarlyVotesCount(t *testing.T) {
	const fresh = DefaultMinNotification - 1
	for _, c := range []struct {
		name string
		vote Vote
		wait proto.Millis
		wins proto.ServerID
	}{
		{"fresh", Vote{2, ownZxid, 2, 2}, fresh, 2},
		{"old", Vote{2, ownZxid, 2, 2}, fresh + 1, 1},
		{"for no voter", Vote{9, ownZxid, 2, 2}, 0, 1},
	} {
		s := startServer(t, 1, 2, 3, 4, 5)
		s.Designate(3, ownZxid)
		s.notify(4, proto.Looking, Vote{4, ownZxid, 2, 2})
		s.Tick(1000)
		s.notify(2, proto.Looking, c.vote)
		s.Tick(1000 + c.wait)
		s.notify(5, proto.Looking, Vote{5, ownZxid, 1, 2})
		s.Start(1000+c.wait, ownZxid, 2)
		assert.Equal(t, c.wins, s.Vote().Leader, c.name)
	}
}

func TestNothingChangesARoleExceptAStart(t *testing.T) {
	for name, event := range map[string]func(s server){
		"time":           func(s server) { s.Tick(100_000) },
		"a lost peer":    func(s server) { s.PeerDown(1, 2) },
		"the oracle":     func(s server) { s.SetOracle(1, quorum.Oracle{}) },
		"the same rules": func(s server) { s.SetConfigs(1, s.Committed(), nil) },
		"new members":    func(s server) { s.SetConfigs(1, members(t, ids{1, 3}, nil, ""), nil) },
	} {
		s := startServer(t, 1, 2, 3)
		vote := Vote{3, ownZxid, 1, 2}
		s.notify(2, proto.Looking, vote)
		s.notify(3, proto.Looking, vote)
		assert.Equal(t, &Decision{proto.Following, vote}, s.Ready().Decision, "decision")
		event(s)
		r := s.Ready()
		assert.Nil(t, r.Decision, name+": decision")
		assert.Empty(t, r.Messages, name+": messages")
		assert.Zero(t, r.Wake, name+": next tick")
	}
}

func TestEpochDoesNotChangeARunningElection(t *testing.T) {
	s := startServer(t, 1, 2, 3)
	s.Synced(9)
	assert.Equal(t, Vote{1, ownZxid, 1, 2}, s.Vote(), "vote")
}

func TestWaitForABetterVoteEnds(t *testing.T) {
	for name, c := range map[string]struct {
		event func(s server)
		want  proto.PeerState
	}{
		"nothing happens": {func(server) {}, proto.Leading},
		"a vote is repeated": {
			func(s server) { s.notify(2, proto.Looking, s.Vote()) }, proto.Leading,
		},
		"a greater quorum": {func(s server) {
			s.SetConfigs(101, s.Committed(), members(t, ids{1, 3}, nil, "version=9"))
		}, proto.Looking},
		"a successor is named": {func(s server) {
			s.notify(2, proto.Looking, Vote{3, ownZxid, 1, 2})
			s.SetSuccessor(s.Vote(), 5000)
			s.notify(2, proto.Looking, s.Vote())
			s.Tick(101 + finalizeWait)
		}, proto.Looking},
	} {
		s := startServer(t, 1, 2, 3)
		s.notify(2, proto.Looking, s.Vote())
		s.Tick(101)
		c.event(s)
		s.Tick(1 + finalizeWait)
		assert.Equal(t, c.want, s.State(), name)
	}
}

func TestElectionEndsWhenTheMissingVoterIsDown(t *testing.T) {
	s := startServer(t, 1, 2, 3)
	s.Designate(3, ownZxid)
	s.PeerDown(1, 4)
	s.Start(1, ownZxid, 2)
	s.notify(2, proto.Looking, s.Vote())
	assert.Equal(t, proto.Looking, s.State(), "state before")
	s.PeerDown(1, 3)
	assert.Equal(t, proto.Leading, s.State(), "state")
}

func TestOnlyNewsOfALeaderShortenTheInterval(t *testing.T) {
	s := startServer(t, 1, 2, 3)
	for _, want := range []bool{true, false} {
		for range 4 {
			s.Tick(s.Ready().Wake)
		}
		s.notify(2, proto.Following, Vote{3, ownZxid, 7, 2})
		soon := s.peers.now + DefaultMinNotification
		assert.Equal(t, want, s.Ready().Wake == soon, "asks soon")
		s.Tick(soon)
		assert.Equal(t, want, s.Ready().Wake == soon+2*DefaultMinNotification, "asks again soon")
	}
}

func TestServerWithoutDataNeitherLeadsNorWins(t *testing.T) {
	s := newServer(t, ids{1, 2, 3}, nil, "")
	s.Start(1, noZxid, 2)
	s.notify(2, proto.Following, Vote{1, ownZxid, 1, 2})
	s.notify(3, proto.Following, Vote{1, ownZxid, 1, 2})
	assert.Equal(t, proto.Looking, s.State(), "state")

	s = startServer(t, 1, 2, 3)
	s.notify(2, proto.Looking, Vote{2, noZxid, 5, 9})
	assert.Equal(t, Vote{1, ownZxid, 1, 2}, s.Vote(), "vote")
}

func TestSettingsBeforeTheStartCauseNothing(t *testing.T) {
	s := newServer(t, ids{1, 2}, nil, "")
	s.SetConfigs(1, members(t, ids{1}, nil, ""), nil)
	s.SetOracle(1, quorum.Oracle{})
	assert.Zero(t, s.Round(), "round")
	assert.Nil(t, s.Ready().Decision, "decision")
}

func TestOnlyTheSuccessorsOwnVoteIsAwaited(t *testing.T) {
	successor, better := Vote{2, ownZxid, 1, 2}, Vote{4, ownZxid + 1, 1, 2}
	for _, c := range []struct {
		name       string
		ofOthers   Vote
		ofTheNamed Vote
		want       proto.PeerState
	}{
		{"it votes for itself", successor, successor, proto.Following},
		{"it names another history", successor, Vote{2, ownZxid - 1, 1, 2}, proto.Looking},
		{"a better server wins", better, successor, proto.Following},
	} {
		s := newServer(t, ids{1, 2, 3, 4, 5}, nil, "")
		s.SetSuccessor(successor, 5000)
		s.Start(1, ownZxid, 2)
		s.notify(2, proto.Looking, c.ofTheNamed)
		s.notify(3, proto.Looking, c.ofOthers)
		s.notify(5, proto.Looking, c.ofOthers)
		s.Tick(1 + finalizeWait)
		assert.Equal(t, c.want, s.State(), c.name)
	}
}

func TestFormerSuccessorIsNotAwaited(t *testing.T) {
	s := startServer(t, 1, 2, 3)
	s.SetSuccessor(Vote{2, ownZxid, 1, 2}, 100)
	s.Tick(100)
	s.notify(3, proto.Looking, Vote{2, ownZxid, 1, 2})
	s.Tick(100 + finalizeWait)
	assert.Equal(t, proto.Following, s.State(), "state")
}

func TestNewVoterIsAwaitedAlthoughItWasDown(t *testing.T) {
	s := startServer(t, 1, 2)
	s.Designate(2, ownZxid)
	s.PeerDown(1, 3)
	s.SetConfigs(1, members(t, ids{1, 2, 3}, nil, "version=9"), nil)
	s.Start(1, ownZxid, 2)
	s.notify(2, proto.Looking, s.Vote())
	assert.Equal(t, proto.Looking, s.State(), "state")
}

// See ZOOKEEPER-1732 and ZOOKEEPER-1805.
func TestWhichVotesAreForTheSameLeader(t *testing.T) {
	own := Vote{3, ownZxid, 1, 2}
	for _, c := range []struct {
		name     string
		vote     Vote
		state    proto.PeerState
		versions [2]int32
		want     bool
	}{
		{"equal", own, proto.Looking, [2]int32{2, 0}, true},
		{"looks in another round", Vote{3, ownZxid, 2, 2}, proto.Looking, [2]int32{2, 0}, false},
		{"another round and zxid", Vote{3, 1, 2, 2}, proto.Following, [2]int32{2, 2}, true},
		{"another epoch", Vote{3, ownZxid, 1, 1}, proto.Following, [2]int32{2, 1}, false},
		{"another epoch, one old", Vote{3, ownZxid, 1, 1}, proto.Following, [2]int32{2, 0}, true},
		{"another epoch, both old", Vote{3, ownZxid, 1, 1}, proto.Following, [2]int32{}, false},
		{"another leader", Vote{2, ownZxid, 1, 2}, proto.Following, [2]int32{2, 2}, false},
		{"another leader, one old", Vote{2, ownZxid, 1, 2}, proto.Following, [2]int32{2, 0}, false},
	} {
		a := receivedVote{Vote: own, state: proto.Leading, version: c.versions[0]}
		b := receivedVote{Vote: c.vote, state: c.state, version: c.versions[1]}
		assert.Equal(t, c.want, a.matches(&b), c.name)
		assert.Equal(t, c.want, b.matches(&a), c.name+", reversed")
	}
}

// The old leader names the history that it believes its successor to have. The successor must vote
// with the one that it really has.
func TestSuccessorVotesWithItsOwnHistory(t *testing.T) {
	s := newServer(t, ids{1, 2, 3}, nil, "")
	s.SetSuccessor(Vote{Leader: 1, Zxid: ownZxid + 1, Epoch: 2}, 100)
	s.Start(1, ownZxid, 2)
	assert.Equal(t, ownZxid, s.Vote().Zxid, "zxid of the vote")
}

// Followers may not have noticed yet that their leader has gone on to follow another server.
func TestQuorumOfFollowersNeedsALeaderThatLeads(t *testing.T) {
	for state, want := range map[proto.PeerState]proto.PeerState{
		proto.Leading:   proto.Following,
		proto.Following: proto.Looking,
	} {
		s := startServer(t, 1, 2, 3, 4, 5)
		followed := Vote{5, ownZxid, 7, 2}
		own := followed
		if state == proto.Following {
			own.Leader = 4
		}
		s.notify(5, state, own)
		for _, follower := range (ids{2, 3, 4}) {
			s.notify(follower, proto.Following, followed)
		}
		assert.Equal(t, want, s.State(), "state if the leader is "+state.String())
	}
}

// ZooKeeper compares the histories first, so it would adopt the vote for nobody.
func TestVoterThatStandsBackNamesNoHistory(t *testing.T) {
	s := startServer(t, 1, 2, 3)
	s.hear(2, proto.Report{Abstains: true})
	s.hear(3, proto.Report{Abstains: true})
	none := noCandidate(s.Round())
	assert.Equal(t, []Vote{none, none}, s.sentVotes(), "votes")
}

func TestVoterWithoutWeightIsNotAwaited(t *testing.T) {
	s := newServer(t, ids{1, 2, 3}, nil, "group.1=1:2:3\nweight.3=0")
	s.Start(1, ownZxid, 2)
	s.notify(2, proto.Looking, s.Vote())
	assert.Equal(t, proto.Leading, s.State(), "state")
}

func TestObserverWithALeaderRepeatsNoVote(t *testing.T) {
	s := newServer(t, ids{2, 3}, ids{1}, "")
	s.Start(1, ownZxid, 2)
	s.Designate(3, ownZxid)
	s.Ready()
	s.notify(2, proto.Looking, Vote{2, ownZxid, 5, 2})
	assert.Equal(t, []Vote{s.Vote()}, s.sentVotes(), "answer")
}

// The observer notices the loss of the leader first, so the answer to its question is out of date.
func TestEarlyObserverGetsTheResult(t *testing.T) {
	s := newServer(t, ids{1, 2, 3}, ids{4}, "")
	s.Start(1, ownZxid, 2)
	s.Designate(2, ownZxid)
	s.notify(4, proto.Looking, noCandidate(s.Round()+1))
	s.Start(1, ownZxid, 2)
	elected := Vote{3, ownZxid, s.Round(), 2}
	s.notify(2, proto.Looking, elected)
	s.Ready()
	s.notify(3, proto.Looking, elected)
	var told ids
	for _, m := range s.Ready().Messages {
		if m.Notification.State == proto.Following && m.Notification.Leader == 3 {
			told = append(told, m.To)
		}
	}
	assert.Equal(t, ids{4}, told, "servers that get the result")
}

// After a recovery, an observer may remember that this server had data of another history.
func TestObserverThatWithholdsItsVoteIsAnswered(t *testing.T) {
	for leader, want := range map[proto.ServerID]ids{proto.NoServer: {4}, 1: nil} {
		s := newServer(t, ids{1, 2, 3}, ids{4}, "")
		s.Start(1, ownZxid, 2)
		s.Designate(1, ownZxid)
		s.Ready()
		n := proto.Notification{State: proto.Observing, Leader: leader, Heartbeats: true}
		assert.NoError(t, s.Recv(1, 4, &n))
		assert.Equal(t, want, s.receivers(), "receivers, if the observer names %d", leader)
	}
}

func TestNotificationNeedsNoConfiguration(t *testing.T) {
	e := New(Options{ID: 1, Committed: members(t, ids{1, 2, 3}, nil, ""), Reconfig: true})
	e.Start(1, ownZxid, 2)
	assert.NoError(t, e.Recv(1, 2, &proto.Notification{Leader: 2, Round: 1}), "error")
}

func TestAvoidanceUsesTheTimeOfEachInput(t *testing.T) {
	for wait, want := range map[proto.Millis]proto.ServerID{
		unreachableTimeout - 1: 1,
		unreachableTimeout:     2,
	} {
		e := New(Options{ID: 1, Committed: members(t, ids{1, 2, 3}, nil, "")})
		e.Start(1, ownZxid, 2)
		e.Unreachable(5000, 2)
		n := proto.Notification{Leader: 2, Zxid: ownZxid, Round: 1, PeerEpoch: 2}
		assert.NoError(t, e.Recv(5000+wait, 2, &n), "error")
		assert.Equal(t, want, e.Vote().Leader, "candidate")
	}
}

func TestServerWithoutDataGivesTheSuccessorNoVote(t *testing.T) {
	s := newServer(t, ids{1, 2, 3}, nil, "")
	s.SetSuccessor(Vote{2, ownZxid, 1, 2}, 100)
	s.Start(1, noZxid, 0)
	own := Vote{1, noZxid, 1, 0}
	assert.Equal(t, []Vote{own, own}, s.sentVotes(), "votes")
}

// Server 3 has voted and failed. The vote of server 2 ends the election, and that is final.
func TestEarlyVotesDoNotChangeADecision(t *testing.T) {
	s := startServer(t, 1, 2, 3)
	s.Designate(3, ownZxid)
	want := Vote{2, ownZxid, 2, 2}
	s.notify(2, proto.Looking, want)
	s.notify(3, proto.Looking, Vote{3, ownZxid, 2, 2})
	s.PeerDown(1, 3)
	s.Start(1, ownZxid, 2)
	assert.Equal(t, &Decision{proto.Following, want}, s.Ready().Decision, "decision")
	assert.Equal(t, want, s.Vote(), "vote")
}

func TestLateVoteOfThePastRoundDoesNotAgeEarlyVotes(t *testing.T) {
	s := startServer(t, 1, 2, 3)
	s.Designate(3, ownZxid)
	s.notify(3, proto.Looking, Vote{3, ownZxid, 1, 2})
	s.Tick(DefaultMinNotification)
	early := Vote{2, ownZxid, 2, 2}
	s.notify(2, proto.Looking, early)
	s.Start(DefaultMinNotification+50, ownZxid, 2)
	assert.Equal(t, early, s.Vote(), "vote")
}

// The zero value of a leadership that has ended names server 0 and epoch 0.
func TestFirstLeaderMayHaveTheIDZero(t *testing.T) {
	s := newServer(t, ids{0, 1, 2}, nil, "")
	s.Start(1, 0, 0)
	s.notify(0, proto.Leading, Vote{0, 0, 1, 0})
	s.notify(2, proto.Following, Vote{0, 0, 1, 0})
	assert.Equal(t, proto.Following, s.State(), "state")
}

// Server 2 hands over and exits. Server 3 is ZooKeeper, which drops votes while it still follows,
// and joins no leader without a quorum. So server 1 must stay in the election.
func TestVoteOfStoppedServerElectsNobody(t *testing.T) {
	s := startServer(t, 1, 2, 3)
	s.notify(2, proto.Looking, s.Vote())
	s.PeerDown(1, 2)
	s.Ready()
	s.Tick(1 + 2*finalizeWait)
	assert.Equal(t, proto.Looking, s.State())
	assert.Contains(t, s.receivers(), proto.ServerID(3))
}
