package lab

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// forEachRun runs a scenario with several seeds and calls a check for each run.
func forEachRun(t *testing.T, scenario string, protocols []string, seeds uint64, check func(t *testing.T, r *Run)) {
	t.Helper()
	for _, p := range protocols {
		for seed := uint64(1); seed <= seeds; seed++ {
			check(t, execute(t, scenario, p, seed, true))
		}
	}
}

var (
	onlyZAB      = []string{ZAB}
	raftVariants = []string{Raft, RaftPreVote}
	zabAndRaft   = []string{ZAB, Raft, RaftPreVote}
)

func checkRange[T int | int64 | float64 | Micros](t *testing.T, r *Run, what string, v, low, high T) {
	t.Helper()
	if v < low || v > high {
		t.Errorf("%s, %s, seed %d: %s is %v, expected %v to %v", r.Scenario, r.Protocol, r.Seed, what, v, low, high)
	}
}

// TestCosts checks the number of messages, round trips and syncs of a write. ZAB sends PROPOSAL,
// ACK and COMMIT for each follower. Raft, as in etcd, sends an append and its response, twice: the
// second append contains the new commit index. Both need one round trip, and a sync on every
// server.
func TestCosts(t *testing.T) {
	forEachRun(t, "steady", zabAndRaft, 3, func(t *testing.T, r *Run) {
		low := 12.0
		if r.Protocol != ZAB {
			low = 16
		}
		checkRange(t, r, "messages a commit", r.Measures.MessagesPerCommit, low, low+2.5)
		checkRange(t, r, "syncs a commit", r.Measures.FsyncsPerCommit, 4.8, 5.2)
		checkRange(t, r, "round trips", r.Measures.RoundTrips, 0.85, 1.15)
		checkRange(t, r, "elections", r.Measures.Elections, 0, 0)
	})
}

func TestSharedSyncs(t *testing.T) {
	forEachRun(t, "saturated", zabAndRaft, 1, func(t *testing.T, r *Run) {
		checkRange(t, r, "syncs a commit", r.Measures.FsyncsPerCommit, 0.05, 1)
		checkRange(t, r, "writes a second", r.Measures.Throughput, 5000, 50000)
	})
}

// TestOneByOne starts servers one after the other. The third one completes a quorum and has the
// greatest id, so it becomes the leader. It stays the leader when the fourth and fifth server
// start.
func TestOneByOne(t *testing.T) {
	forEachRun(t, "one-by-one", onlyZAB, 5, func(t *testing.T, r *Run) {
		var leaders []int
		for _, e := range r.Events {
			if e.Kind == Serve && e.Name == "leads" {
				leaders = append(leaders, e.Server)
			}
		}
		assert.Equal(t, []int{3}, leaders, "seed %d", r.Seed)
	})
	forEachRun(t, "one-by-one", raftVariants, 5, func(t *testing.T, r *Run) { checkRange(t, r, "leaders", r.Measures.Leaders, 1, 1) })
}

// TestFailureDetection checks how failures are detected. ZAB's servers detect a killed leader by
// its closed connections. Raft's servers do not watch connections. No protocol detects a machine
// without power before the timeout.
func TestFailureDetection(t *testing.T) {
	forEachRun(t, "leader-crash", onlyZAB, 5, func(t *testing.T, r *Run) {
		checkRange(t, r, "time to a leader", r.Measures.TimeToLeader, 5*Millisecond, 60*Millisecond)
	})
	forEachRun(t, "leader-crash", raftVariants, 5, func(t *testing.T, r *Run) {
		checkRange(t, r, "time to a leader", r.Measures.TimeToLeader, 800*Millisecond, 4*Second)
	})
	forEachRun(t, "leader-power", zabAndRaft, 5, func(t *testing.T, r *Run) {
		checkRange(t, r, "time to a leader", r.Measures.TimeToLeader, 800*Millisecond, 4*Second)
		checkRange(t, r, "elections", r.Measures.Elections, 1, 3)
	})
}

// burstOutcomes counts the final states of the writes of a burst. These are not repeated.
func burstOutcomes(r *Run) map[Fate]int {
	fates := map[Fate]int{}
	for _, c := range r.Commands {
		if c.Client == 1 {
			fates[c.Fate]++
		}
	}
	return fates
}

