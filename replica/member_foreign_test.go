package replica_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/election"
	"zebu/proto"
	"zebu/quorum"
	"zebu/replica"
)

// recvForeignVote passes in a vote of a server with another history.
func (n *node) recvForeignVote(id proto.ServerID) {
	v := proto.Notification{State: proto.Looking, Leader: id, Zxid: proto.MakeZxid(9, 1)}
	v.History = proto.SenderHistory{Exists: true, Origin: proto.MakeZxid(9, 0)}
	n.do(func() { require.NoError(n.cluster.t, n.HandleNotification(id, &v)) })
}

func TestMemberAnswersStrangerOnceInSecond(t *testing.T) {
	e := servingCluster(t, "v", withoutHeartbeats(1))
	n := e.nodes[1]
	n.connect()
	for _, step := range []struct {
		after proto.Millis
		want  int
	}{{0, 1}, {999, 0}, {1, 1}, {500, 0}} {
		e.pass(step.after)
		n.notifications = nil
		n.recvForeignVote(7)
		assert.Equal(t, step.want, len(n.notifications), "answers")
	}
}

func TestMemberForgetsForeignServers(t *testing.T) {
	e := servingCluster(t, "v", withoutHeartbeats(1))
	n := e.nodes[1]
	n.connect()
	for _, id := range []proto.ServerID{9, 7, 8} {
		n.recvForeignVote(id)
	}
	want := replica.Exclusions{Foreign: "7 8 9"}
	assert.Equal(t, want, n.Exclusions(), "exclusions")
	n.do(func() { n.PeerUp(8) })
	assert.Equal(t, "7 9", n.Exclusions().Foreign, "strangers after a new connection")
	e.pass(tickTime)
	n.recvForeignVote(9)
	const memory = 2 * election.DefaultMaxNotification
	e.wantAfter("forgets the silent one", memory-tickTime, memory-tickTime,
		func() bool { return n.Exclusions().Foreign == "9" })
}

func TestMemberRemembersLimitedNumberOfForeignServers(t *testing.T) {
	e := servingCluster(t, "v", withoutHeartbeats(1))
	n := e.nodes[1]
	n.connect()
	for id := range proto.ServerID(258) {
		n.recvForeignVote(id + 10)
	}
	assert.Equal(t, 256, quorum.ParseIDs(n.Exclusions().Foreign).Len(), "strangers")
	e.pass(1000)
	n.notifications = nil
	n.recvForeignVote(10)
	assert.Len(t, n.notifications, 1, "answers to a known one")
}

func TestMemberIgnoresHeartbeatsOfForeignServers(t *testing.T) {
	e := servingCluster(t, "vvv")
	n := e.nodes[1]
	n.connect()
	n.recvForeignVote(2)
	h := e.nodes[2].lastHeartbeat(1)
	h.Ended = proto.Leadership{Leader: 3, Epoch: 1}
	n.do(func() { n.HandleHeartbeat(2, &h) })
	e.wantNoEnd(1, 2, 3)
}

func TestMemberReadsNoVotersFromDamagedList(t *testing.T) {
	for text, want := range map[string]string{"3 1 2": "1 2 3", "1 x 2": "", "1,2": "", "": ""} {
		assert.Equal(t, want, quorum.FormatIDs(quorum.ParseIDs(text).IDs()...), "ids in "+text)
	}
}

func TestMemberStopsServingReadsWhenItsEnsembleIsReplaced(t *testing.T) {
	e := stoppedCluster(t, "vvv", func(o *nodeOptions) {
		o.ReadOnly, o.disk.AcceptedEpoch, o.disk.CurrentEpoch = true, 2, 2
	})
	n := e.add(1)
	e.await(2*tickTime, n.ReadOnly)
	c := n.connect()
	v := proto.Notification{State: proto.Leading, Leader: 2, Zxid: proto.MakeZxid(9, 1)}
	v.History = proto.SenderHistory{Exists: true, Serving: true, Origin: proto.MakeZxid(9, 0)}
	n.do(func() { require.NoError(e.t, n.HandleNotification(2, &v)) })
	assert.True(t, n.hasClosed(c), "the client is closed")
	e.pass(2 * tickTime)
	assert.False(t, n.ReadOnly(), "ReadOnly")
	assert.Equal(t, replica.Exclusions{Superseded: true, SupersededBy: 2}, n.Exclusions(),
		"exclusions")
}

// After a restore, a member that has missed it must not depose the leader again and again. It says
// its epoch on the link. ZooKeeper does so only in its vote, and does not stay outside by itself.
func TestLeaderRefusesLearnerFromALaterEpoch(t *testing.T) {
	for _, isZooKeeper := range []bool{false, true} {
		e := servingCluster(t, "vvv")
		leader := e.nodes[3]
		leader.put()
		e.nodes[1].frozen = true
		leader.breakLink(1)
		info := proto.LearnerInfo{ServerID: 1, ProtocolVersion: proto.QuorumProtocolVersion}
		p := proto.QuorumPacket{Type: proto.PacketFollowerInfo, Zxid: proto.MakeZxid(9, 0)}
		p.Data = (proto.ExtEtcd | proto.ExtHasData).Append(info.Append(nil))
		p.Data = proto.AppendInt32(proto.AppendInt32(p.Data, 0), 9) // no jute.maxbuffer, and its epoch
		if isZooKeeper {
			p.Data = proto.ExtEtcd.Append(info.Append(nil))
			vote := proto.Notification{Leader: 1, Zxid: proto.MakeZxid(9, 1), PeerEpoch: 9}
			leader.do(func() { _ = leader.HandleNotification(1, &vote) })
		}
		leader.sent = nil
		leader.do(func() { leader.LinkUp(1); leader.Recv(1, p) })
		e.wantNoEnd(2, 3)
		assert.Equal(t, 1, leader.count(proto.PacketLeaderInfo, 1), "refusals")
		assert.Equal(t, isZooKeeper, leader.Exclusions().Foreign == "1", "ignores its votes")
	}
}

// A loss that is accepted on one member must not take the others from a leader that serves.
func TestServingMemberTakesNoOffer(t *testing.T) {
	e := servingCluster(t, "vvv")
	n := e.nodes[2]
	n.put()
	origin := proto.MakeZxid(1002, 7)
	v := proto.Notification{State: proto.Looking, Leader: 1, Zxid: origin, PeerEpoch: origin.Epoch()}
	v.History = proto.SenderHistory{Exists: true, Origin: origin}
	v.Recovery = proto.SenderRecovery{Exists: true, Offers: true, Pending: true}
	v.Recovery.Basis.Zxid = n.r.Applied()
	n.do(func() { require.NoError(t, n.HandleNotification(1, &v)) })
	assert.Zero(t, n.Recovery().Joins)
	assert.Equal(t, proto.Following, n.State())
}
