package replica

import (
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/quorum"
	"zebu/zab"
)

// A restarted learner numbers its questions from 1 again. It would take the answer to a question
// from before the restart for the answer to a new one.
func TestAnswerIsOnlyForTheLinkThatAsked(t *testing.T) {
	config, err := quorum.ParseConfig("server.1=a:1:2\nserver.2=b:1:2:observer")
	require.NoError(t, err)
	timing := zab.Timing{Tick: 1000, InitLimit: 10, SyncLimit: 5}
	for _, restart := range []bool{false, true} {
		log := zab.NewCommitLog(1)
		m := NewMember(MemberOptions{ID: 1, Committed: config}, etcdFixture(t, mvcc.Options{}).r, Disk{Log: log})
		m.leader = &leaderRole{}
		m.leader.Leader = zab.NewLeader(zab.LeaderOptions{ID: 1, Committed: config, Log: log, Timing: timing}, 1)
		m.leader.DiskWriteDone(zab.AcceptEpoch)
		m.leader.DiskWriteDone(zab.EnterEpoch)
		connectObserver(m, 2)
		ask := proto.Ask{Kind: int32(ClientURLs), ID: 1}
		packet := proto.QuorumPacket{Type: proto.PacketAsk, Data: ask.Append(nil)}
		m.handleFromLearner(&zab.Delivery{From: 2, Packet: packet})
		if restart {
			connectObserver(m, 2)
		}
		m.flushLeaderOutput()
		answered := false
		for _, message := range m.leader.Ready().Messages {
			answered = answered || message.Packet.Type == proto.PacketAsk
		}
		if answered == restart {
			t.Errorf("the observer has restarted: %t; it got the answer: %t", restart, answered)
		}
	}
}

// connectObserver synchronises an empty observer with the leader of epoch 1.
func connectObserver(m *Member, id proto.ServerID) {
	info := proto.LearnerInfo{ServerID: id, ProtocolVersion: proto.QuorumProtocolVersion}
	m.LinkUp(id)
	for _, p := range []proto.QuorumPacket{
		{Type: proto.PacketObserverInfo, Data: info.Append(nil)},
		{Type: proto.PacketAckEpoch, Data: proto.AppendInt32(nil, 0)},
		{Type: proto.PacketAck, Zxid: proto.MakeZxid(1, 0)},
	} {
		m.leader.Recv(id, p)
		m.leader.Ready()
	}
}
