package sim

import (
	"errors"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// threeServers returns a comparison in which server 3 leads at first.
func threeServers(conditions ...condition) *Comparison {
	for i := range conditions {
		conditions[i].index = i
	}
	return &Comparison{Seed: 1, voters: 3, conditions: conditions}
}

func slowSyncs(server int, from, length Time) condition {
	return condition{
		kind:   diskSpeed,
		server: server,
		from:   from,
		until:  conditionsEnd,
		length: length,
		steady: true,
	}
}

func onePause(server int, at, length Time) condition {
	return condition{kind: serverPauses, server: server, from: at, until: at + length}
}

func staysDown(server int) condition {
	return condition{kind: serverDown, server: server, until: conditionsEnd}
}

func TestComparisonIsRepeatable(t *testing.T) {
	t.Parallel()
	first := NewComparison(3).Run()
	require.NoError(t, first.Err)
	assert.Equal(t, first, NewComparison(3).Run())
}

// TestKnownConditions states where fast failover loses. A repair empties the losses of its row.
func TestKnownConditions(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name       string
		conditions []condition
		losses     []Figure
	}{
		{"no fault", nil, nil},
		{
			"the leader vanishes",
			[]condition{{kind: serverDown, server: 3, until: conditionsEnd, vanishes: true}},
			nil,
		},
		{
			"servers pause in turn, and a client dies",
			[]condition{
				{kind: clientDies, server: 1, length: 10 * Second},
				{
					kind:   serverPauses,
					server: inTurn,
					peer:   1,
					from:   100 * Millisecond,
					until:  conditionsEnd,
					length: 2500 * Millisecond,
					period: 3500 * Millisecond,
				},
			},
			nil,
		},
		{
			"a needed follower with a slow disk pauses",
			[]condition{
				staysDown(2), slowSyncs(1, 0, 1200*Millisecond), onePause(1, 7*Second, Second),
			},
			nil,
		},
		{
			"syncs become very slow, and the leader pauses",
			[]condition{slowSyncs(allServers, 0, 2200*Millisecond), onePause(3, 11*Second, Second)},
			nil,
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			v := threeServers(test.conditions...).Run()
			require.NoError(t, v.Err)
			t.Logf("fast %v, slow %v, election %v", v.Fast, v.Slow, v.Election)
			assert.ElementsMatch(t, test.losses, v.Losses)
		})
	}
}

func TestJudge(t *testing.T) {
	const ms = int64(Millisecond)
	for _, test := range []struct {
		name                 string
		figure               Figure
		fast, slow, election int64
		loses                bool
	}{
		{"fewer connections", lostConnections, 2, 3, 200 * ms, false},
		{"as many connections", lostConnections, 3, 3, 200 * ms, false},
		{"one more connection", lostConnections, 9, 8, 200 * ms, true},
		{"one more session", lostSessions, 1, 0, 200 * ms, true},
		{"one more request", failedRequests, 1, 0, 200 * ms, true},
		{"faster", writeGap, 600 * ms, 11_000 * ms, 200 * ms, false},
		{"a quarter slower", writeGap, 5000 * ms, 4000 * ms, 200 * ms, false},
		{"more than a quarter", writeGap, 5001 * ms, 4000 * ms, 200 * ms, true},
		{"one election", writeGap, 3600 * ms, 1000 * ms, 2600 * ms, false},
		{"more than an election", writeGap, 3601 * ms, 1000 * ms, 2600 * ms, true},
		{"allowances do not add", writeGap, 5100 * ms, 4000 * ms, 1000 * ms, true},
		{"a session ends a tick later", deadSession, 6000 * ms, 4000 * ms, 200 * ms, false},
		{"more than a tick", deadSession, 6001 * ms, 4000 * ms, 200 * ms, true},
		{"an election later", deadSession, 9000 * ms, 4000 * ms, 5000 * ms, false},
		{"a quarter later", deadSession, 40_000 * ms, 32_000 * ms, 200 * ms, false},
		{"within the promised limit", deadSession, 5000 * ms, 2000 * ms, 200 * ms, false},
		{"a session was not timed", deadSession, 40_000 * ms, 0, 200 * ms, false},
	} {
		var fast, slow Figures
		fast[test.figure], slow[test.figure] = test.fast, test.slow
		var want []Figure
		if test.loses {
			want = []Figure{test.figure}
		}
		a := allowances{election: Time(test.election), deadSession: 5 * Second}
		assert.Equal(t, want, a.judge(fast, slow), test.name)
	}
}