// TestInFlight checks which proposals survive the leader. ZAB's election prefers the longest
// history, so it keeps every entry that a follower has. Raft keeps it if that follower wins.
// Entries that only the old leader has are removed.
func TestInFlight(t *testing.T) {
	forEachRun(t, "in-flight-one", onlyZAB, 10, func(t *testing.T, r *Run) {
		if f := burstOutcomes(r); f[Committed] != 3 {
			t.Errorf("seed %d: %v, want 3 committed", r.Seed, f)
		}
	})
	for _, p := range raftVariants {
		kept, cut := 0, 0
		forEachRun(t, "in-flight-one", []string{p}, 20, func(t *testing.T, r *Run) {
			switch f := burstOutcomes(r); {
			case f[Committed] == 3:
				kept++
			case f[CutOff] == 3:
				cut++
			default:
				t.Errorf("%s, seed %d: %v", p, r.Seed, f)
			}
		})
		if kept == 0 || cut == 0 {
			t.Errorf("%s: kept in %d runs, cut in %d: expected both to happen", p, kept, cut)
		}
	}
	forEachRun(t, "in-flight-none", zabAndRaft, 5, func(t *testing.T, r *Run) {
		if f := burstOutcomes(r); f[CutOff] != 5 {
			t.Errorf("%s, seed %d: %v; want 5 cut off", r.Protocol, r.Seed, f)
		}
		checkRange(t, r, "entries cut", r.Measures.Cut, 5, 5)
		if r.Protocol == ZAB {
			checkRange(t, r, "TRUNCs", r.Measures.Truncs, 1, 1)
		}
	})
}

// TestKnownToOne checks that the next leader has a write that only the old leader and its client
// knew to be committed.
func TestKnownToOne(t *testing.T) {
	forEachRun(t, "known-to-one", zabAndRaft, 5, func(t *testing.T, r *Run) {
		var last *Command
		for i := range r.Commands {
			if c := &r.Commands[i]; c.OK && c.Done < 600*Millisecond {
				last = c
			}
		}
		if last == nil || last.Done < 500*Millisecond || last.Fate != Committed {
			t.Fatalf("%s, seed %d: %+v; want a commit after 500 ms", r.Protocol, r.Seed, last)
		}
		// Only the old leader knew it before the next one was elected.
		for _, e := range r.Events {
			if e.Kind == Commit && e.Index >= last.Index && e.At > last.Sent && e.At < Second && e.Server != last.Server {
				t.Errorf("%s, seed %d: server %d knew of %d at %d", r.Protocol, r.Seed, e.Server, e.Index, e.At)
			}
		}
	})
}

// TestCatchUp checks that a learner receives a few missing entries one by one, but a snapshot if
// there are many.
func TestCatchUp(t *testing.T) {
	forEachRun(t, "lag-short", zabAndRaft, 3, func(t *testing.T, r *Run) {
		checkRange(t, r, "snapshots", r.Measures.Snaps, 0, 0)
		if r.Protocol == ZAB {
			checkRange(t, r, "DIFFs", r.Measures.Diffs, 1, 1)
		}
	})
	forEachRun(t, "lag-long", zabAndRaft, 2, func(t *testing.T, r *Run) { checkRange(t, r, "snapshots", r.Measures.Snaps, 1, 1) })
	forEachRun(t, "divergence", zabAndRaft, 3, func(t *testing.T, r *Run) {
		checkRange(t, r, "entries cut", r.Measures.Cut, 10, 1000)
		if r.Protocol == ZAB { // TRUNC works only within one epoch
			checkRange(t, r, "snapshots", r.Measures.Snaps, 1, 2)
		} else {
			checkRange(t, r, "snapshots", r.Measures.Snaps, 0, 0)
			checkRange(t, r, "rejected appends", r.Measures.Probes, 1, 5)
		}
	})
}

