package lab

import (
	"errors"
	"reflect"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func newTestSession(t *testing.T, protocol string, servers int, cold bool) *Session {
	t.Helper()
	sc, err := Playground(servers, cold)
	require.NoError(t, err)
	s, err := NewSession(sc, protocol, 5)
	require.NoError(t, err)
	return s
}

// runActions runs the same actions in a new session and returns the results.
func runActions(t *testing.T, protocol string) (*Run, []State) {
	t.Helper()
	s := newTestSession(t, protocol, 5, false)
	leader := s.w.leaderID()
	for range 3 {
		_, err := s.ClientWrite(0)
		require.NoError(t, err)
	}
	require.NoError(t, s.RunUntil(100*Millisecond))
	require.NoError(t, s.Crash(leader, true))
	require.NoError(t, s.RunUntil(3*Second))
	_, err := s.ClientWrite(0)
	require.NoError(t, err)
	require.NoError(t, s.Cut(1, 2))
	require.NoError(t, s.Cut(1, 2))
	require.NoError(t, s.Restart(leader))
	require.NoError(t, s.RunUntil(4*Second))
	require.NoError(t, s.Heal(0, 0))
	require.NoError(t, s.RunUntil(8*Second))
	return s.Run(), s.State()
}

func TestSession(t *testing.T) {
	for _, p := range Protocols() {
		run, states := runActions(t, p)
		again, statesAgain := runActions(t, p)
		if digest(t, run) != digest(t, again) || !reflect.DeepEqual(states, statesAgain) {
			t.Errorf("%s: the same calls lead to different runs", p)
		}
		checkRun(t, run)
		assert.EqualValues(t, 4, run.Measures.Acked, p)
		assert.Empty(t, run.Violations, p)
		leaders := 0
		for _, st := range states {
			if st.Serving && st.Leader == st.ID {
				leaders++
			}
			assert.True(t, st.Up, "%s: %+v", p, st)
			require.GreaterOrEqual(t, len(st.Log), 4, "%s: %+v", p, st)
			assert.GreaterOrEqual(t, st.Log[len(st.Log)-1].Epoch, st.Log[0].Epoch, "%s: %+v", p, st)
			assert.True(t, st.Log[0].Committed, "%s: %+v", p, st)
			assert.Len(t, st.Voters, 5, "%s: %+v", p, st)
		}
		if leaders != 1 {
			t.Errorf("%s: %d leaders: %+v, want 1", p, leaders, states)
		}
	}
}

func TestSessionRejectsBadInput(t *testing.T) {
	s := newTestSession(t, Raft, 3, false)
	_, readErr := s.ClientRead(1, "wildly")
	_, writeErr := s.ClientWrite(-1)
	for i, err := range []error{
		s.Crash(0, false), s.Restart(4), s.Cut(1, 1), s.Cut(1, 9), s.Heal(9, 1), s.SlowDisk(1, -1), s.SlowDisk(7, 1), readErr, writeErr,
	} {
		assert.Error(t, err, "%d: no error", i)
	}
	_, err := NewSession(s.w.sc, "chain", 1)
	assert.Error(t, err, "an unknown protocol is accepted")
	_, err = Playground(99, false)
	assert.Error(t, err, "99 servers are accepted")
	if err := s.RunUntil(600 * Second); err != nil && !errors.Is(err, ErrSessionOver) {
		t.Errorf("got %v, want nil or ErrSessionOver", err)
	}
}

func TestSessionReads(t *testing.T) {
	for _, p := range append(Protocols(), Systems()...) {
		s := newTestSession(t, p, 3, false)
		_, err := s.ClientWrite(0)
		require.NoError(t, err)
		require.NoError(t, s.RunUntil(50*Millisecond))
		for _, how := range []Strategy{ReadLocal, ReadLeader, ReadQuorum} {
			_, err := s.ClientRead(s.w.leaderID(), how)
			require.NoError(t, err)
		}
		require.NoError(t, s.RunUntil(200*Millisecond))
		m := s.Run().Measures
		assert.EqualValues(t, 3, m.Reads, p)
		assert.Zero(t, m.StaleReads, p)
	}
}

// TestConcurrentQuorumReads sends a read to every server at the same time.
func TestConcurrentQuorumReads(t *testing.T) {
	for _, p := range append(Protocols(), Systems()...) {
		s := newTestSession(t, p, 5, false)
		for id := 1; id <= 5; id++ {
			_, err := s.ClientRead(id, ReadQuorum)
			require.NoError(t, err)
		}
		require.NoError(t, s.RunUntil(Second))
		if n := s.Run().Measures.Reads; n != 5 {
			t.Errorf("%s: %d of 5 reads were answered", p, n)
		}
	}
}

// With these seeds, no server's id is its number in the scenario.
func TestSessionUsesTheScenariosNumbers(t *testing.T) {
	sc := parsed(t, "servers 3\nleader 1\nduration 100ms\nwriters 1 every 20ms spread home 2")
	for seed := uint64(1); seed <= 2; seed++ {
		s, err := NewSession(sc, ZAB, seed)
		require.NoError(t, err)
		require.NoError(t, s.RunUntil(Second))
		want, err := Execute(sc, ZAB, seed, true)
		require.NoError(t, err)
		assert.Equal(t, digest(t, want), digest(t, s.Run()))

		s, err = NewSession(sc, ZAB, seed)
		require.NoError(t, err)
		assert.Equal(t, 1, s.State()[1].Leader)
		_, since := s.Events(0)
		_, writeErr := s.ClientWrite(1)
		_, readErr := s.ClientRead(1, ReadLocal)
		require.NoError(t, errors.Join(writeErr, readErr, s.SlowDisk(1, 2), s.MakeByzantine(1, Mute),
			s.Cut(1, 2), s.Heal(1, 2), s.Crash(1, true)))
		events, _ := s.Events(since)
		for _, e := range events {
			assert.Equal(t, 1, e.Server, "%+v", e)
		}
		assert.Equal(t, 1, s.Run().Commands[1].Server)
		assert.False(t, s.State()[0].Up)
		require.NoError(t, s.Isolate(1))
		assert.ElementsMatch(t, [][2]int{{1, 2}, {1, 3}, {2, 1}, {3, 1}}, s.Cuts())
	}
}

func TestSessionLimits(t *testing.T) {
	for text, want := range map[string]string{
		"servers 7\n\nspares 3":                 "line 3: the page runs at most 9 servers",
		"writers 600 closed\nreaders 401 local": "line 2: the page runs at most 1000 clients",
		"\nsize 2000":                           "line 2: the page runs a size of at most 1024",
	} {
		_, err := NewSession(parsed(t, text), ZAB, 1)
		assert.ErrorContains(t, err, want)
	}
	// Reads without an answer cause no events. PBFT's warnings need a run of their own.
	s, err := NewSession(parsed(t, "cold\nreaders 1000 local every 1us\nat 4s start all"), PBFT, 1)
	require.NoError(t, err)
	assert.Empty(t, s.Warnings())
	assert.ErrorIs(t, s.RunUntil(Second), ErrSessionOver)
	assert.Len(t, s.Run().Commands, maxSessionCommands)

	s = newTestSession(t, ZAB, 3, false)
	s.w.actions = maxSessionActions
	assert.ErrorIs(t, s.RunUntil(Second), ErrSessionOver)
}

// A session checks its limits only between steps, so a step must do little.
func TestStepActsOnceOnEachServer(t *testing.T) {
	events := func(step string) []Event {
		return recorded(t, parsed(t, "duration 2ms\nat 1ms link "+step), ZAB).Events
	}
	assert.Equal(t, events("leader others - all x2"), events("leader all all - all follower 1 x2"))
}
