package replica_test

import (
	"testing"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/zab"
)

func (n *trioNode) avoid(r replica.Reason, applies bool) {
	n.do(func() { n.AvoidLeading(r, applies) })
}

func TestMemberNamesItsMainReasonNotToLead(t *testing.T) {
	n := trioStopped(t, "vvv").add(1)
	for _, step := range []struct {
		reason  replica.Reason
		applies bool
		want    string
	}{
		{replica.DiskFull, true, "its disk is almost full"},
		{replica.KeysHang, true, "a write of its etcd keys does not finish"},
		{replica.Stopping, true, "it stops"},
		{replica.KeysHang, false, "it stops"},
		{replica.Stopping, false, "its disk is almost full"},
		{replica.DiskFull, false, ""},
	} {
		n.avoid(step.reason, step.applies)
		trioWant(t, "reason", n.ReasonsNotToLead().String(), step.want)
	}
	plain := trioStopped(t, "vvv", trioPlain(1)).add(1)
	plain.avoid(replica.Stopping, true)
	trioWant(t, "reasons without fast failover", plain.ReasonsNotToLead(), 0)
}

func TestMemberHandsOverToFollowerThatMayLead(t *testing.T) {
	for avoids, want := range map[proto.ServerID]proto.ServerID{1: 2, 2: 1} {
		e := trioServing(t, "vvv")
		trioWant(t, "HasSuccessor before", e.nodes[avoids].HasSuccessor(), false)
		e.nodes[avoids].avoid(replica.DiskFull, true)
		e.nodes[3].avoid(replica.Stopping, true)
		e.wantLeader(want, 1, 2, 3)
		e.nodes[3].wantEnd(zab.ErrLeadershipTransferred.Error())
	}
}

func TestMemberKnowsSuccessorForShortTime(t *testing.T) {
	e := trioServing(t, "vvv")
	trioCut(e.meshCut, 1, 2, 3)
	n := e.nodes[1]
	e.nodes[3].call(replica.Call{Kind: replica.TransferLeadership, To: 2})
	trioWant(t, "HasSuccessor", n.HasSuccessor(), true)
	e.pass(1600)
	n.do(func() { trioWant(t, "HasSuccessor later", n.HasSuccessor(), false) })
}

func TestMemberKeepsLeadingUntilThereIsSuccessor(t *testing.T) {
	e := trioServing(t, "vvv")
	for _, id := range e.ids() {
		e.nodes[id].avoid(replica.DiskFull, true)
	}
	e.pass(trioTick + 10)
	e.wantNoEnd(1, 2, 3)
	trioWant(t, "HandingOver", e.nodes[3].HandingOver(), false)
	e.nodes[1].avoid(replica.DiskFull, false)
	e.wantAfter("hands over", 0, 100, e.nodes[3].hasEnded)
	e.wantLeader(1, 1, 2, 3)
}

func TestMemberPausesAfterAbortedHandOver(t *testing.T) {
	e := trioServing(t, "vvv")
	leader := e.nodes[3]
	e.filter = func(_, to proto.ServerID, p *proto.QuorumPacket) bool {
		return to != 3 || p.Type != proto.PacketAck
	}
	leader.connect() // no follower is known to have this write
	leader.avoid(replica.DiskFull, true)
	start := e.now
	trioWant(t, "HandingOver", leader.HandingOver(), true)
	e.await(4000, func() bool { return !leader.HandingOver() })
	leader.avoid(replica.DiskFull, true)
	trioWant(t, "HandingOver after the same reason again", leader.HandingOver(), false)
	pause := start + 5000 - e.now
	e.wantAfter("tries again", pause, pause, leader.HandingOver)
	e.await(4000, func() bool { return !leader.HandingOver() })
	leader.avoid(replica.Stopping, true)
	trioWant(t, "HandingOver after a new reason", leader.HandingOver(), true)
}

func TestMemberTellsEachLeaderOnceThatItAvoidsLeading(t *testing.T) {
	e := trioServing(t, "vvvo")
	n, observer := e.nodes[1], e.nodes[4]
	want := func(when string, want int) {
		t.Helper()
		e.pass(300)
		trioWant(t, "packets "+when, n.count(proto.PacketAvoidLeading, 3), want)
	}
	want("without a reason", 0)
	n.avoid(replica.DiskFull, true)
	observer.avoid(replica.DiskFull, true)
	want("with a reason", 1)
	n.breakLink(3)
	want("after a new link", 2)
	n.avoid(replica.DiskFull, false)
	want("after the end of the reason", 3)
	trioWant(t, "packets of an observer", observer.count(proto.PacketAvoidLeading, 3), 0)

	e = trioServing(t, "vvv", trioPlain(3))
	n = e.nodes[1]
	n.avoid(replica.DiskFull, true)
	want("to a leader that does not know them", 0)
}

func TestMemberAnswersCallsToTransferLeadership(t *testing.T) {
	transfer := func(n *trioNode, to proto.ServerID) *replica.Call {
		return n.call(replica.Call{Kind: replica.TransferLeadership, To: to})
	}
	e := trioServing(t, "vvvo")
	leader := e.nodes[3]
	e.nodes[1].wantAnswer(transfer(e.nodes[1], 2), mvcc.ErrNoLeader)
	leader.wantAnswer(transfer(leader, 4), zab.ErrBadSuccessor)
	leader.wantAnswer(transfer(leader, 1), nil)
	e.wantLeader(1, 1, 2, 3)
	leader = e.nodes[1]
	leader.wantAnswer(transfer(leader, proto.NoServer), nil)
	trioWant(t, "state after the transfer", leader.State(), proto.Following)

	e = trioServing(t, "vvv")
	leader = e.nodes[3]
	e.nodes[1].diskHangs = true
	leader.connect()
	c := transfer(leader, 1)
	leader.wantAnswer(transfer(leader, 2), zab.ErrTransferInProgress)
	e.await(trioTick, func() bool { return c.Err != nil })
	leader.wantAnswer(c, replica.ErrTransferAborted)

	e = trioServing(t, "vvv")
	leader = e.nodes[3]
	e.nodes[1].diskHangs = true
	leader.connect()
	c = transfer(leader, 1)
	leader.do(leader.ResignForDisk)
	leader.wantAnswer(c, mvcc.ErrFenced)
}
