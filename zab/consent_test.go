package zab

import (
	"errors"
	"fmt"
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

func TestConsentWhileAStandaloneServerGrows(t *testing.T) {
	type zxids = map[proto.ServerID]proto.Zxid
	const last = 7
	three, five := serverIDs{1, 2, 3}, serverIDs{1, 2, 3, 4, 5}
	for name, c := range map[string]struct {
		earlier  quorum.Lineage // the last rule has the lines of leader 1
		learners zxids          // none has entered an epoch
		consents bool
	}{
		"the standalone server leads": {rules(serverIDs{1}), zxids{}, true},
		"it follows":                  {rules(serverIDs{2}, three), zxids{2: last}, true},
		"it was wiped":                {rules(serverIDs{2}, three), zxids{2: 0, 3: 0}, false},
		"it has lost writes":          {rules(serverIDs{2}, three), zxids{2: last - 1, 3: 0}, false},
		"all five answer":             {rules(serverIDs{2}, five), zxids{2: last, 3: 0, 4: 0, 5: 0}, true},
		"one of five is missing":      {rules(serverIDs{2}, five), zxids{2: last, 3: 0, 4: 0}, false},
		"it ran ZooKeeper":            {rules(five), zxids{2: last, 3: 0, 4: 0, 5: 0}, false},
	} {
		o := LeaderOptions{ID: 1, Last: last, Log: NewCommitLog(0), Timing: playedTiming}
		o.Committed = testConfig(c.earlier[len(c.earlier)-1].Voters, nil, 0)
		o.Succession.Earlier = c.earlier
		c.earlier[0].Standalone = len(c.earlier[0].Voters) == 1
		l := NewLeader(o, 0)
		for id := range c.learners {
			l.LinkUp(id)
			info := infoPacket(id, proto.ExtDurable)
			info.Zxid = proto.MakeZxid(1, 0)
			l.Recv(id, info)
		}
		l.DiskWriteDone(AcceptEpoch)
		for id, z := range c.learners {
			l.Recv(id, packet(proto.PacketAckEpoch, z, proto.AppendInt32(nil, 0)...))
		}
		assert.Equal(t, c.consents, l.HasConsent(), name)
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
	assert.True(t, p.leader.HasConsent())

	s.EntersLast = false
	p = newPlayedLeader(t, LeaderOptions{Succession: s}, 1, 2, 3)
	p.answer(map[proto.ServerID]int{2: withData, 3: withData})
	assert.True(t, slices.ContainsFunc(p.Ready().Writes, enters), "enters at once")
	p.ack(newEpoch, 2)
	assert.False(t, slices.ContainsFunc(p.Ready().Writes, enters), "enters again")
	p.leader.DiskWriteDone(EnterEpoch)
	assert.False(t, p.Ready().Serving, "serves with its own quorum")
}

func TestEmptyLeaderNeedsEveryVoter(t *testing.T) {
	three := serverIDs{1, 2, 3}
	voters := three
	start := func(earlier quorum.Lineage, learners map[proto.ServerID]int) *played {
		o := LeaderOptions{ID: 1, Log: NewCommitLog(0), Timing: playedTiming}
		o.Committed, o.Succession = testConfig(voters, nil, 0), Succession{earlier, true, false}
		l := NewLeader(o, 0)
		p := &played{masterRole: l, t: t, leader: l}
		p.answer(learners)
		return p
	}
	p := start(nil, map[proto.ServerID]int{2: empty})
	assert.Regexp(t, "has no data.*: 3$", p.leader.MissingConsent())
	assert.Empty(t, p.Ready().Writes)
	assert.Empty(t, start(nil, map[proto.ServerID]int{2: withData}).Ready().Writes,
		"if only one voter has had an epoch")
	assert.True(t, start(nil, map[proto.ServerID]int{2: empty, 3: empty}).leader.HasConsent())
	assert.True(t, start(rules(three), map[proto.ServerID]int{2: empty, 3: empty}).leader.HasConsent(),
		"after an interrupted first start")
	p = start(rules(serverIDs{1, 2, 3, 4, 5}), map[proto.ServerID]int{2: empty, 3: empty})
	assert.Regexp(t, "voters 1,2,3,4,5", p.leader.MissingConsent(), "after one with more voters")
	voters = serverIDs{1, 2, 3, 4, 5}
	assert.Empty(t, start(nil, map[proto.ServerID]int{2: empty, 3: empty, 4: empty}).Ready().Writes,
		"if the other empty voters are a quorum")
}

// An accepted epoch is enough for a server to be asked. Only its ACKEPOCH shows what it has kept.
func TestConsentIsDecidedByAckEpoch(t *testing.T) {
	for name, c := range map[string]struct {
		id         proto.ServerID
		extensions proto.Extensions
		current    int32
		consents   bool
	}{
		"a voter with its data":            {3, proto.ExtDurable, 1, true},
		"a voter that has entered none":    {3, proto.ExtDurable, 0, false},
		"an observer with its data":        {6, proto.ExtDurable, 1, true},
		"an observer without fsync":        {6, 0, 1, false},
		"an observer that had accepted it": {6, proto.ExtDurable, -1, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := Succession{Earlier: rules(serverIDs{1, c.id})}
			if c.id == 3 { // of two voters, the leader would intersect every quorum
				s.Earlier = rules(serverIDs{1, 3, 4})
			}
			p := newPlayedLeader(t, LeaderOptions{Succession: s}, 1, 2, 3)
			info := infoPacket(c.id, c.extensions)
			info.Zxid = proto.MakeZxid(1, 0)
			p.LinkUp(c.id)
			p.Recv(c.id, info)
			p.answer(map[proto.ServerID]int{2: withData})
			assert.Regexp(t, fmt.Sprint(": ", c.id), p.leader.MissingConsent(), "before its ACKEPOCH")
			last := oldLast
			if c.current == 0 {
				last = 0
			}
			p.Recv(c.id, packet(proto.PacketAckEpoch, last, proto.AppendInt32(nil, c.current)...))
			assert.Equal(t, c.consents, p.leader.HasConsent())
			assert.Equal(t, c.consents, p.leader.MissingConsent() == "", "has no reason to wait")
			if c.id == 3 {
				p.connect(4, proto.ExtDurable)
				assert.True(t, p.leader.HasConsent(), "with another voter of the rule")
				assert.Empty(t, p.leader.MissingConsent())
			}
		})
	}
}

func TestOracleConsentsForOneOfTwo(t *testing.T) {
	s := Succession{Earlier: rules(serverIDs{1, 2})}
	p := newPlayedLeader(t, LeaderOptions{Succession: s, Oracle: true, Granted: true}, 1, 2)
	p.leader.DiskWriteDone(AcceptEpoch)
	assert.True(t, p.leader.HasConsent())
}

func TestLeaderWithoutConsentResignsForAServerThatIsAhead(t *testing.T) {
	s := Succession{Earlier: rules(serverIDs{1, 3, 4})}
	p := newPlayedLeader(t, LeaderOptions{Succession: s}, 1, 2, 3)
	info := infoPacket(3, proto.ExtDurable)
	info.Zxid = proto.MakeZxid(1, 0)
	p.LinkUp(3)
	p.Recv(3, info)
	p.answer(map[proto.ServerID]int{2: withData})
	p.ackEpoch(3, oldLast+1)
	assert.ErrorIs(t, p.Ready().Ended, ErrAhead)
}

func TestLearnerThatDiscardsItsHistoryGivesNoConsentForIt(t *testing.T) {
	for want, giveUp := range map[string]func(*Learner){
		forgotNothing: func(l *Learner) { l.RequestSnapshot(); l.CountAsEmpty() },
		"":            (*Learner).DiscardHistory,
	} {
		l := NewLearner(LearnerOptions{ID: 1, Leader: 2, Log: NewCommitLog(0)}, 0)
		giveUp(l)
		l.Recv(packet(proto.PacketLeaderInfo, newEpoch))
		l.DiskWriteDone(AcceptEpoch)
		sent := l.Ready().Messages
		assert.Equal(t, append(proto.AppendInt32(nil, 0), want...), sent[len(sent)-1].Packet.Data)
	}
}

func TestEmptyLeaderAcceptsALaterEpochOfAnEmptyVoterWithoutWeight(t *testing.T) {
	for name, c := range map[string]struct {
		weight  int64
		isEmpty bool
		suffix  string
		isAhead bool
	}{
		"without weight":     {0, true, hasOnlyEpoch, false},
		"with weight":        {1, true, hasOnlyEpoch, true},
		"with other rules":   {0, true, "", true},
		"a leader with data": {0, false, hasOnlyEpoch, true},
	} {
		o := LeaderOptions{ID: 1, Log: NewCommitLog(0), Timing: playedTiming}
		o.Committed, o.Succession = testConfig(serverIDs{1, 2, 3}, nil, 0), Succession{IsEmpty: c.isEmpty}
		o.Committed.Groups = []quorum.Group{{ID: 1, Servers: serverIDs{1, 2, 3}}}
		o.Committed.Weights = []quorum.Weight{{ID: 1, Value: 1}, {ID: 2, Value: 1}, {ID: 3}}
		o.Committed.Weights[2].Value = c.weight
		if !c.isEmpty {
			o.Succession.Earlier = rules(serverIDs{1, 3})
		}
		l := NewLeader(o, 0)
		p := &played{masterRole: l, t: t, leader: l}
		info := infoPacket(3, proto.ExtDurable)
		info.Zxid = proto.MakeZxid(1, 0)
		p.LinkUp(3)
		p.Recv(3, info)
		p.answer(map[proto.ServerID]int{2: empty})
		p.Recv(3, packet(proto.PacketAckEpoch, 0, append(proto.AppendInt32(nil, 1), c.suffix...)...))
		assert.Equal(t, c.isAhead, errors.Is(p.Ready().Ended, ErrAhead), name)
		assert.Equal(t, !c.isAhead, l.HasConsent(), name)
	}
}

func TestEmptyLeaderEntersTheEpochBeforeServersThatNoQuorumNeeds(t *testing.T) {
	three := serverIDs{1, 2, 3}
	weighted := testConfig(three, nil, 0)
	weighted.Groups = []quorum.Group{{ID: 1, Servers: three}}
	weighted.Weights = []quorum.Weight{{ID: 1, Value: 1}, {ID: 2, Value: 1}, {ID: 3}}
	for name, c := range map[string]struct {
		earlier     quorum.Lineage
		pending     *quorum.Config
		early, late serverIDs
	}{
		"a first start":          {nil, nil, serverIDs{2}, serverIDs{3}},
		"an interrupted one":     {quorum.Lineage{weighted.Rule()}, nil, serverIDs{2}, serverIDs{3}},
		"a weight before":        {rules(three), nil, serverIDs{2, 3}, nil},
		"a weight in the future": {nil, testConfig(three, nil, 5), serverIDs{2, 3}, nil},
	} {
		o := LeaderOptions{ID: 1, Log: NewCommitLog(0), Timing: playedTiming, LastSeen: c.pending}
		o.Committed, o.Succession = weighted, Succession{Earlier: c.earlier, IsEmpty: true}
		l := NewLeader(o, 0)
		p := &played{masterRole: l, t: t, leader: l}
		p.answer(map[proto.ServerID]int{2: empty, 3: empty})
		toldToEnter := func() (ids serverIDs) {
			for _, m := range p.Ready().Messages {
				if m.Packet.Type == proto.PacketNewLeader {
					ids = append(ids, m.To)
				}
			}
			return ids
		}
		assert.ElementsMatch(t, c.early, toldToEnter(), name)
		l.DiskWriteDone(EnterEpoch)
		assert.ElementsMatch(t, c.late, toldToEnter(), name)
	}
}
