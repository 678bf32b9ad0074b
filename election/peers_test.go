package election

import (
	"testing"

	"zebu/proto"
)

// The time for connecting doubles when a leader is avoided. One failure to join it may be a race
// between elections, and says nothing about how long it takes to connect.
func TestConnectLimit(t *testing.T) {
	const leader = 2
	ps := &Peers{enabled: true}
	ps.Announced(leader, true)
	const first = 3 * minSilence
	expect := func(when string, factor proto.Millis) {
		t.Helper()
		if got := ps.ConnectLimit(leader); got != factor*first {
			t.Errorf("%s: %d ms, want %d", when, got, factor*first)
		}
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
