package lab

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
)

// execute runs an embedded scenario.
func execute(t *testing.T, scenario, protocol string, seed uint64, record bool) *Run {
	t.Helper()
	sc := Lookup(scenario)
	require.NotNil(t, sc, "no scenario %q", scenario)
	r, err := Execute(sc, protocol, seed, record)
	require.NoError(t, err)
	for _, v := range r.Violations {
		t.Errorf("%s, %s, seed %d: %s", scenario, protocol, seed, v)
	}
	return r
}

// digest returns a hash of everything in a run.
func digest(t *testing.T, r *Run) [sha256.Size]byte {
	t.Helper()
	h := sha256.New()
	require.NoError(t, json.NewEncoder(h).Encode(r))
	return [sha256.Size]byte(h.Sum(nil))
}

// TestSameSeedSameRun runs every scenario twice, in parallel with the other scenarios.
func TestSameSeedSameRun(t *testing.T) {
	for _, sc := range level.Cases(Scenarios(), 3) {
		t.Run(sc.Name, func(t *testing.T) {
			t.Parallel()
			for _, p := range Protocols() {
				first, second := execute(t, sc.Name, p, 7, true), execute(t, sc.Name, p, 7, true)
				checkRun(t, first)
				events, same := first.Events, slices.Equal(first.Events, second.Events)
				first.Events, second.Events = nil, nil // encoding them takes longer than the run
				if !same || digest(t, first) != digest(t, second) {
					t.Errorf("%s: two runs with one seed differ", p)
				}
				if sc.Duration <= Second && slices.Equal(events, execute(t, sc.Name, p, 8, true).Events) {
					t.Errorf("%s: the seed makes no difference", p)
				}
			}
		})
	}
}

// TestRecordingChangesNothing checks that the measures do not depend on recording.
func TestRecordingChangesNothing(t *testing.T) {
	for _, p := range append(Protocols(), Systems()...) {
		a, b := execute(t, "divergence", p, 3, true).Measures, execute(t, "divergence", p, 3, false).Measures
		if a != b {
			t.Errorf("%s: %+v with events, %+v without", p, a, b)
		}
	}
}

// TestGuarantees checks in every run that there are no violations, and that acknowledged writes are
// committed.
func TestGuarantees(t *testing.T) {
	level.NeedLong(t)
	for _, sc := range Scenarios() {
		t.Run(sc.Name, func(t *testing.T) {
			t.Parallel()
			for _, p := range append(Protocols(), Systems()...) {
				for seed := range uint64(2) {
					r := execute(t, sc.Name, p, 100+seed, true)
					checkRun(t, r)
				}
			}
		})
	}
}

func checkRun(t *testing.T, r *Run) {
	t.Helper()
	for _, c := range r.Commands {
		if c.Op == "write" && c.OK && c.Fate != Committed && len(r.ByzantineViolations) == 0 {
			t.Errorf("%s, %s, seed %d: command %d was acknowledged and is %s: %s", r.Scenario, r.Protocol, r.Seed, c.ID, c.Fate, c.Why)
		}
		if c.Op == "write" && (c.Fate == "" || c.Why == "") {
			t.Errorf("%s, %s, seed %d: command %d has no fate, or no reason", r.Scenario, r.Protocol, r.Seed, c.ID)
		}
	}
	sent := map[int64]bool{}
	at := Micros(0)
	for _, e := range r.Events {
		if e.At < at || e.At > r.Duration {
			t.Fatalf("%s, %s: event at %d after one at %d", r.Scenario, r.Protocol, e.At, at)
		}
		at = e.At
		switch e.Kind {
		case Send:
			sent[e.Msg] = true
		case Recv, Lost:
			if !sent[e.Msg] && e.At > 50*Millisecond && (e.At < r.SkipUntil || e.At > r.SkipUntil+50*Millisecond) {
				t.Errorf("%s, %s: message %d arrived at %d and was not sent", r.Scenario, r.Protocol, e.Msg, e.At)
			}
		}
	}
}

