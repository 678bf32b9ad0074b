package election

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/quorum"
)

// These tests run server 1. Unless they say otherwise, its history ends with ownZxid in epoch 2.
const ownZxid proto.Zxid = 2<<32 | 5

type ids = []proto.ServerID

// server is an election with heartbeats, whose peers are played by a test.
type server struct {
	*Election
	t *testing.T
}

func newServer(t *testing.T, voters, observers ids, more string) server {
	config := members(t, voters, observers, more)
	s := server{New(Options{ID: 1, Committed: config, Heartbeats: true}), t}
	s.Tick(1)
	return s
}

// startServer starts server 1 among voters.
func startServer(t *testing.T, voters ...proto.ServerID) server {
	s := newServer(t, voters, nil, "")
	s.Start(1, ownZxid, 2)
	s.Ready()
	return s
}

func (s server) hear(from proto.ServerID, r proto.Report, unreachable ...proto.ServerID) {
	beat(s.Peers(), from, r, unreachable...)
	s.ApplyHeartbeats(s.peers.now)
}

// silence lets these peers become silent.
func (s server) silence(peers ...proto.ServerID) {
	for _, id := range peers {
		s.Peers().Announced(id, true)
	}
	listen(s.Peers(), minSilence)
}

func (s server) notify(from proto.ServerID, state proto.PeerState, v Vote) {
	n := proto.Notification{State: state, Version: proto.NotificationVersion}
	n.Leader, n.Zxid, n.Round, n.PeerEpoch = v.Leader, v.Zxid, v.Round, v.Epoch
	require.NoError(s.t, s.Recv(s.peers.now, from, &n))
}

// receivers returns to whom messages are due.
func (s server) receivers() (to ids) {
	for _, m := range s.Ready().Messages {
		to = append(to, m.To)
	}
	return to
}

func leads(id proto.ServerID, epoch proto.Epoch, serving bool) proto.Report {
	return proto.Report{State: proto.Leading, Leader: id, Epoch: epoch, Serving: serving}
}

// In each case server 3 abstains, so server 1 needs the vote of server 2.
func TestWhenAVoterStandsBack(t *testing.T) {
	const weightless = "group.1=1:2:3\nweight.2=0"
	newer := proto.Report{Epoch: 2, Zxid: ownZxid + 1}
	back := proto.Report{StandsBack: true, Epoch: 2, Zxid: ownZxid + 1}
	equal := proto.Report{StandsBack: true, Epoch: 2, Zxid: ownZxid}
	follows := proto.Report{State: proto.Following, Epoch: 3}
	for _, c := range []struct {
		name, more         string
		report             proto.Report
		cannotReach        ids
		unreachable, ahead string
	}{
		{name: "it can follow"},
		{name: "it is a better candidate", report: newer},
		{name: "it stands back with the same history", report: equal},
		{name: "it cannot reach another", cannotReach: ids{3}},
		{name: "it cannot reach this server", cannotReach: ids{1}, unreachable: "2,3"},
		{name: "it abstains", report: proto.Report{Abstains: true}, unreachable: "2,3"},
		{name: "it stands back and is ahead", report: back, unreachable: "3", ahead: "2"},
		{name: "weight 0 and ahead", more: weightless, report: newer, unreachable: "3", ahead: "2"},
		{name: "weight 0 and not looking", more: weightless, report: follows, unreachable: "3"},
	} {
		s := newServer(t, ids{1, 2, 3}, nil, c.more)
		s.Start(1, ownZxid, 2)
		s.hear(2, c.report, c.cannotReach...)
		s.hear(3, proto.Report{Abstains: true})
		list := (&scriptRunner{T: t}).list
		assert.Equal(t, list(c.unreachable), s.StandBackReason().Unreachable.IDs(),
			c.name+": unreachable")
		assert.Equal(t, list(c.ahead), s.StandBackReason().Ahead.IDs(), c.name+": ahead")
		assert.Equal(t, c.unreachable == "", s.Vote().Leader == 1, c.name+": is a candidate")
	}
}

