package zab

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
)

func touches(sessions ...proto.SessionID) (data []byte) {
	for _, s := range sessions {
		data = proto.AppendTouches(data, proto.Touch{Session: s, Timeout: 4000})
	}
	return data
}

func revalidate(s proto.SessionID) proto.QuorumPacket {
	return packet(proto.PacketRevalidate, -1, touches(s)...)
}

func revalidated(s proto.SessionID, valid bool) proto.QuorumPacket {
	v := proto.Revalidation{Session: s, Valid: valid}
	return packet(proto.PacketRevalidate, -1, v.Append(nil)...)
}

func request(s proto.SessionID, op proto.OpCode) proto.QuorumPacket {
	f := proto.ForwardedRequest{Session: s, Op: op}
	return packet(proto.PacketRequest, -1, f.Append(nil)...)
}

func TestObserverMasterForwardsNoFaultyPacket(t *testing.T) {
	for _, faulty := range []proto.QuorumPacket{
		packet(proto.PacketPing, 0, 1),
		packet(proto.PacketRevalidate, 0, 1),
		packet(proto.PacketRequest, 0, 1),
		packet(proto.PacketAck, newEpoch+1),
	} {
		p := playedMaster(t, LeaderOptions{})
		p.join(6, 7)
		p.Recv(6, faulty)
		p.expect(faulty.Type.String(), "drop 6")
		assert.Equal(t, serverIDs{7}, p.master.Observers(), "observers")
	}
}

func TestObserverMasterReportsEachActiveSessionOnce(t *testing.T) {
	p := playedMaster(t, LeaderOptions{})
	p.join(6)
	for range 2 {
		p.Recv(6, packet(proto.PacketPing, 0, touches(1, 2, 1)...))
		assert.Equal(t, touches(9, 1, 2), p.master.AppendTouches(touches(9)), "sessions")
		assert.Nil(t, p.master.AppendTouches(nil), "sessions in the next report")
	}
}

func TestRevalidationsReturnToWhoAsked(t *testing.T) {
	p := playedMaster(t, LeaderOptions{})
	m := p.master
	p.join(6, 7)
	assert.True(t, m.Forward(revalidate(0)), "forwarded")
	p.Recv(6, revalidate(0))
	p.Recv(6, revalidate(2))
	p.Recv(7, revalidate(3))
	assert.Len(t, p.Ready().Messages, 4, "messages to the leader")
	p.join(7)
	for _, c := range []struct {
		name, sent  string
		answer      proto.QuorumPacket
		forObserver bool
		active      []byte
	}{
		{"unasked", "", revalidated(9, true), false, nil},
		{"expired", ">6 REVALIDATE", revalidated(2, false), true, nil},
		{"own", "", revalidated(0, true), false, nil},
		{"unreadable", "", packet(proto.PacketRevalidate, -1, 1), false, nil},
		{"valid", ">6 REVALIDATE", revalidated(0, true), true, touches(0)},
		{"old link", "", revalidated(3, true), true, nil},
	} {
		assert.Equal(t, c.forObserver, m.Revalidated(c.answer), c.name+": for an observer")
		p.expect(c.name, c.sent)
		assert.Equal(t, c.active, m.AppendTouches(nil), c.name+": active sessions")
	}
}

func TestSyncsReturnToWhoAsked(t *testing.T) {
	p := playedMaster(t, LeaderOptions{})
	p.join(6, 7)
	p.Recv(6, request(1, proto.OpSetData))
	assert.True(t, p.master.Forward(request(2, proto.OpSync)), "forwarded")
	p.Recv(7, request(3, proto.OpSync))
	p.Recv(6, request(1, proto.OpSync))
	p.join(7)
	for _, want := range []bool{false, true, true, false} {
		assert.Equal(t, want, p.master.Synced(), "for an observer")
	}
	p.expect("answers", ">6 SYNC")
}

func TestRequestsOfMovedSessionsAreRefused(t *testing.T) {
	p := playedMaster(t, LeaderOptions{})
	m := p.master
	p.join(6, 7)
	p.Recv(6, revalidate(1))
	m.Forward(revalidate(2))
	p.Ready()
	p.Recv(6, request(1, proto.OpSetData))
	p.Recv(6, request(2, proto.OpCreateSession))
	assert.True(t, m.Forward(request(2, proto.OpSetData)), "own session forwarded")
	p.expect("from the owners", ">2 REQUEST, >2 REQUEST, >2 REQUEST")
	p.Recv(6, request(2, proto.OpSetData))
	p.Recv(7, request(1, proto.OpSetData))
	p.expect("from others", "drop 6, drop 7")

	now := proto.Millis(0)
	for ; now <= syncTime+pingTime; now += pingTime {
		p.Tick(now)
		assert.False(t, m.Forward(request(1, proto.OpSetData)), "moved session forwarded")
	}
	p.expect("for the moved session", "")
	m.Forward(revalidate(1))
	assert.True(t, m.Forward(request(1, proto.OpSetData)), "returned session forwarded")
	p.Tick(3 * syncTime)
	p.Tick(6 * syncTime)
	p.join(6)
	p.Recv(6, request(1, proto.OpSetData))
	p.expect("when the owner is forgotten", ">2 REQUEST")
}

func TestObserverWaitsForASlowerMaster(t *testing.T) {
	p := playedMaster(t, LeaderOptions{})
	assert.Zero(t, p.Ready().Wake, "next tick without observers")
	p.hello(6, 0)
	p.ackEpoch(6, newEpoch+2)
	p.commit(1)
	p.Tick(2 * initTime)
	p.expect("while it is ahead", ">6 LEADERINFO 2:0")
	config := testConfig(serverIDs{1, 2, 3}, nil, 9)
	p.master.SetConfig(config)
	p.commit(1)
	r := p.Ready()
	assert.Equal(t, ">6 DIFF 2:2, >6 NEWLEADER 2:0", summary(r), "when it is not")
	assert.Equal(t, config.String(), string(r.Messages[1].Packet.Data), "configuration")
	p.Tick(3*initTime - 1)
	assert.Nil(t, p.dropped(), "dropped")
}

func TestObserverMasterDropsOneOfSeveralWaitingObservers(t *testing.T) {
	p := playedMaster(t, LeaderOptions{MaxDiffSyncs: 1})
	for _, id := range []proto.ServerID{6, 7, 8} {
		p.hello(id, 0)
		p.ackEpoch(id, newEpoch+1)
	}
	p.commit(1)
	assert.Equal(t, serverIDs{7, 8}, p.dropped(), "dropped")
}

func TestObserverMasterPassesOnNoGap(t *testing.T) {
	p := playedMaster(t, LeaderOptions{})
	p.commit(1)
	p.join(6)
	assert.True(t, p.master.Committed(&Delivery{Txn: txn(newEpoch + 3)}) != nil, "fails")
	p.expect("after the gap", "")
}
