package zab

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
)

func (p *played) avoidLeading(ids ...proto.ServerID) {
	for _, id := range ids {
		p.Recv(id, packet(proto.PacketAvoidLeading, 1))
	}
}

func (p *played) confirmSuccessor(ids ...proto.ServerID) {
	for _, id := range ids {
		p.Recv(id, packet(proto.PacketTransfer, 0))
	}
}

func (p *played) successor() proto.ServerID {
	s, _ := p.leader.Successor()
	return s.ID
}

func TestWhenAHandOverStarts(t *testing.T) {
	for name, c := range map[string]struct {
		before func(p *played)
		want   error
	}{
		"all are in sync":  {func(*played) {}, nil},
		"one candidate":    {func(p *played) { p.avoidLeading(3) }, nil},
		"no candidate":     {func(p *played) { p.avoidLeading(2, 3) }, ErrNoSuccessor},
		"no quorum":        {func(p *played) { p.LinkDown(2) }, ErrNoSuccessor},
		"one synchronises": {func(p *played) { p.connect(2, 0) }, ErrNoSuccessor},
		"only a non-voter": {
			func(p *played) { p.avoidLeading(2, 3); p.join(4) }, ErrNoSuccessor,
		},
		"the role has ended":  {func(p *played) { p.leader.Resign() }, ErrEnded},
		"a change is pending": {func(p *played) { p.propose(1, 2) }, ErrReconfigPending},
		"a candidate again": {func(p *played) {
			p.avoidLeading(2, 3)
			p.Recv(2, packet(proto.PacketAvoidLeading, 0))
		}, nil},
	} {
		p := servingLeader(t, LeaderOptions{}, 2, 3)
		c.before(p)
		assert.ErrorIs(t, p.leader.TransferToAny(), c.want, name)
		assert.Equal(t, c.want == nil, p.leader.TransferBegun(), name+": begun")
	}
}

func TestHandOverChoosesTheFirstCandidateWithAllProposals(t *testing.T) {
	p := servingLeader(t, LeaderOptions{}, 2, 3, 4)
	l := p.leader
	p.join(6)
	p.avoidLeading(2, 3)
	assert.ErrorIs(t, l.TransferToAny(), nil, "start")
	assert.ErrorIs(t, l.TransferToAny(), ErrTransferInProgress, "second start")
	p.expect("at the start", ">2 PING 2:0, >3 PING 2:0, >4 PING 2:0")
	p.answerPing(2, 4)
	p.propose()
	p.expect("without a quorum", ">2 PROPOSAL 2:1, >3 PROPOSAL 2:1, >4 PROPOSAL 2:1")
	p.answerPing(3)
	p.propose()
	l.Sync(2)
	p.expect("with a quorum", "")
	l.Synced(newEpoch + 1)
	p.ack(newEpoch+1, 2, 3)
	p.expect("before the candidate has logged",
		">2 COMMIT 2:1, >3 COMMIT 2:1, >4 COMMIT 2:1, >6 INFORM 2:1")
	p.Tick(50)
	p.ack(newEpoch+1, 4)
	p.expect("afterwards", ">2 TRANSFER 2:1, >3 TRANSFER 2:1, >4 TRANSFER 2:1, >6 TRANSFER 2:1")
	assert.EqualValues(t, 4, p.successor(), "successor")

	p.confirmSuccessor(2)
	assert.Equal(t, 50+successorAckTimeout, p.Ready().Wake, "waits for the successor until")
	p.confirmSuccessor(4)
	p.Tick(50 + stragglerTimeout - 1)
	p.confirmSuccessor(3)
	p.expect("while it waits for the others", "")
	p.Tick(50 + stragglerTimeout)
	assert.ErrorIs(t, p.Ready().Ended, ErrLeadershipTransferred, "end")
}

func TestHandOverWaitsForCommitsButNotForItsDisk(t *testing.T) {
	p := servingLeader(t, LeaderOptions{}, 2, 3)
	p.propose()
	assert.ErrorIs(t, p.leader.TransferToAny(), nil, "start")
	p.answerPing(2, 3)
	p.Ready()
	p.ack(p.last, 2)
	p.expect("before the commit", "")
	p.ack(p.last, 3)
	p.expect("after it", ">2 COMMIT 2:1, >3 COMMIT 2:1, >2 TRANSFER 2:1, >3 TRANSFER 2:1")
	assert.EqualValues(t, 3, p.successor(), "successor among equals")
}

func TestHandOverPassesOverWeightZero(t *testing.T) {
	p := servingLeader(t, LeaderOptions{Committed: weightless(t, 4, 1)}, 2, 3, 4)
	assert.ErrorIs(t, p.leader.TransferToAny(), nil, "start")
	p.answerPing(4, 3, 2)
	assert.EqualValues(t, 3, p.successor(), "successor")
}