func TestVotersThatAreAheadAreAnObstacle(t *testing.T) {
	s := startServer(t, 1, 2)
	s.hear(2, proto.Report{StandsBack: true, Epoch: 3})
	assert.Equal(t, proto.NoServer, s.Vote().Leader, "candidate")
	s.hear(2, proto.Report{Epoch: 3})
	assert.EqualValues(t, 1, s.Vote().Leader, "candidate when the other one may win")
}

func TestOnlyVotersInAnElectionStandBack(t *testing.T) {
	for _, c := range []struct {
		name              string
		voters, observers ids
		zxid              proto.Zxid
		want              bool
	}{
		{"voter", ids{1, 2, 3}, nil, ownZxid, true},
		{"voter without data", ids{1, 2, 3}, nil, noZxid, false},
		{"observer", ids{2, 3}, ids{1}, ownZxid, false},
		{"no member", ids{2, 3}, nil, ownZxid, false},
	} {
		s := newServer(t, c.voters, c.observers, "")
		beat(s.Peers(), 2, proto.Report{Abstains: true})
		beat(s.Peers(), 3, proto.Report{Abstains: true})
		s.Start(1, c.zxid, 2)
		assert.Equal(t, c.want, s.StandBackReason().Exists(), c.name)
		s.Designate(2, ownZxid)
		assert.False(t, s.StandBackReason().Exists(), c.name+" with a role")
		s.ApplyHeartbeats(1)
		assert.False(t, s.StandBackReason().Exists(), c.name+" with a role, later")
		assert.EqualValues(t, 2, s.Vote().Leader, c.name+" keeps its leader")
	}
}

func TestLoneServerIsACandidateOnlyAtFirst(t *testing.T) {
	s := startServer(t, 1, 2, 3)
	s.silence(2, 3)
	s.ApplyHeartbeats(s.peers.now)
	assert.EqualValues(t, 1, s.Vote().Leader, "candidate in the first election")
	s.hear(2, proto.Report{Abstains: true})
	assert.Equal(t, proto.NoServer, s.Vote().Leader, "candidate when one peer is heard")
	s.silence(2, 3)
	s.Designate(2, ownZxid)
	s.Start(s.peers.now, ownZxid, 2)
	assert.Equal(t, proto.NoServer, s.Vote().Leader, "candidate in a later election")
}

func TestHeartbeatsBeforeTheStartCauseNothing(t *testing.T) {
	s := newServer(t, ids{1, 2, 3}, nil, "")
	s.hear(2, proto.Report{})
	s.PeerUp(1, 2)
	assert.Nil(t, s.receivers(), "receivers")
}

func TestVoteFollowsTheCandidates(t *testing.T) {
	for name, r := range map[string]proto.Report{
		"stands back": {StandsBack: true},
		"abstains":    {Abstains: true},
	} {
		s := startServer(t, 1, 2, 3, 4, 5)
		s.notify(2, proto.Looking, Vote{2, ownZxid, 1, 2})
		s.hear(2, r)
		assert.Equal(t, Vote{1, ownZxid, 2, 2}, s.Vote(), "when the candidate "+name)
		s.notify(2, proto.Looking, Vote{2, ownZxid, 2, 2})
		s.notify(4, proto.Following, Vote{5, ownZxid, 2, 2})
		s.Ready()
		s.hear(2, r)
		assert.EqualValues(t, 1, s.Vote().Leader, "while it "+name)
		assert.Nil(t, s.receivers(), "receivers of an unchanged vote")
		s.hear(2, proto.Report{})
		assert.Equal(t, Vote{2, ownZxid, 2, 2}, s.Vote(), "when it no longer "+name)
		assert.Equal(t, ids{2, 3, 4, 5}, s.receivers(), "receivers of the new vote")
	}
}

