package replica

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
)

const testOrigin proto.Zxid = 1002<<32 | 7

func startWithHistory(t *testing.T, origin, last proto.Zxid) *Member {
	r := New(Options{})
	r.state.Tree.SetOrigin(origin)
	r.state.Applied = last
	return startLast(t, 3, r, Disk{})
}

// TestForeignServerIsIgnored checks that the votes of a foreign server never count, and that it
// gets no vote.
func TestForeignServerIsIgnored(t *testing.T) {
	for name, first := range map[string]ownVote{
		"older, without an origin": {1, 0x200000005, "", 3},
		"newer, with origin 0":     {1, testOrigin + 1<<40, "1 2 3", 3},
	} {
		m := startWithHistory(t, testOrigin, testOrigin)
		m.Ready()
		first.sendTo(t, m)
		vote := m.Vote()
		adopted := proto.Notification{Leader: 3, Zxid: vote.Zxid, Round: vote.Round, PeerEpoch: vote.Epoch}
		require.NoError(t, m.HandleNotification(1, &adopted))
		answers := m.Ready().Notifications
		require.Len(t, answers, 1, name)
		assert.Equal(t, proto.NoServer, answers[0].Notification.Leader, name)
		assert.Equal(t, testOrigin, answers[0].Notification.History.Origin, name)
		m.Advance(Clock{Mono: 5000})
		assert.Equal(t, proto.Looking, m.State(), name)
		assert.EqualValues(t, 3, m.Vote().Leader, name)
		assert.Equal(t, "1", m.Exclusions().Foreign, name)
		m.PeerUp(1)
		if got := m.Exclusions().Foreign; got != "" {
			t.Errorf("%s: after its restart, the strangers are %q", name, got)
		}
	}
}

// TestForeignServerGetsNoEpoch checks the leader's side, for a foreign server that the election has
// missed.
func TestForeignServerGetsNoEpoch(t *testing.T) {
	for accepted, refused := range map[proto.Epoch]bool{0: false, 2: true, testOrigin.Epoch(): false} {
		m := startWithHistory(t, testOrigin, testOrigin)
		vote := m.Vote()
		n := proto.Notification{Leader: 3, Zxid: vote.Zxid, Round: vote.Round, PeerEpoch: vote.Epoch}
		require.NoError(t, m.HandleNotification(1, &n))
		m.Advance(Clock{Mono: 1000})
		m.Ready()
		m.LinkUp(1)
		info := proto.LearnerInfo{ServerID: 1, ProtocolVersion: proto.QuorumProtocolVersion}
		m.Recv(1, proto.QuorumPacket{
			Type: proto.PacketFollowerInfo,
			Zxid: proto.MakeZxid(accepted, 0),
			Data: info.Append(nil),
		})
		ready := m.Ready()
		assert.Equal(t, refused, len(ready.Drop) == 1, "accepted epoch %d", accepted)
		assert.Equal(t, refused, len(ready.Writes) == 0, "accepted epoch %d", accepted)
	}
}

// TestSupersededMemberAbstains checks that old members elect no leader once the new ensemble
// serves.
func TestSupersededMemberAbstains(t *testing.T) {
	for _, serving := range []bool{false, true} {
		m := startWithHistory(t, 0, 0x200000005)
		n := proto.Notification{History: proto.SenderHistory{Exists: true, Serving: serving, Origin: testOrigin}}
		require.NoError(t, m.HandleNotification(1, &n))
		if abstains := m.Vote().Zxid == -1; abstains != serving ||
			m.Exclusions().Superseded != serving {
			t.Errorf("serving %v: the vote is %+v, with %+v; "+
				"want it to abstain as superseded only if serving",
				serving, m.Vote(), m.Exclusions())
		}
	}
}
