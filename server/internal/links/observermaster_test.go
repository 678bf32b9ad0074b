package links

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/election"
	"zebu/proto"
	"zebu/quorum"
	"zebu/replica"
	"zebu/server/internal/env"
	"zebu/test/harness/must"
	"zebu/zab"
)

// TestMasterSelector checks that an observer tries all voters except the leader in turn, and the
// leader only after all others have failed.
func TestMasterSelector(t *testing.T) {
	var p masterSelector
	voters := []proto.ServerID{1, 2, 3}
	var got []proto.ServerID
	for range 6 {
		got = append(got, p.pick(voters, 2))
	}
	if got[2] != 2 || got[5] != 2 || !slices.Equal(slices.Sorted(slices.Values(got[:2])), []proto.ServerID{1, 3}) || got[0] != got[3] || got[1] != got[4] {
		t.Errorf("after failed connections: %v, want 1 and 3 in any order and then 2, twice alike",
			got)
	}
	got = nil
	for range 6 {
		got = append(got, p.pick(voters, 2))
		p.reached()
	}
	if slices.Contains(got, 2) || got[0] == got[1] || got[1] == got[2] {
		t.Errorf("after successful connections: %v, want 1 and 3 in turn", got)
	}
	id := p.pick([]proto.ServerID{2}, 2)
	assert.EqualValues(t, 2, id, "without other voters")
	assert.EqualValues(t, 2, p.id, "without other voters")
}

func TestObserverDialsTheLeaderIfAllVotersAreUnresponsive(t *testing.T) {
	config := must.Get(quorum.ParseConfig(
		"server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\nserver.4=d:1:2:observer"))(t)
	m := replica.NewMember(replica.MemberOptions{
		ID:           4,
		Committed:    config,
		FastFailover: true,
		Timing:       zab.Timing{Tick: 2000, InitLimit: 10, SyncLimit: 5},
	}, replica.New(replica.Options{ServerID: 4, Tick: 2000}), replica.Disk{Log: zab.NewCommitLog(0)})
	m.Start()
	for _, id := range config.Voters().IDs() {
		m.HandleHeartbeat(id, &proto.Heartbeat{})
	}
	for now := proto.Millis(0); now < 20_000; now += election.HeartbeatInterval {
		m.Advance(replica.Clock{Mono: now})
	}
	require.True(t, m.IsUnresponsive(2))

	s := Set{env: &env.Env{Config: conf.Default(), Log: zap.NewNop()}, member: m}
	s.env.Config.Quorum.ObserverMasterPort = 3
	leader := quorumAddrs(config.Member(2))
	got, _ := s.learnerTarget(2, leader)
	assert.Equal(t, leader, got)
}