func TestNobodyWaitsForAServerThatIsNoCandidate(t *testing.T) {
	for _, hadElection := range []bool{false, true} {
		s := startServer(t, 1, 2, 3)
		if hadElection {
			s.Designate(3, ownZxid)
			s.Start(1, ownZxid, 2)
		}
		s.notify(2, proto.Looking, s.Vote())
		assert.Equal(t, proto.Looking, s.State(), "state while a vote is missing")
		s.Ready()
		s.hear(3, proto.Report{StandsBack: true})
		assert.Equal(t, hadElection, s.State() == proto.Leading, "leads at once")
		assert.Equal(t, hadElection, len(s.receivers()) == 2, "tells the voters")
	}
}

func TestWhichEmptyHistoriesGetAVote(t *testing.T) {
	for _, c := range []struct {
		name       string
		own, other proto.Zxid
		heartbeats bool
		want       proto.ServerID
	}{
		{"only epochs", ownZxid, 0, true, 1},
		{"some transactions", ownZxid, 1, true, 2},
		{"Apache ZooKeeper", ownZxid, 0, false, 2},
		{"no transactions here", 0, 0, true, 2},
		{"only an epoch here", 2 << 32, 0, true, 2},
	} {
		s := newServer(t, ids{1, 2, 3}, nil, "")
		s.Start(1, c.own, 2)
		s.Peers().Announced(2, c.heartbeats)
		s.notify(2, proto.Looking, Vote{2, c.other, 1, 3})
		assert.Equal(t, c.want, s.Vote().Leader, c.name)
	}
}

func TestEmptyHistoryThatAnOracleHasAllowedGetsAVote(t *testing.T) {
	s := newServer(t, ids{1, 2}, nil, "")
	s.Start(1, ownZxid, 2)
	s.SetOracle(1, quorum.Oracle{Needed: true})
	s.Peers().Announced(2, true)
	s.notify(2, proto.Looking, Vote{2, 0, 1, 3})
	assert.EqualValues(t, 2, s.Vote().Leader, "candidate")
}

func TestLeadershipEndsIfAQuorumCannotReachIt(t *testing.T) {
	for _, c := range []struct {
		name                  string
		voters, cannotReach   ids
		serving, silent, ends bool
	}{
		{"both cannot reach it", ids{1, 2, 3}, ids{3}, true, true, true},
		{"this server hears it", ids{1, 2, 3}, ids{3}, true, false, false},
		{"the follower reaches it", ids{1, 2, 3}, nil, true, true, false},
		{"it does not serve yet", ids{1, 2, 3}, ids{3}, false, true, false},
		{"this server does not vote", ids{2, 3, 4}, ids{3}, true, true, false},
	} {
		s := startServer(t, c.voters...)
		if c.silent {
			s.silence(3)
		}
		r := proto.Report{State: proto.Following, Leader: 3, Epoch: 2, Serving: c.serving}
		s.hear(2, r, c.cannotReach...)
		s.hear(4, r, c.cannotReach...)
		var want proto.Leadership
		if c.ends {
			want = proto.Leadership{Leader: 3, Epoch: 2}
		}
		assert.Equal(t, want, s.Ended(), c.name)
	}
}

func TestQuorumCannotReach(t *testing.T) {
	s := startServer(t, 1, 2, 3)
	assert.Equal(t, ids{1, 2, 3}, s.Voters().IDs(), "voters")
	assert.True(t, s.IsQuorum(ids{1, 2}), "1 and 2 are a quorum")
	assert.False(t, s.IsQuorum(ids{1, 4}), "1 and 4 are a quorum")
	assert.False(t, s.QuorumCannotReach(3, true), "only this server")
	s.hear(2, proto.Report{}, 3)
	assert.False(t, s.QuorumCannotReach(3, false), "only another")
	assert.True(t, s.QuorumCannotReach(3, true), "both")
	s.Peers().Announced(3, false)
	assert.False(t, s.QuorumCannotReach(3, true), "both, but it sends no heartbeats")
}

