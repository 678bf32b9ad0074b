package zab

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
	"zebu/quorum"
)

// Kinds of learners in [played.answer].
const (
	withData = iota
	empty
	abstaining
	joiningARecovery
)

// answer lets a learner report its epoch and accept the new one, if the leader has chosen that.
func (p *played) answer(learners map[proto.ServerID]int) {
	for id, kind := range learners {
		p.LinkUp(id)
		info := infoPacket(id, proto.ExtDurable)
		if kind != empty {
			info.Zxid = proto.MakeZxid(1, 0)
		}
		p.Recv(id, info)
	}
	if p.leader.phase != waitingForAckEpoch {
		return
	}
	p.leader.DiskWriteDone(AcceptEpoch)
	for id, kind := range learners {
		switch kind {
		case withData:
			p.ackEpoch(id, oldLast)
		case empty:
			p.Recv(id, packet(proto.PacketAckEpoch, 0, proto.AppendInt32(nil, 0)...))
		case abstaining:
			p.Recv(id, packet(proto.PacketAckEpoch, -1, proto.AppendInt32(nil, -1)...))
		case joiningARecovery:
			p.Recv(id, packet(proto.PacketAckEpoch, 0, append(proto.AppendInt32(nil, 0), forgotNothing...)...))
		}
		p.BatchSent(id)
	}
}

func rules(voters ...serverIDs) (l quorum.Lineage) {
	for _, ids := range voters {
		l = append(l, quorum.Rule{Voters: ids})
	}
	return l
}

func TestLeaderNeedsTheConsentOfEachEarlierRule(t *testing.T) {
	type learners = map[proto.ServerID]int
	three, four, five := serverIDs{1, 2, 3}, serverIDs{1, 2, 3, 4}, serverIDs{1, 2, 3, 4, 5}
	for name, c := range map[string]struct {
		voters   serverIDs
		earlier  quorum.Lineage
		learners learners
		missing  string // the end of the reason
	}{
		"the same lines":              {three, rules(three), learners{2: withData}, ""},
		"shrunk, without a quorum":    {three, rules(five), learners{2: withData}, ": 3,4,5"},
		"shrunk, with a quorum":       {three, rules(five), learners{2: withData, 3: withData}, ""},
		"with a removed voter":        {three, rules(five), learners{2: withData, 5: withData}, ""},
		"with a voter that observes":  {serverIDs{1}, rules(serverIDs{1, 6, 7}), learners{6: withData}, ""},
		"alone":                       {serverIDs{1}, rules(three), nil, ": 2,3"},
		"lacking a later rule":        {three, rules(three, five), learners{2: withData}, ": 3,4,5"},
		"with a wiped voter":          {three, rules(three), learners{2: empty}, ": 2,3"},
		"with two wiped voters":       {three, rules(three), learners{2: empty, 3: empty}, ": 2,3"},
		"with a voter that joins":     {three, rules(three), learners{2: joiningARecovery}, ""},
		"half":                        {three, rules(four), learners{2: withData}, ": 3,4"},
		"half, and a wiped voter":     {three, rules(four), learners{2: withData, 3: empty}, ""},
		"half, and one that abstains": {three, rules(four), learners{2: withData, 3: abstaining}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPlayedLeader(t, LeaderOptions{Succession: Succession{Earlier: c.earlier}}, c.voters...)
			p.answer(c.learners)
			assert.Equal(t, c.missing == "", p.leader.HasConsent())
			assert.Regexp(t, c.missing+"$", p.leader.MissingConsent())
		})
	}
}

func TestEarlierQuorumMustAlsoEnterTheEpoch(t *testing.T) {
	s := Succession{Earlier: rules(serverIDs{1, 2, 3, 4, 5}), EntersLast: true}
	p := newPlayedLeader(t, LeaderOptions{Succession: s}, 1, 2, 3)
	p.answer(map[proto.ServerID]int{2: withData, 3: withData})
	enters := func(w Write) bool { return w.Kind == EnterEpoch }
	p.ack(newEpoch, 2)
	assert.False(t, slices.ContainsFunc(p.Ready().Writes, enters), "enters with its own quorum")
	p.ack(newEpoch, 3)
	assert.True(t, slices.ContainsFunc(p.Ready().Writes, enters), "enters with both quorums")
	p.leader.DiskWriteDone(EnterEpoch)
	assert.True(t, p.Ready().Serving)

	s.EntersLast = false
	p = newPlayedLeader(t, LeaderOptions{Succession: s}, 1, 2, 3)
	p.answer(map[proto.ServerID]int{2: withData, 3: withData})
	p.leader.DiskWriteDone(EnterEpoch)
	p.ack(newEpoch, 2)
	assert.False(t, p.Ready().Serving, "serves with its own quorum")
}

func TestEmptyLeaderNeedsEveryVoter(t *testing.T) {
	three := serverIDs{1, 2, 3}
	start := func(earlier quorum.Lineage, learners map[proto.ServerID]int) *played {
		o := LeaderOptions{ID: 1, Log: NewCommitLog(0), Timing: playedTiming}
		o.Committed, o.Succession = testConfig(three, nil, 0), Succession{earlier, true, false}
		l := NewLeader(o, 0)
		p := &played{masterRole: l, t: t, leader: l}
		p.answer(learners)
		return p
	}
	p := start(nil, map[proto.ServerID]int{2: empty})
	assert.Regexp(t, "has no data.*: 3$", p.leader.MissingConsent())
	assert.Empty(t, p.Ready().Writes)
	assert.True(t, start(nil, map[proto.ServerID]int{2: empty, 3: empty}).leader.HasConsent())
	assert.True(t, start(rules(three), map[proto.ServerID]int{2: empty, 3: empty}).leader.HasConsent(),
		"after an interrupted first start")
}
