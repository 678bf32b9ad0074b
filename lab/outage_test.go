package lab

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func parsed(t *testing.T, text string) *Scenario {
	t.Helper()
	sc, err := ParseScenario("s", text)
	require.NoError(t, err)
	return sc
}

func recorded(t *testing.T, sc *Scenario, protocol string) *Run {
	t.Helper()
	r, err := Execute(sc, protocol, 1, true)
	require.NoError(t, err)
	return r
}

func TestOutagesNameTheirFaults(t *testing.T) {
	r := recorded(t, parsed(t, `duration 4s
		at 100ms disk follower 1 x2
		at 500ms pause leader for 400ms
		at 500ms call leader old
		at 2s crash down
		at 2s crash follower 1
		at 2s power leader
		at 2100ms disk follower 1 x2
		at 3900ms power leader`), ZAB)
	require.Len(t, r.Outages, 3)
	pause, power, last := r.Outages[0], r.Outages[1], r.Outages[2]
	assert.Equal(t, r.Marks[1:2], pause.Faults)
	assert.InDelta(t, 400e3, float64(pause.To-pause.From), 10e3, "the same leader returns")
	assert.Equal(t, r.Marks[4:6], power.Faults)
	assert.Equal(t, 2*Second, power.From)
	assert.Equal(t, power.To-power.From, r.Measures.TimeToLeader)
	assert.True(t, last.Unfinished)
	assert.Equal(t, 100*Millisecond, r.Measures.Leaderless)
}

func TestOutageBeginsWithAQuorum(t *testing.T) {
	for name, faults := range map[string]int{"one-by-one": 0, "cold-start": 1} {
		r := recorded(t, Lookup(name), Raft)
		require.Len(t, r.Outages, 1, name)
		assert.Equal(t, 1200*Millisecond, r.Outages[0].From, name)
		assert.True(t, r.Outages[0].AfterQuorum, name)
		assert.Len(t, r.Outages[0].Faults, faults, name)
	}
}

func TestPrimaryThatCommitsIsNoOutage(t *testing.T) {
	assert.Empty(t, recorded(t, Lookup("byzantine-too-many"), PBFT).Outages)
	outages := recorded(t, Lookup("byzantine-equivocates"), PBFT).Outages
	require.Len(t, outages, 1)
	assert.Equal(t, 300*Millisecond, outages[0].From)
}

func TestRunRecordsOnlyWhatHappened(t *testing.T) {
	isMember := func(e Event) bool { return e.Kind == Member }
	assert.False(t, slices.ContainsFunc(recorded(t, Lookup("lag-long"), Raft).Events, isMember))
	assert.True(t, slices.ContainsFunc(recorded(t, Lookup("membership"), Raft).Events, isMember))
	r := recorded(t, parsed(t, "duration 9ms\nat 1ms crash server 2\nat 2ms power server 2"), ZAB)
	assert.Equal(t, "at 2ms power server 2: no server", r.Marks[1].Text)
}
