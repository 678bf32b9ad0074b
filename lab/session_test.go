package lab

import (
	"errors"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"
)

func newTestSession(t *testing.T, protocol string, servers int, cold bool) *Session {
	t.Helper()
	sc, err := Playground(servers, cold)
	if err != nil {
		t.Fatal(err)
	}
	s, err := NewSession(sc, protocol, 5)
	if err != nil {
		t.Fatal(err)
	}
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
		if run.Measures.Acked != 4 || len(run.Violations) > 0 {
			t.Errorf("%s: %+v %v", p, run.Measures, run.Violations)
		}
		leaders := 0
		for _, st := range states {
			if st.Serving && st.Leader == st.ID {
				leaders++
			}
			if !st.Up || len(st.Log) < 4 || st.Log[len(st.Log)-1].Epoch < st.Log[0].Epoch || !st.Log[0].Committed || len(st.Voters) != 5 {
				t.Errorf("%s: %+v", p, st)
			}
		}
		if leaders != 1 {
			t.Errorf("%s: %d leaders: %+v", p, leaders, states)
		}
	}
}

func TestSessionSteps(t *testing.T) {
	s := newTestSession(t, ZAB, 3, true)
	if n, err := s.Step(5); n != 0 || err != nil || s.Now() != Second {
		t.Errorf("nothing runs, and %d events happened until %d (%v)", n, s.Now(), err)
	}
	for id := 1; id <= 3; id++ {
		if err := s.Restart(id); err != nil {
			t.Fatal(err)
		}
	}
	_, since := s.Events(0)
	if n, err := s.Step(10); n < 10 || err != nil {
		t.Errorf("%d events (%v)", n, err)
	}
	if events, next := s.Events(since); len(events) < 10 || next != since+len(events) {
		t.Errorf("%d events after %d, then %d", len(events), since, next)
	}
}

func TestSessionRejectsBadInput(t *testing.T) {
	s := newTestSession(t, Raft, 3, false)
	_, readErr := s.ClientRead(1, "wildly")
	_, writeErr := s.ClientWrite(-1)
	for i, err := range []error{
		s.Crash(0, false), s.Restart(4), s.Cut(1, 1), s.Cut(1, 9), s.Heal(9, 1), s.SlowDisk(1, -1), s.SlowDisk(7, 1), readErr, writeErr,
	} {
		if err == nil {
			t.Errorf("%d: no error", i)
		}
	}
	if _, err := NewSession(s.w.sc, "chain", 1); err == nil {
		t.Error("an unknown protocol is accepted")
	}
	if _, err := Playground(99, false); err == nil {
		t.Error("99 servers are accepted")
	}
	if err := s.RunUntil(600 * Second); err != nil && !errors.Is(err, ErrSessionOver) {
		t.Error(err)
	}
}

func TestSessionReads(t *testing.T) {
	for _, p := range Protocols() {
		s := newTestSession(t, p, 3, false)
		if _, err := s.ClientWrite(0); err != nil {
			t.Fatal(err)
		}
		if err := s.RunUntil(50 * Millisecond); err != nil {
			t.Fatal(err)
		}
		for _, how := range []Strategy{ReadLocal, ReadLeader, ReadQuorum} {
			if _, err := s.ClientRead(s.w.leaderID(), how); err != nil {
				t.Fatal(err)
			}
		}
		if err := s.RunUntil(200 * Millisecond); err != nil {
			t.Fatal(err)
		}
		if m := s.Run().Measures; m.Reads != 3 || m.StaleReads != 0 {
			t.Errorf("%s: %+v", p, m)
		}
	}
}

// TestConcurrentQuorumReads sends a read to every server at the same time.
func TestConcurrentQuorumReads(t *testing.T) {
	for _, p := range Protocols() {
		s := newTestSession(t, p, 5, false)
		for id := 1; id <= 5; id++ {
			if _, err := s.ClientRead(id, ReadQuorum); err != nil {
				t.Fatal(err)
			}
		}
		if err := s.RunUntil(Second); err != nil {
			t.Fatal(err)
		}
		if n := s.Run().Measures.Reads; n != 5 {
			t.Errorf("%s: %d of 5 reads were answered", p, n)
		}
	}
}