func TestMaxEvents(t *testing.T) {
	sc := Lookup("leader-crash")
	sweep := func(limit int) *Run {
		sc.MaxEvents = limit
		r, _, err := Sweep(sc, ZAB, 1, 1, func() {})
		require.NoError(t, err)
		return r
	}
	whole, cut, none := sweep(0), sweep(50), sweep(-1)
	assert.Empty(t, none.Events)
	assert.Empty(t, none.Commands)
	assert.Zero(t, whole.CutFrom)
	assert.Equal(t, whole.Events[:50], cut.Events[:50])
	assert.Positive(t, cut.CutFrom)
	assert.Equal(t, slices.DeleteFunc(whole.Events[50:], func(e Event) bool { return e.Kind.frequent() }),
		cut.Events[50:], "the rare events stay")
	assert.Equal(t, []Measures{whole.Measures, whole.Measures}, []Measures{cut.Measures, none.Measures})
}

// TestSweepIsDeterministic checks that the result of a series does not depend on the order in which
// runs end.
func TestSweepIsDeterministic(t *testing.T) {
	_, a, err := Sweep(Lookup("leader-power"), RaftPreVote, 1, 8, func() {})
	require.NoError(t, err)
	_, b, _ := Sweep(Lookup("leader-power"), RaftPreVote, 1, 8, func() {})
	assert.Equal(t, b.Stats, a.Stats, "the statistics differ")
	assert.Equal(t, 8, a.Seeds)
	assert.Zero(t, a.Violations)
}

func TestAggregate(t *testing.T) {
	var runs []Run
	for i := range 100 {
		runs = append(runs, Run{Scenario: "s", Protocol: "p", Measures: Measures{TimeToLeader: Micros(100 - i), RoundTrips: -1}})
	}
	s := Aggregate(runs)
	at := slices.IndexFunc(s.Stats, func(st Stat) bool { return st.Name == "timeToLeader" })
	require.GreaterOrEqual(t, at, 0)
	assert.Equal(t, Stat{"timeToLeader", "time to a leader", "us", 100, 50, 99, 1, 100, 0, false, false},
		s.Stats[at])
	if slices.ContainsFunc(s.Stats, func(st Stat) bool { return st.Name == "roundTrips" }) {
		t.Error("the series has a measure that no run has")
	}
}

// TestOtherSizes runs ensembles with other sizes than five.
func TestOtherSizes(t *testing.T) {
	for _, n := range []int{1, 3, 7} {
		sc, err := Lookup("leader-power").WithServers(n)
		require.NoError(t, err)
		for _, p := range append(Protocols(), Systems()...) {
			r, err := Execute(sc, p, 1, true)
			require.NoError(t, err)
			checkRun(t, r)
			assert.NotZero(t, r.Measures.Acked, "%d servers, %s", n, p)
			assert.Empty(t, r.Violations, "%d servers, %s", n, p)
		}
	}
	_, err := Lookup("one-by-one").WithServers(3)
	assert.Error(t, err, "a scenario with server 5 runs with three")
}

func TestHealIncludesSpares(t *testing.T) {
	sc, err := ParseScenario("s",
		"spares 2\nat 1ms isolate server 6\nat 2ms heal\nat 3ms isolate server 6")
	require.NoError(t, err)
	s, err := NewSession(sc, ZAB, 1)
	require.NoError(t, err)
	err = s.RunUntil(2 * Millisecond)
	require.NoError(t, err, "cuts after the step heal")
	assert.Empty(t, s.Cuts(), "cuts after the step heal")
	err = errors.Join(s.RunUntil(3*Millisecond), s.Heal(0, 0))
	require.NoError(t, err, "cuts after Heal")
	assert.Empty(t, s.Cuts(), "cuts after Heal")
}