func TestJoiningALeaderWithoutItsFollowers(t *testing.T) {
	voteForIt := func(s server) { s.notify(3, proto.Looking, Vote{3, ownZxid, s.Round(), 2}) }
	for _, c := range []struct {
		name   string
		report proto.Report
		zxid   proto.Zxid
		before func(s server)
		want   bool
	}{
		{"it serves", leads(3, 2, true), ownZxid - 1, nil, true},
		{"it does not serve yet", leads(3, 2, false), ownZxid, nil, true},
		{"it has an older history", leads(3, 2, false), ownZxid - 1, nil, false},
		{"it has an older epoch", leads(3, 1, false), ownZxid, nil, false},
		{"it leads no more", proto.Report{Epoch: 2}, ownZxid, nil, false},
		{
			"it is avoided", leads(3, 2, true), ownZxid,
			func(s server) { s.Unreachable(1, 3) }, false,
		},
		{"its leadership is over", leads(3, 2, true), ownZxid, func(s server) {
			s.SetEnded(proto.Leadership{Leader: 3, Epoch: 2})
		}, false},
		{"a voter has a later epoch", leads(3, 2, true), ownZxid, func(s server) {
			s.hear(2, proto.Report{Epoch: 3})
		}, false},
		{"this server has no data", leads(3, 2, true), ownZxid, func(s server) {
			s.Start(1, noZxid, 2)
		}, false},
		{"this server is empty", leads(3, 2, true), ownZxid, func(s server) {
			s.Start(1, 0, 0)
		}, false},
		{"this server has voted for it", leads(3, 2, false), ownZxid, func(s server) {
			s.Start(1, 0, 0)
			voteForIt(s)
		}, true},
	} {
		for _, heartbeatFirst := range []bool{true, false} {
			s := startServer(t, 1, 2, 3, 4, 5)
			if c.before != nil {
				c.before(s)
			}
			if heartbeatFirst {
				s.hear(3, c.report)
			}
			s.notify(3, proto.Leading, Vote{3, c.zxid, 7, 2})
			if !heartbeatFirst {
				assert.Equal(t, proto.Looking, s.State(), c.name+", without a heartbeat")
				s.hear(3, c.report)
			}
			assert.Equal(t, c.want, s.State() == proto.Following, c.name)
			assert.Equal(t, c.want, s.Round() == 7, c.name+": adopts the round")
		}
	}
}

func TestOnlyTheLeadersOwnNotificationIsEnough(t *testing.T) {
	s := startServer(t, 1, 2, 3, 4, 5)
	s.hear(3, leads(3, 2, true))
	s.hear(4, leads(4, 2, true))
	s.notify(3, proto.Following, Vote{3, ownZxid, 7, 2})
	s.notify(3, proto.Leading, Vote{4, ownZxid, 7, 2})
	assert.Equal(t, proto.Looking, s.State(), "state")
}

func TestHeartbeatsOverruleAQuorumOfNotifications(t *testing.T) {
	for _, c := range []struct {
		name                 string
		report               *proto.Report
		ended, avoided, want bool
	}{
		{name: "no heartbeat", want: true},
		{name: "no heartbeat, avoided", avoided: true, want: true},
		{name: "no heartbeat, ended", ended: true},
		{name: "it looks", report: &proto.Report{}},
		{name: "ended", report: new(leads(3, 2, true)), ended: true},
		{name: "elected again", report: new(leads(3, 2, false)), ended: true, want: true},
		{name: "serves again", report: new(leads(3, 3, true)), ended: true, want: true},
		{name: "avoided", report: new(leads(3, 2, false)), avoided: true},
		{name: "avoided but serves", report: new(leads(3, 2, true)), avoided: true, want: true},
	} {
		s := newServer(t, ids{1, 2, 3}, nil, "")
		s.Start(1, 0, 0) // so it needs a quorum of followers
		if c.report != nil {
			s.hear(3, *c.report)
		}
		if c.ended {
			s.SetEnded(proto.Leadership{Leader: 3, Epoch: 2})
		}
		if c.avoided {
			s.Unreachable(1, 3)
		}
		s.notify(2, proto.Following, Vote{3, ownZxid, 7, 2})
		s.notify(3, proto.Leading, Vote{3, ownZxid, 7, 2})
		assert.Equal(t, c.want, s.State() == proto.Following, c.name)
	}
}

