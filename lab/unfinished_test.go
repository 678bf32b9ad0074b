package lab

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// sweepText runs a scenario of three servers, and returns its statistics by name.
func sweepText(t *testing.T, protocol string, seeds int, text string) map[string]Stat {
	t.Helper()
	sc, err := ParseScenario("test", "servers 3\n"+text)
	require.NoError(t, err)
	_, series, err := Sweep(sc, protocol, 1, seeds, func() {})
	require.NoError(t, err)
	require.Empty(t, series.Violated)
	stats := map[string]Stat{}
	for _, st := range series.Stats {
		stats[st.Name] = st
	}
	return stats
}

// A short scenario gives the values of a long one, or lower bounds of them.
func TestUnfinishedRunsAreCounted(t *testing.T) {
	const text = "writers 1 every 100ms\nat 200ms~300ms power leader\nduration "
	long := sweepText(t, RaftPreVote, 20, text+"6s")
	for _, duration := range []string{"1s", "1600ms", "1900ms"} {
		short := sweepText(t, RaftPreVote, 20, text+duration)
		for _, name := range []string{"timeToLeader", "unavailable"} {
			got, want := short[name], long[name]
			assert.Zero(t, want.Unfinished, name)
			assert.Equal(t, 20, got.N, name)
			assert.NotZero(t, got.Unfinished, name)
			assert.True(t, got.P99AtLeast, name)
			assert.LessOrEqual(t, got.Median, want.Median, name)
			assert.True(t, got.MedianAtLeast || got.Median == want.Median, "%+v, want %+v", got, want)
		}
	}
}

func TestEndlessOutage(t *testing.T) {
	for _, p := range []string{ZAB, Raft, RaftPreVote, Paxos} {
		for _, load := range []string{"closed think 100ms", "every 100ms once", "every 1s"} {
			stats := sweepText(t, p, 1, "duration 15s\nreaders 1 quorum every 100ms\n"+
				"at 1s crash followers\nwriters 1 "+load)
			for _, name := range []string{"timeToLeader", "unavailable", "ackLatency.p99", "readLatency.p50"} {
				assert.True(t, stats[name].MedianAtLeast, "%s, %s: %s", p, load, name)
			}
			assert.Greater(t, stats["timeToLeader"].Median, 13e6, "%s, %s", p, load)
			assert.Greater(t, stats["unavailable"].Median, 12.9e6, "%s, %s", p, load)
		}
	}
}

func TestSecondOutageIsUnfinished(t *testing.T) {
	stats := sweepText(t, Raft, 1, "writers 1 every 20ms\nat 0s power leader\nat 4900ms power leader")
	assert.True(t, stats["timeToLeader"].MedianAtLeast)
	assert.True(t, stats["unavailable"].MedianAtLeast)
	assert.InDelta(t, 5, stats["unanswered"].Median, 1)
}

func TestOutageEndsWithoutElection(t *testing.T) {
	for _, p := range Protocols() {
		st := sweepText(t, p, 1, "duration 1s\nat 0s isolate leader\nat 300ms heal")["timeToLeader"]
		assert.Zero(t, st.Unfinished, p)
		assert.InDelta(t, 300e3, st.Median, 10e3, p)
	}
}

func TestRequestsInFlightAreNoOutage(t *testing.T) {
	for name, st := range sweepText(t, ZAB, 3, "duration 200ms\nwriters 5 closed\nreaders 2 quorum") {
		assert.Zero(t, st.Unfinished, name)
	}
}

// The time in which no client writes is no outage, but the outage may have lasted into it.
func TestWritersStopDuringOutage(t *testing.T) {
	for _, load := range []string{"every 100ms", "every 300ms spread", "closed think 300ms"} {
		st := sweepText(t, Raft, 5, "duration 8s\nat 0s crash all\nat 1s start all\n"+
			"writers 1 every 100ms from 7s\nwriters 1 "+load+" once until 900ms")["unavailable"]
		assert.Equal(t, 5, st.Unfinished, load)
		assert.Less(t, st.Max, 1e6, load)
	}
}

func TestStepsWithoutLeaderAreCounted(t *testing.T) {
	const text = "duration 1s\nat 0s crash leader\nat 500ms crash leader"
	assert.Zero(t, sweepText(t, ZAB, 1, text)["missedLeader"].Max)
	assert.InDelta(t, 1, sweepText(t, Raft, 1, text)["missedLeader"].Max, 0)
}

func TestWriterWithoutRetriesFindsNewLeader(t *testing.T) {
	st := sweepText(t, ZAB, 3, "duration 2s\nwriters 1 every 100ms once\nat 0s crash leader")
	assert.Zero(t, st["unavailable"].Unfinished)
}

// Writes that are lost, or wait for a dead server, do not extend an outage that has ended.
func TestOvertakenWritesAreNoOutage(t *testing.T) {
	const start = "servers 3\nleader 1\nduration 9s\nat 1s crash leader\n"
	for _, writers := range []string{"1 every 100ms home 2", "3 every 100ms"} {
		for _, p := range Systems() {
			st := sweepText(t, p, 3, start+"writers "+writers+" spread once timeout 5s until 4s")["unavailable"]
			assert.Zero(t, st.Unfinished, "%s: %s", p, writers)
			assert.Less(t, st.Max, 2.5e6, "%s: %s", p, writers)
		}
	}
}

// Writes that are slow for good are no outage, although earlier ones were fast.
func TestOutageEndsAfterLastingSlowdown(t *testing.T) {
	for _, load := range []string{"3 every 200ms spread once", "1 closed"} {
		for _, p := range []string{ZooKeeper, Zebu} {
			stats := sweepText(t, p, 3, "duration 60s\nfsync 5ms\nat 1s disk all x200\n"+
				"at 5s crash leader\nat 6s start down\nwriters "+load+" timeout 20s")
			assert.Zero(t, stats["unavailable"].Unfinished, "%s: %s", p, load)
			assert.Zero(t, stats["unanswered"].Max, "%s: %s", p, load)
		}
	}
}

// Writes that have waited for the end of one outage do not make the next one look normal.
func TestSecondStallIsUnfinished(t *testing.T) {
	st := sweepText(t, Zebu, 3, "duration 6s\nfsync 5ms\nwriters 5 closed think 1s timeout 20s\n"+
		"at 500ms pause all for 3500ms\nat 4500ms disk all x1000")["unavailable"]
	assert.Equal(t, 3, st.Unfinished)
}

// Successive stalls are no lasting slowdown, even if no fast write is between them.
func TestThirdStallIsUnfinished(t *testing.T) {
	for _, p := range []string{ZooKeeper, Zebu} {
		st := sweepText(t, p, 10, "duration 12s\nfsync 5ms\nwriters 1 closed timeout 20s\n"+
			"at 1s pause all for 4s\nat 5003ms pause all for 4s\nat 9003ms disk all x1000")["unavailable"]
		assert.Equal(t, 10, st.Unfinished, p)
	}
}

// No write is sent and answered after the last fault, so only earlier ones show the slowdown.
func TestLateFaultKeepsTheSlowdown(t *testing.T) {
	st := sweepText(t, Zebu, 5, "duration 60s\nfsync 5ms\nwriters 1 closed timeout 20s\n"+
		"at 1s disk all x200\nat 5s crash leader\nat 6s start down\nat 59s crash follower 1")["unavailable"]
	assert.Zero(t, st.Unfinished)
}