// TestStaleReads checks that local reads can be stale. The checks of each run ensure that quorum
// reads never are. In the minority, quorum reads get no answer.
func TestStaleReads(t *testing.T) {
	forEachRun(t, "reads-local", raftVariants, 3, func(t *testing.T, r *Run) { checkRange(t, r, "stale reads", r.Measures.StaleReads, 20, 200) })
	forEachRun(t, "reads-leader", []string{Raft}, 3, func(t *testing.T, r *Run) { checkRange(t, r, "stale reads", r.Measures.StaleReads, 20, 300) })
	forEachRun(t, "reads-lagging", zabAndRaft, 2, func(t *testing.T, r *Run) { checkRange(t, r, "stale reads", r.Measures.StaleReads, 20, 60) })
	forEachRun(t, "clock-skew", zabAndRaft, 2, func(t *testing.T, r *Run) { checkRange(t, r, "stale reads", r.Measures.StaleReads, 20, 400) })
	forEachRun(t, "clock-skew", []string{Zebu}, 5, func(t *testing.T, r *Run) { checkRange(t, r, "stale reads", r.Measures.StaleReads, 0, 0) })
	forEachRun(t, "reads-quorum", zabAndRaft, 5, func(t *testing.T, r *Run) {
		checkRange(t, r, "stale reads", r.Measures.StaleReads, 0, 0)
		checkRange(t, r, "reads", r.Measures.Reads, 100, 300)
	})
}

// TestDisruption checks that a server that returns, or receives nothing, replaces the leader in
// plain Raft, but not in ZAB or with PreVote.
func TestDisruption(t *testing.T) {
	for _, scenario := range []string{"flapping", "deaf"} {
		forEachRun(t, scenario, []string{Raft}, 3, func(t *testing.T, r *Run) {
			checkRange(t, r, "leaders", r.Measures.Leaders, 1, 5)
			checkRange(t, r, "longest wait", r.Measures.Unavailable, 300*Millisecond, 6*Second)
		})
		forEachRun(t, scenario, []string{ZAB, RaftPreVote}, 3, func(t *testing.T, r *Run) {
			checkRange(t, r, "leaders", r.Measures.Leaders, 0, 0)
			checkRange(t, r, "longest wait", r.Measures.Unavailable, 0, 20*Millisecond)
		})
	}
	forEachRun(t, "partial", []string{ZAB, RaftPreVote}, 3, func(t *testing.T, r *Run) { checkRange(t, r, "leaders", r.Measures.Leaders, 0, 0) })
}

// TestSlowDisks checks that a commit waits only for the fastest quorum of disks. In Raft, clients
// still wait for a slow disk of the leader, because the leader applies entries only after it has
// written them.
func TestSlowDisks(t *testing.T) {
	for _, scenario := range []string{"slow-disk-leader", "slow-disk-follower"} {
		forEachRun(t, scenario, zabAndRaft, 2, func(t *testing.T, r *Run) {
			checkRange(t, r, "commit latency", r.Measures.CommitLatency.P99, Millisecond, 5*Millisecond)
		})
	}
	forEachRun(t, "slow-disk-leader", raftVariants, 2, func(t *testing.T, r *Run) {
		checkRange(t, r, "write latency", r.Measures.AckLatency.P99, 15*Millisecond, 60*Millisecond)
	})
}

// TestMembership adds a sixth server and removes a follower and the leader. In the end the sixth
// votes and the other two do not. In ZAB, the new configuration names the next leader.
func TestMembership(t *testing.T) {
	forEachRun(t, "membership", zabAndRaft, 5, func(t *testing.T, r *Run) {
		last := ""
		for _, e := range r.Events {
			if e.Kind == Member && e.Server == 6 {
				last = e.Note
			}
		}
		if n := len("voters [2 3 4 6]"); len(last) != n {
			t.Errorf("%s, seed %d: server 6 knows of %s", r.Protocol, r.Seed, last)
		}
		if r.Protocol == ZAB {
			checkRange(t, r, "time to a leader", r.Measures.TimeToLeader, 1, 100*Millisecond)
		}
	})
}

// TestSplitVotes uses short random timeouts. Raft then sometimes needs several terms to elect a
// leader. In ZAB all servers agree on one candidate.
func TestSplitVotes(t *testing.T) {
	split := 0
	forEachRun(t, "split-votes", []string{Raft}, 20, func(_ *testing.T, r *Run) {
		if r.Measures.Elections > 1 {
			split++
		}
	})
	assert.NotZero(t, split, "no vote was split in 20 runs")
	forEachRun(t, "split-votes", onlyZAB, 10, func(t *testing.T, r *Run) { checkRange(t, r, "elections", r.Measures.Elections, 1, 1) })
}

func TestColdStart(t *testing.T) {
	forEachRun(t, "cold-start", zabAndRaft, 3, func(t *testing.T, r *Run) {
		checkRange(t, r, "leaders", r.Measures.Leaders, 1, 2)
		checkRange(t, r, "time to a leader", r.Measures.TimeToLeader, 1, 3*Second)
	})
}