func TestLeaderIsAskedSoon(t *testing.T) {
	s := startServer(t, 1, 2, 3)
	for range 4 {
		s.Tick(s.Ready().Wake)
	}
	late := s.Ready().Wake
	s.hear(2, proto.Report{State: proto.Following, Leader: 3})
	assert.Equal(t, late, s.Ready().Wake, "next notification after a follower's heartbeat")
	s.hear(3, leads(3, 2, true))
	soon := s.peers.now + DefaultMinNotification
	assert.Equal(t, soon, s.Ready().Wake, "next notification after the leader's")
	s.Tick(soon - 1)
	s.hear(3, leads(3, 2, true))
	assert.Equal(t, soon, s.Ready().Wake, "next notification after another one")
}

func TestWhoGetsHeartbeats(t *testing.T) {
	s := newServer(t, ids{1, 2, 3}, ids{4, 5}, "")
	s.Peers().Announced(3, false)
	s.Peers().Announced(5, true)
	s.hear(4, proto.Report{})
	s.hear(6, proto.Report{})
	s.SendHeartbeats(proto.Report{}, nil)
	assert.Equal(t, ids{2, 4, 6}, s.receivers(), "receivers of a voter")
	s.silence()
	s.SendHeartbeats(proto.Report{}, nil)
	assert.Equal(t, ids{2}, s.receivers(), "receivers when all are silent")
	for id, want := range map[proto.ServerID]bool{1: false, 2: true, 4: true, 6: false} {
		assert.Equal(t, want, s.Peers().IsUnresponsive(id), "remembers only the silence of members")
	}
	s.SetConfigs(1, s.Committed(), members(t, ids{1, 2, 7}, nil, "version=9"))
	s.silence(7)
	s.SendHeartbeats(proto.Report{}, nil)
	assert.True(t, s.Peers().IsUnresponsive(7), "a proposed voter is silent")

	s = newServer(t, ids{2, 3}, ids{1, 4}, "")
	s.hear(4, proto.Report{})
	s.SendHeartbeats(proto.Report{}, nil)
	assert.Equal(t, ids{2, 3}, s.receivers(), "receivers of an observer")
}

func TestHeartbeatEchoesThePeersClock(t *testing.T) {
	s := startServer(t, 1, 2, 3)
	s.Peers().Recv(2, &proto.Heartbeat{SentAt: 7000})
	s.Tick(31)
	s.SendHeartbeats(leads(1, 2, true), ids{3})
	m := s.Ready().Messages
	want := proto.Heartbeat{Report: leads(1, 2, true), Unreachable: ids{3}}
	want.SentAt = s.Peers().Clock()
	assert.Equal(t, want, *m[1].Heartbeat, "heartbeat to a peer that has sent none")
	want.Echo = 7030
	assert.Equal(t, want, *m[0].Heartbeat, "heartbeat")
}

func TestNewConnectionsLearnOfHeartbeats(t *testing.T) {
	s := startServer(t, 1, 2, 3)
	s.Designate(3, ownZxid)
	s.PeerUp(1, 1)
	s.PeerUp(1, 4)
	assert.Equal(t, ids{4}, s.receivers(), "receivers")
	for _, c := range []struct {
		looks bool
		n     proto.Notification
		want  ids
	}{
		{false, proto.Notification{Heartbeats: true, State: proto.Observing}, nil},
		{false, proto.Notification{Heartbeats: true, State: proto.Looking}, ids{4}},
		{false, proto.Notification{State: proto.Observing}, ids{4}},
		{true, proto.Notification{Heartbeats: true, State: proto.Observing}, ids{4}},
	} {
		s := startServer(t, 1, 2, 3)
		if !c.looks {
			s.Designate(3, ownZxid)
		}
		assert.NoError(t, s.Recv(1, 4, &c.n), "error")
		assert.Equal(t, c.want, s.receivers(), "receivers of the answer")
	}
}

