package lab

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
)

var crashTolerant = []string{ZAB, Raft, RaftPreVote, Paxos}

func lastAnswer(r *Run) (last Micros) {
	for _, c := range r.Commands {
		if c.Op == "write" && c.OK {
			last = max(last, c.Done)
		}
	}
	return last
}

func TestByzantineFaults(t *testing.T) {
	broken := func(t *testing.T, r *Run) { checkRange(t, r, "violations", r.Measures.ByzantineViolations, 1, 1000) }
	recovers := func(t *testing.T, r *Run) {
		checkRange(t, r, "violations", r.Measures.ByzantineViolations, 0, 0)
		checkRange(t, r, "new leaders", r.Measures.Leaders, 1, 2)
		checkRange(t, r, "last answer", lastAnswer(r), r.Duration-200*Millisecond, r.Duration)
	}
	for _, scenario := range []string{"byzantine-equivocates", "byzantine-forges", "byzantine-two-of-seven"} {
		forEachRun(t, scenario, crashTolerant, 2, broken)
		forEachRun(t, scenario, []string{PBFT}, 3, recovers)
	}
	forEachRun(t, "byzantine-mute", Protocols(), 2, recovers)
	forEachRun(t, "byzantine-too-many", Protocols(), 2, broken)
}

// TestCorrectServersDiverge checks that f+1 Byzantine servers make correct servers differ from each
// other, and not only from the Byzantine servers.
func TestCorrectServersDiverge(t *testing.T) {
	for _, p := range Protocols() {
		w := newTestSession(t, p, 4, false).w
		w.makeByzantine([]int{w.leaderID(), w.followers()[0]}, Equivocate)
		w.sendBurst(2)
		w.runUntil(w.now + 50*Millisecond)
		logs := map[string]bool{}
		for _, s := range w.servers {
			if st := s.state(); st.Byzantine == "" && st.Log[len(st.Log)-1].Committed {
				logs[fmt.Sprint(st.Log)] = true
			}
		}
		if len(logs) != 2 {
			t.Errorf("%s: the correct servers have committed %v", p, logs)
		}
	}
}

// TestRandomAndByzantineFaults adds a Byzantine server to the random faults. PBFT must stay safe
// and recover.
func TestRandomAndByzantineFaults(t *testing.T) {
	level.NeedLong(t)
	for seed := uint64(1); seed <= *randomSeeds; seed++ {
		text := fmt.Sprintf("servers 4\nat 200ms %s server %d", byzantineFaults[seed%3], 1+seed%4)
		sc, err := ParseScenario("random", randomScenario(seed)+text)
		require.NoError(t, err)
		r, err := Execute(sc, PBFT, seed, true)
		require.NoError(t, err)
		checkRun(t, r)
		if len(r.Violations)+len(r.ByzantineViolations) > 0 || lastAnswer(r) < 15*Second {
			t.Errorf("seed %d: last answer at %d, %v %v; want one after 15 s, and no violation",
				seed, lastAnswer(r), r.Violations, r.ByzantineViolations)
		}
	}
}

// TestCostsOfPaxosAndPBFT expects 3(n-1) and 2n(n-1) messages for a write, plus periodic ones.
func TestCostsOfPaxosAndPBFT(t *testing.T) {
	forEachRun(t, "steady", []string{Paxos}, 3, func(t *testing.T, r *Run) {
		checkRange(t, r, "messages a commit", r.Measures.MessagesPerCommit, 12, 13)
		checkRange(t, r, "round trips", r.Measures.RoundTrips, 0.85, 1.2)
	})
	forEachRun(t, "steady", []string{PBFT}, 3, func(t *testing.T, r *Run) {
		checkRange(t, r, "messages a commit", r.Measures.MessagesPerCommit, 40, 44)
		checkRange(t, r, "round trips", r.Measures.RoundTrips, 1.5, 1.5)
	})
}

func TestWarnings(t *testing.T) {
	for _, c := range []struct {
		scenario, protocol string
		servers            int
		want               string
	}{
		{"leader-crash", PBFT, 4, ""},
		{"cold-start", PBFT, 5, ""},
		{"reads-local", PBFT, 5, "2 of 5 faulty"},
		{"reads-local", PBFT, 7, ""},
		{"reads-local", Paxos, 5, ""},
		{"byzantine-forges", PBFT, 3, "3f + 1 = 4"},
		{"byzantine-too-many", PBFT, 4, "3f + 1 = 7"},
		{"byzantine-too-many", PBFT, 7, ""},
		{"membership", Paxos, 5, "membership is fixed"},
		{"reads-local", Etcd, 5, "default, which is quorum"},
		{"reads-local", ZooKeeper, 5, ""},
		{"reads-quorum", Etcd, 5, ""},
		{"reads-leader", Zebu, 5, "default, which is local"},
		{"split-votes", Zebu, 5, "use a tune line"},
		{"tuned-power", ZAB, 3, "tune lines apply only"},
		{"tuned-power", Etcd, 3, ""},
	} {
		sc, err := Lookup(c.scenario).WithServers(c.servers)
		require.NoError(t, err)
		got := strings.Join(Warnings(sc, c.protocol, 1), "\n")
		if !strings.Contains(got, c.want) || (c.want == "" && got != "") {
			t.Errorf("%+v: got the warnings %q, want %q", c, got, c.want)
		}
	}
}