func TestHandOverIsAborted(t *testing.T) {
	for name, event := range map[string]func(p *played){
		"deadline":        func(p *played) { p.Tick(catchUpTimeout) },
		"lost quorum":     func(p *played) { p.LinkDown(2); p.Tick(catchUpTimeout - 1) },
		"new link":        func(p *played) { p.hello(2, 0) },
		"no candidate":    func(p *played) { p.avoidLeading(2, 3) },
		"reconfiguration": func(p *played) { p.propose(1, 2) },
	} {
		p := servingLeader(t, LeaderOptions{}, 2, 3)
		p.propose()
		assert.ErrorIs(t, p.leader.TransferToAny(), nil, "start")
		p.answerPing(2, 3)
		p.propose()
		p.Tick(catchUpTimeout - 1)
		assert.Len(t, p.Ready().Writes, 1, name+": writes before")
		event(p)
		assert.False(t, p.leader.TransferBegun(), name+": begun")
		assert.Equal(t, int(p.last.Counter())-1, len(p.Ready().Writes), name+": writes")
	}
}

func TestSuccessorMustBeAVoterInSync(t *testing.T) {
	p := servingLeader(t, LeaderOptions{}, 2, 3, 4, 5)
	p.LinkDown(2)
	p.connect(3, 0)
	asObserver, asFollower := infoPacket(4, 0), infoPacket(6, 0)
	asObserver.Type, asFollower.Type = asFollower.Type, asObserver.Type
	outsider := infoPacket(9, 0)
	outsider.Type = proto.PacketFollowerInfo
	infos := map[proto.ServerID]proto.QuorumPacket{4: asObserver, 6: asFollower, 9: outsider}
	for id, info := range infos {
		p.LinkUp(id)
		p.Recv(id, info)
		p.ackEpoch(id, oldLast)
		p.ack(newEpoch, id)
	}
	for _, id := range (serverIDs{1, 2, 3, 4, 6, 9}) {
		assert.ErrorIs(t, p.leader.TransferLeadership(id), ErrBadSuccessor, "transfer")
	}
	want := LearnerCounts{Learners: 5, SyncedFollowers: 3, NonVotingFollowers: 2}
	want.SyncedObservers = 1
	assert.Equal(t, want, p.LearnerCounts(), "counts")
	assert.Equal(t, serverIDs{1, 5, 6, 9}, p.leader.InSync().IDs(), "in sync")
}

func TestTransferWaitsForThoseThatUnderstandIt(t *testing.T) {
	p := servingLeader(t, LeaderOptions{}, 2, 3)
	p.connect(6, proto.ExtTransfer)
	p.connect(7, 0)
	p.ack(newEpoch, 7)
	p.join(8)
	assert.ErrorIs(t, p.leader.TransferLeadership(2), nil, "start")
	p.propose(1, 2)
	p.expect("announcement", ">2 TRANSFER 2:0, >3 TRANSFER 2:0, >8 TRANSFER 2:0")
	p.confirmSuccessor(2)
	p.Tick(successorAckTimeout - 1)
	p.expect("while confirmations are missing", "")
	p.LinkDown(3)
	p.confirmSuccessor(8)
	assert.ErrorIs(t, p.Ready().Ended, ErrLeadershipTransferred, "end")
}

func TestTransferContinuesWhenTheLeaderHasLogged(t *testing.T) {
	p := servingLeader(t, LeaderOptions{}, 2, 3)
	p.join(6)
	p.propose()
	p.ack(p.last, 2, 3)
	assert.ErrorIs(t, p.leader.TransferLeadership(2), nil, "start")
	p.Ready()
	p.confirmSuccessor(6)
	p.propose()
	p.leader.Sync(2)
	p.expect("after an early confirmation", "drop 6")
	p.leader.Synced(newEpoch + 1)
	p.expect("when it has logged", ">2 TRANSFER 2:1, >3 TRANSFER 2:1")
}

func TestTransferIsAbortedIfTheSuccessorReconnects(t *testing.T) {
	p := servingLeader(t, LeaderOptions{}, 2, 3)
	p.propose()
	assert.ErrorIs(t, p.leader.TransferLeadership(2), nil, "start")
	p.hello(2, 0)
	assert.False(t, p.leader.TransferBegun(), "begun")
}

func TestSyncDuringATransferWaitsOnlyForProposals(t *testing.T) {
	p := servingLeader(t, LeaderOptions{}, 2, 3)
	p.commit(1, 3)
	assert.ErrorIs(t, p.leader.TransferLeadership(2), nil, "start")
	p.Ready()
	p.leader.Sync(3)
	p.expect("when nothing is held back", ">3 SYNC")
}