func TestNoHistoryBeforeTheOldestIsElected(t *testing.T) {
	s := startServer(t, 1, 2, 3)
	s.notify(2, proto.Looking, s.Vote())
	assert.False(t, s.SetOldest(2, ownZxid+2), "restart with a vote for itself")
	s.Tick(1 + finalizeWait)
	s.notify(3, proto.Looking, s.Vote())
	s.notify(2, proto.Following, s.Vote())
	s.notify(3, proto.Following, s.Vote())
	assert.Equal(t, proto.Looking, s.State(), "state")
	s.notify(2, proto.Looking, Vote{2, ownZxid + 1, 1, 2})
	assert.EqualValues(t, 1, s.Vote().Leader, "candidate after an older vote")
	s.notify(2, proto.Looking, Vote{2, ownZxid + 2, 1, 2})
	assert.EqualValues(t, 2, s.Vote().Leader, "candidate")
	assert.False(t, s.SetOldest(2, ownZxid+2), "restart with a vote that is new enough")
	assert.True(t, s.SetOldest(3, 0), "restart with an older vote")

	s = startServer(t, 2, 3)
	assert.False(t, s.SetOldest(3, 0), "restart without a candidate")
}

func TestWhenTheSuccessorGetsTheFirstVote(t *testing.T) {
	for _, c := range []struct {
		name, more string
		successor  proto.ServerID
		before     func(s server)
		want       proto.ServerID
	}{
		{"in time", "", 2, func(server) {}, 2},
		{"at the deadline", "", 2, func(s server) { s.Tick(100) }, 1},
		{"no voter", "", 4, func(server) {}, 1},
		{"weight 0", "group.1=1:2:3\nweight.2=0", 2, func(server) {}, 1},
		{"down", "", 2, func(s server) { s.PeerDown(1, 2) }, 1},
		{"up again", "", 2, func(s server) { s.PeerDown(1, 2); s.PeerUp(1, 2) }, 2},
		{"avoided", "", 2, func(s server) { s.Unreachable(1, 2) }, 1},
		{"after an election", "", 2, func(s server) { s.Designate(3, ownZxid) }, 1},
	} {
		s := newServer(t, ids{1, 2, 3}, nil, c.more)
		s.SetSuccessor(Vote{Leader: c.successor, Zxid: ownZxid, Epoch: 2}, 100)
		assert.True(t, s.HasSuccessor(99, 2), "has a successor")
		assert.False(t, s.HasSuccessor(100, 2), "has one at the deadline")
		assert.False(t, s.HasSuccessor(99, 1), "has one of another epoch")
		c.before(s)
		s.Start(s.peers.now, ownZxid, 2)
		assert.Equal(t, c.want, s.Vote().Leader, c.name)
	}
}

func TestOracleKeepsALoneVoterACandidate(t *testing.T) {
	s := newServer(t, ids{1, 2}, nil, "")
	s.SetOracle(1, quorum.Oracle{Needed: true, Grants: true})
	s.hear(2, proto.Report{Abstains: true})
	s.Start(1, ownZxid, 2)
	assert.EqualValues(t, 1, s.Vote().Leader, "candidate")
}

// Server 2 sends no heartbeats. It may be waiting for server 3 only while that says that it leads.
func TestAvoidanceAmongPlainVotersEnds(t *testing.T) {
	for _, saysItLeads := range []bool{false, true} {
		s := startServer(t, 1, 2, 3)
		s.Peers().Announced(2, false)
		s.Designate(3, ownZxid)
		s.Unreachable(1, 3)
		s.Start(1, ownZxid, 2)
		for now := proto.Millis(1); now <= 1+avoidedLimits*minSilence; now += HeartbeatInterval {
			s.Tick(now)
			s.Peers().Heard(3)
			if saysItLeads {
				beat(s.Peers(), 3, leads(3, 2, false))
			}
		}
		assert.Equal(t, saysItLeads, s.Peers().Unreachable(3), "is avoided")
	}
}
