package replica_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/zab"
)

func (n *node) avoid(r replica.Reason, applies bool) {
	n.do(func() { n.AvoidLeading(r, applies) })
}

func TestMemberNamesItsMainReasonNotToLead(t *testing.T) {
	n := stoppedCluster(t, "vvv").add(1)
	for _, step := range []struct {
		reason  replica.Reason
		applies bool
		want    string
	}{
		{replica.DiskFull, true, "its disk is almost full"},
		{replica.KeysHang, true, "an etcd key write is stalled"},
		{replica.Stopping, true, "it is shutting down"},
		{replica.KeysHang, false, "it is shutting down"},
		{replica.Stopping, false, "its disk is almost full"},
		{replica.DiskFull, false, ""},
	} {
		n.avoid(step.reason, step.applies)
		assert.Equal(t, step.want, n.ReasonsNotToLead().String(), "reason")
	}
	plain := stoppedCluster(t, "vvv", withoutHeartbeats(1)).add(1)
	plain.avoid(replica.Stopping, true)
	assert.Zero(t, plain.ReasonsNotToLead(), "reasons without fast failover")
}

func TestMemberHandsOverToFollowerThatMayLead(t *testing.T) {
	for avoids, want := range map[proto.ServerID]proto.ServerID{1: 2, 2: 1} {
		e := servingCluster(t, "vvv")
		assert.False(t, e.nodes[avoids].HasSuccessor(), "HasSuccessor before")
		e.nodes[avoids].avoid(replica.DiskFull, true)
		e.nodes[3].avoid(replica.Stopping, true)
		e.wantLeader(want, 1, 2, 3)
		e.nodes[3].wantEnd(zab.ErrLeadershipTransferred.Error())
	}
}

func TestMemberKnowsSuccessorForShortTime(t *testing.T) {
	e := servingCluster(t, "vvv")
	cutBetween(e.meshCut, 1, 2, 3)
	n := e.nodes[1]
	e.nodes[3].call(replica.Call{Transfer: &replica.Transfer{To: 2}})
	assert.True(t, n.HasSuccessor(), "HasSuccessor")
	e.pass(1600)
	n.do(func() {
		assert.False(t, n.HasSuccessor(),
			"HasSuccessor later")
	})
}

func TestMemberKeepsLeadingUntilThereIsSuccessor(t *testing.T) {
	e := servingCluster(t, "vvv")
	for _, id := range e.ids() {
		e.nodes[id].avoid(replica.DiskFull, true)
	}
	e.pass(tickTime + 10)
	e.wantNoEnd(1, 2, 3)
	assert.False(t, e.nodes[3].HandingOver(), "HandingOver")
	e.nodes[1].avoid(replica.DiskFull, false)
	e.wantAfter("hands over", 0, 100, e.nodes[3].hasEnded)
	e.wantLeader(1, 1, 2, 3)
}

func TestMemberPausesAfterAbortedHandOver(t *testing.T) {
	e := servingCluster(t, "vvv")
	leader := e.nodes[3]
	e.filter = func(_, to proto.ServerID, p *proto.QuorumPacket) bool {
		return to != 3 || p.Type != proto.PacketAck
	}
	leader.connect() // no follower is known to have this write
	leader.avoid(replica.DiskFull, true)
	start := e.now
	assert.True(t, leader.HandingOver(), "HandingOver")
	e.await(4000, func() bool { return !leader.HandingOver() })
	leader.avoid(replica.DiskFull, true)
	assert.False(t, leader.HandingOver(), "HandingOver after the same reason again")
	pause := start + 5000 - e.now
	e.wantAfter("tries again", pause, pause, leader.HandingOver)
	e.await(4000, func() bool { return !leader.HandingOver() })
	leader.avoid(replica.Stopping, true)
	assert.True(t, leader.HandingOver(), "HandingOver after a new reason")
}

func TestMemberTellsEachLeaderOnceThatItAvoidsLeading(t *testing.T) {
	e := servingCluster(t, "vvvo")
	n, observer := e.nodes[1], e.nodes[4]
	want := func(when string, want int) {
		t.Helper()
		e.pass(300)
		assert.Equal(t, want, n.count(proto.PacketAvoidLeading, 3), "packets "+when)
	}
	want("without a reason", 0)
	n.avoid(replica.DiskFull, true)
	observer.avoid(replica.DiskFull, true)
	want("with a reason", 1)
	n.breakLink(3)
	want("after a new link", 2)
	n.avoid(replica.DiskFull, false)
	want("after the end of the reason", 3)
	assert.Equal(t, 0, observer.count(proto.PacketAvoidLeading, 3), "packets of an observer")

	e = servingCluster(t, "vvv", withoutHeartbeats(3))
	n = e.nodes[1]
	n.avoid(replica.DiskFull, true)
	want("to a leader that does not know them", 0)
}

func TestMemberAnswersCallsToTransferLeadership(t *testing.T) {
	transfer := func(n *node, to proto.ServerID) *replica.Call {
		return n.call(replica.Call{Transfer: &replica.Transfer{To: to}})
	}
	e := servingCluster(t, "vvvo")
	leader := e.nodes[3]
	e.nodes[1].wantAnswer(transfer(e.nodes[1], 2), mvcc.ErrNoLeader)
	leader.wantAnswer(transfer(leader, 4), zab.ErrBadSuccessor)
	leader.wantAnswer(transfer(leader, 1), nil)
	e.wantLeader(1, 1, 2, 3)
	leader = e.nodes[1]
	leader.wantAnswer(transfer(leader, proto.NoServer), nil)
	assert.Equal(t, proto.Following, leader.State(), "state after the transfer")

	e = servingCluster(t, "vvv")
	leader = e.nodes[3]
	e.nodes[1].diskHangs = true
	leader.connect()
	c := transfer(leader, 1)
	leader.wantAnswer(transfer(leader, 2), zab.ErrTransferInProgress)
	e.await(tickTime, func() bool { return c.Err != nil })
	leader.wantAnswer(c, replica.ErrTransferAborted)

	e = servingCluster(t, "vvv")
	leader = e.nodes[3]
	e.nodes[1].diskHangs = true
	leader.connect()
	c = transfer(leader, 1)
	leader.do(leader.ResignForDisk)
	leader.wantAnswer(c, mvcc.ErrFenced)
}
