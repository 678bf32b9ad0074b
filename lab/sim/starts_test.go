package sim

import (
	"iter"
	"runtime/debug"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/replica"
	"zebu/test/harness/level"
	"zebu/test/tools/mutant"
)

// start is a state from which scenarios begin. An event may leave something behind in a process
// that only the next event shows, and a new ensemble has nothing of that sort.
type start struct {
	name  string
	reach func(s *script) // begins and ends with all servers serving
}

var starts = []start{
	{"new", func(*script) {}},
	{"after elections without a write", (*script).electTwice},
	{"after a return to the same leader", (*script).returnToLeader},
	{"after a snapshot", (*script).sendSnapshots},
}

// electTwice restarts the leader, and makes it the leader again when another one has served.
func (s *script) electTwice() {
	leader, epoch := s.currentLeader(), s.check.epoch
	leader.Crash(false)
	if hasQuorum(s.config, ids(s.others(leader))) {
		s.awaitServers(epoch)
	}
	leader.start()
	s.awaitServers(epoch)
	s.await("service", s.allServing)
	s.makeLeader(leader)
}

// returnToLeader breaks the link of each learner in turn.
func (s *script) returnToLeader() {
	for _, h := range s.others(s.currentLeader()) {
		s.reconnect(h)
	}
}

func (s *script) reconnect(h *Host) {
	changes := h.roleChanges
	s.breakLink(h)
	s.await("its return", func() bool { return h.roleChanges > changes && s.isSettled() })
}

// sendSnapshots replaces the state of each running server with a leader's snapshot. A server
// without which there is no leader restarts from its own snapshot instead.
func (s *script) sendSnapshots() {
	first := s.currentLeader()
	for _, h := range append(s.others(first), first) {
		if !hasQuorum(s.config, ids(s.others(h))) {
			s.restartFromSnapshot(h)
			continue
		}
		if h.leads() {
			mayLead := func(o *Host) bool { return o != h && canLead(s.config, o.id) }
			s.makeLeader(s.hosts[slices.IndexFunc(s.hosts, mayLead)])
		}
		installed := s.check.counts["snapshots installed"]
		s.hooks.packet = func(_ *Host, p *proto.QuorumPacket) {
			if p.Type == proto.PacketAckEpoch { // as from a server that needs a snapshot
				p.Zxid, p.Data = -1, proto.AppendInt32(nil, -1)
			}
		}
		s.reconnect(h)
		s.hooks.packet = nil
		if s.check.counts["snapshots installed"] == installed {
			s.t.Fatalf("server %d has got no snapshot, want one", h.id)
		}
	}
	s.makeLeader(first)
}

func (s *script) restartFromSnapshot(h *Host) {
	h.store.Log().Roll()
	_, err := h.history.Snapshot(h.rep.Image())
	require.NoError(s.t, err)
	h.Crash(false)
	h.start()
	s.await("service", s.isSettled)
}

// makeLeader transfers the leadership to h.
func (s *script) makeLeader(h *Host) {
	s.t.Helper()
	if old := s.currentLeader(); old != h {
		old.input(func() { old.m.Call(&replica.Call{Transfer: &replica.Transfer{To: h.id}}) })
	}
	s.await("the leader", func() bool { return h.leads() && s.allServing() })
}

// trial is the test that a scenario gets from TestScenarios. With any other test, a scenario begins
// with a new ensemble and runs all its variants.
type trial struct {
	testing.TB
	start int // the index in starts
	step  int // it runs one of so many variants
}

func trialOf(t testing.TB) trial {
	if x, ok := t.(trial); ok {
		return x
	}
	return trial{TB: t, step: 1}
}

// reachStart brings a new ensemble into the starting state of its trial.
func (s *script) reachStart() {
	s.t.Helper()
	if x := trialOf(s.t); x.start > 0 {
		// A snapshot without znodes looks like a lost history, so its server could not take over.
		for _, c := range s.clients[:min(1, len(s.clients))] {
			s.write(c, s.o.Keys-1)
		}
		s.await("the logs", s.isSettled)
		starts[x.start].reach(s)
		s.await("the logs", s.isSettled)
		clear(s.check.counts)
	}
}

// isSettled reports whether all clients are connected, and all transactions are on all disks.
func (s *script) isSettled() bool {
	writes := func(h *Host) bool { return h.writing }
	return s.ready() && s.isIdle() && !slices.ContainsFunc(s.hosts, writes)
}

// needsNewEnsemble skips a scenario unless it begins with a new ensemble.
func needsNewEnsemble(t testing.TB) {
	if trialOf(t).start > 0 {
		t.SkipNow()
	}
}

// variants yields the numbers below n that a scenario tries, as seeds or as points for a fault.
// There is at least one. Each starting state has others.
func variants(t testing.TB, n uint64) iter.Seq[uint64] {
	x := trialOf(t)
	step := min(uint64(x.step), n)
	return func(yield func(uint64) bool) {
		for i := uint64(x.start) % step; i < n && yield(i); i += step {
		}
	}
}

// untilNoFault calls try with 0, 1, 2 and so on, or with the variants of its trial, until it
// reports that the point for its fault was not reached. There must be some such points.
func untilNoFault(t testing.TB, least int, try func(point int) bool) {
	t.Helper()
	for point := range variants(t, 1<<20) {
		reached := try(int(point))
		switch {
		case t.Failed():
			t.Fatalf("with the fault at point %d", point)
		case !reached && int(point) < least:
			t.Fatalf("got at most %d points for a fault, want at least %d", point, least)
		case !reached:
			return
		}
	}
}

// TestScenarios runs all scenarios from each starting state. The short level gives each scenario
// one of these states, and tries only some of its variants.
func TestScenarios(t *testing.T) {
	t.Parallel()
	fromNew, fromOthers := 1, 9
	switch {
	case level.Short():
		fromNew, fromOthers = 13, 13
	case level.Long():
		fromOthers = 2
	}
	isShort := level.Short()
	for i, d := range scenarios {
		for _, name := range d.bugs {
			assert.True(t, mutant.Known(name), "scenario %q lists the unknown bug %s", d.id, name)
		}
		run := func(t *testing.T, n int) {
			defer func() { // so that the other scenarios still run
				if p := recover(); p != nil {
					t.Errorf("panic: %v\n%s", p, debug.Stack())
				}
			}()
			step := fromOthers
			if n == 0 {
				step = fromNew
			}
			d.run(trial{t, n, step})
		}
		t.Run(d.id, func(t *testing.T) {
			t.Parallel()
			if isShort {
				runFromOneStart(t, i%len(starts), run)
				return
			}
			for n, start := range starts {
				t.Run(start.name, func(t *testing.T) {
					t.Parallel()
					run(t, n)
				})
			}
		})
	}
}

// runFromOneStart runs a scenario from starts[n], or from a new ensemble if it skips that state.
func runFromOneStart(t *testing.T, n int, run func(*testing.T, int)) {
	for _, n := range []int{n, 0} {
		isSkipped := false
		t.Run(starts[n].name, func(t *testing.T) {
			defer func() { isSkipped = t.Skipped() }()
			run(t, n)
		})
		if !isSkipped {
			return
		}
	}
	t.Error("the scenario has skipped its starting states")
}
