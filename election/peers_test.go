package election

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
)

// The time for connecting doubles when a leader is avoided. One failure to join it may be a race
// between elections, and says nothing about how long it takes to connect.
func TestConnectLimit(t *testing.T) {
	const leader = 2
	ps := &Peers{enabled: true}
	ps.Recv(leader, &proto.Heartbeat{Report: proto.Report{State: proto.Leading}})
	const first = 3 * minSilence
	expect := func(when string, factor proto.Millis) {
		t.Helper()
		assert.Equal(t, factor*first, ps.ConnectLimit(leader), "%s: ms", when)
	}

	ps.Failed(leader)
	expect("after one failure", 1)
	ps.Failed(leader)
	expect("after two failures", 2)
	for _, factor := range []proto.Millis{4, 8, 16, 16} {
		ps.avoid(leader)
		expect("after a timeout", factor)
	}

	ps.reconnected(leader)
	expect("with a new connection", 1)
	ps.avoid(leader)
	expect("after the first timeout", 2)
	ps.Served(3)
	expect("with another leader", 1)
}

// A server may follow a winner that misses its own victory, because a third server starts another
// round. If the follower avoided that winner, the only possible leader could lack its vote forever.
func TestWinnerThatNeverLedIsNotAvoided(t *testing.T) {
	const winner = 2
	ps := &Peers{enabled: true}
	attempt := func(states ...proto.PeerState) {
		ps.elected(winner, nil)
		for _, state := range states {
			ps.Recv(winner, &proto.Heartbeat{Report: proto.Report{State: state}})
		}
		ps.Failed(winner)
	}

	attempt(proto.Leading, proto.Looking)
	attempt(proto.Looking)
	attempt(proto.Looking)
	if ps.Unreachable(winner) {
		t.Error("the winner is avoided after one leadership that failed, want after two")
	}
	attempt(proto.Leading, proto.Looking)
	assert.True(t, ps.Unreachable(winner),
		"the winner is not avoided after two leaderships that failed")
}

// A winner does not notice that it is cut off from a voter without heartbeats. If it neither leads
// nor enters a later round, its followers must give up on it.
func TestWinnerThatStaysInItsRound(t *testing.T) {
	const winner, other = 3, 2
	for name, c := range map[string]struct {
		heartbeats bool // of the other voter
		laterRound bool
		want       bool
	}{
		"all have heartbeats":         {heartbeats: true},
		"one has none":                {want: true},
		"it enters a later round too": {laterRound: true},
	} {
		s := startServer(t, 1, other, winner)
		s.Peers().Announced(other, c.heartbeats)
		s.hear(winner, proto.Report{})
		for range 2 {
			v := Vote{Leader: winner, Zxid: ownZxid, Round: s.Round(), Epoch: 2}
			s.notify(winner, proto.Looking, v)
			s.notify(other, proto.Looking, v)
			assert.Equal(t, proto.Following, s.State(), name+": state")
			if c.laterRound {
				v.Round++
			}
			s.notify(winner, proto.Looking, v)
			s.Peers().Failed(winner)
			s.Start(1, ownZxid, 2)
		}
		assert.Equal(t, c.want, s.Peers().Unreachable(winner), name+": avoided")
	}
}