func TestLossNeedsTheMedians(t *testing.T) {
	none, one := Figures{}, Figures{lostSessions: 1}
	slow := []Figures{none, none, none}
	assert.Empty(t, allowances{}.confirmedLosses([]Figures{one, none, none}, slow))
	assert.Empty(t, allowances{}.confirmedLosses([]Figures{none, one, one}, slow))
	assert.Equal(t, []Figure{lostSessions},
		allowances{}.confirmedLosses([]Figures{one, none, one}, slow))
}

func TestElectionTimeFollowsTheQuorum(t *testing.T) {
	slow := slowSyncs(1, 0, Second)
	far := condition{kind: linkSpeed, server: 1, until: conditionsEnd, length: 50 * Millisecond}
	assert.Equal(t, 200*Millisecond, threeServers(slow, far).electionTime())
	assert.Equal(t, 4200*Millisecond, threeServers(slow, staysDown(2)).electionTime())
	assert.Equal(t, 600*Millisecond, threeServers(far, staysDown(2)).electionTime())
}

func TestPausesInTurn(t *testing.T) {
	c := threeServers(condition{
		kind:   serverPauses,
		server: inTurn,
		peer:   2,
		from:   Second,
		until:  8 * Second,
		length: 2 * Second,
		period: 3 * Second,
	})
	paused := map[Time]int{}
	for _, at := range c.changes() {
		isPaused := func(s serverState) bool { return s.paused }
		paused[at/Second] = 1 + slices.IndexFunc(c.stateAt(at), isPaused)
	}
	assert.Equal(t, map[Time]int{1: 2, 3: 0, 4: 3, 6: 0, 7: 1, 8: 0}, paused)
}

func TestDrawnConditionsEnd(t *testing.T) {
	for seed := range uint64(200) {
		c := NewComparison(seed)
		assert.LessOrEqual(t, slices.Max(c.changes()), conditionsEnd, "seed %d", seed)
		for _, s := range c.stateAt(conditionsEnd) {
			assert.False(t, s.down || s.paused || s.sync > 0, "seed %d", seed)
		}
	}
}

func TestShrinkKeepsNeededConditions(t *testing.T) {
	shrunk := shrinkConditions(NewComparison(1), func(c *Comparison) bool {
		has := func(index int) bool {
			isIt := func(x condition) bool { return x.index == index }
			return slices.ContainsFunc(c.conditions, isIt)
		}
		return has(1) && has(5) && (has(0) || !has(4)) // 0 can go only after 4
	})
	assert.Equal(t, "--compare-failover --seed 1 --faults '1,5'", shrunk.Args())
	again := NewComparison(1)
	again.Keep([]int{1, 5})
	assert.Equal(t, shrunk, again)
}

func TestShrinkKeepsTheLoss(t *testing.T) {
	lost := func(f Figure, n int64) *Verdict {
		v := &Verdict{Losses: []Figure{f}}
		v.Fast[f] = n
		return v
	}
	original, failed := lost(lostSessions, 4), &Verdict{Err: errors.New("seed 1: a check fails")}
	assert.True(t, lost(lostSessions, 2).reproduces(original, lostSessions))
	assert.False(t, lost(lostSessions, 1).reproduces(original, lostSessions))
	assert.False(t, lost(failedRequests, 4).reproduces(original, lostSessions))
	assert.False(t, failed.reproduces(original, lostSessions))
	assert.False(t, original.reproduces(failed, lostSessions))
	assert.True(t, failed.reproduces(failed, lostSessions))

	// Without its only condition, nothing is lost.
	original.Comparison = threeServers(staysDown(1))
	assert.Same(t, original, original.Shrink(lostSessions, 10))
}
