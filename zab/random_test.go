package zab

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/test/harness/level"
)

var (
	seeds = flag.Int("zab.seeds", 2000, "number of random runs")
	seed  = flag.Int64("zab.seed", -1, "one random run, with its trace")
)

// TestRandom runs ensembles with random faults. Then it ends the faults and waits until all servers
// are equal. A failure names its seed; to repeat it: go test ./zab -run TestRandom -zab.seed N
func TestRandom(t *testing.T) {
	if *seed >= 0 {
		var trace strings.Builder
		failure := randomRun(uint64(*seed), bugs{}, &trace)
		t.Log("\n" + trace.String())
		assert.Empty(t, failure)
		return
	}
	runs := *seeds
	if level.Short() {
		runs /= 10
	}
	for s := range runs {
		require.Empty(t, randomRun(uint64(s), bugs{}, nil), "seed %d", s)
	}
}

// TestRandomFindsBugs adds known bugs to the simulated environment, and checks that the test
// notices them.
func TestRandomFindsBugs(t *testing.T) {
	for name, b := range map[string]bugs{
		"writes reported before they are durable":  {unsynced: true},
		"memory without the log's tail":            {staleMemory: true},
		"writes of an old role":                    {lateWrites: true},
		"snapshot installed before NEWLEADER":      {earlySnap: true},
		"truncation that does nothing":             {keepTail: true},
		"truncation of too much":                   {truncateExtra: true},
		"accepted epoch not written":               {forgetEpoch: true},
		"current epoch not written":                {forgetEnter: true},
		"NEWLEADER before the end of the history":  {swapCommits: true},
		"transaction left out of a link's packets": {skipProposal: true},
		"corruption that is not recorded":          {forgetCorruption: true},
	} {
		t.Run(name, func(t *testing.T) {
			for s := range 5 * *seeds {
				if failure := randomRun(uint64(s), b, nil); failure != "" {
					t.Logf("seed %d: %s", s, failure)
					return
				}
			}
			t.Error("not noticed")
		})
	}
}

type faultInjector struct {
	*world
	*rand.Rand
	proposed int
	corrupts bool
}

func randomRun(seed uint64, b bugs, trace *strings.Builder) string {
	r := rand.New(rand.NewPCG(seed, 7))
	voters, observers := []proto.ServerID{1, 2, 3}, []proto.ServerID{}
	if r.IntN(3) == 0 {
		voters = append(voters, 4, 5)
	}
	if r.IntN(2) == 0 {
		observers = append(observers, 8, 9)
	}
	c := &faultInjector{world: newWorld(voters, observers), Rand: r}
	c.size = 1 + r.IntN(4)
	c.bugs = b
	c.window = int(seed%4) * 30 // a transaction counts about 35
	for _, h := range c.hosts {
		h.plain = (seed>>(h.id+1))%4 == 0
	}
	c.corrupts = r.IntN(3) == 0
	if lazy := r.IntN(4); lazy > 0 {
		c.lazy = func() bool { return c.IntN(4) < lazy }
	}
	if trace != nil {
		c.trace = func(format string, args ...any) { fmt.Fprintf(trace, format+"\n", args...) }
	}
	for step := 0; step < 400 && c.failure == ""; step++ {
		c.step()
	}
	if c.failure == "" {
		c.converge()
	}
	return c.failure
}

func (f *faultInjector) any() *host { return f.hosts[f.IntN(len(f.hosts))] }

// step does one random thing.
func (f *faultInjector) step() {
	h := f.any()
	f.handle(h)
	h = f.any()
	switch n := f.IntN(100); {
	case n < 50:
		if len(f.links) > 0 {
			l := f.links[f.IntN(len(f.links))]
			down := f.IntN(2) == 0
			for range 1 + f.IntN(4) {
				if slices.Contains(f.links, l) {
					f.deliverOne(l, down)
				}
			}
		}
	case n < 72:
		f.persist(h, 1+f.IntN(3))
	case n < 82:
		f.proposeAtRandom()
	case n < 84:
		if s := h.learnerMaster(); s != nil && !h.ended {
			learner := f.any().id
			f.trace("--- %d>%d is congested", h.id, learner)
			s.Congested(learner)
			f.flush(h)
		}
		f.proposeAtRandom()
	case n < 94:
		f.join(h)
	case n < 95:
		f.trace("--- time")
		f.advanceTime(f.timing.Tick / 2 * proto.Millis(1+f.IntN(4)))
	case n < 96:
		if h.learner != nil && h.serving && !h.observer && h.master == nil {
			f.trace("--- %d serves observers", h.id)
			f.serveObservers(h)
		}
	case n < 97:
		if len(f.links) > 0 {
			l := f.links[f.IntN(len(f.links))]
			f.trace("--- cut %d>%d", l.leader.id, l.learner.id)
			f.close(l)
		}
	case n < 98 && f.IntN(3) == 0:
		if h.leader != nil && h.serving {
			to := f.any()
			f.trace("--- %d transfers leadership to %d: %v", h.id, to.id, h.leader.TransferLeadership(to.id))
		}
	case n < 99:
		if h.up {
			f.trace("--- crash %d", h.id)
			f.crash(h)
			if f.corrupts && f.mayCorrupt(h) {
				f.corrupt(h)
			}
		} else {
			f.start(h)
		}
	default:
		f.snapshot(h)
	}
}

// mayCorrupt reports whether the other servers are still a quorum without h.
func (f *faultInjector) mayCorrupt(h *host) bool {
	whole := f.config.Voters()
	for _, o := range f.hosts {
		if o == h || o.disk.incomplete {
			whole.Remove(o.id)
		}
	}
	return f.config.Verifier().HasQuorum(whole)
}

func (f *faultInjector) start(h *host) {
	f.startHost(h)
	f.trace("--- start %d: accepted %d, current %d, %s", h.id, h.disk.accepted, h.disk.current, hist(h.memory))
}

func (f *faultInjector) proposeAtRandom() {
	for _, h := range f.hosts {
		if h.leader != nil && h.serving {
			f.proposed++
			f.handle(h)
			if !h.serving {
				continue
			}
			f.trace("--- %d proposes %d", h.id, f.proposed)
			if err := f.propose(h, fmt.Sprint(f.proposed)); err != nil {
				f.fail("%v", err)
			}
		}
	}
}

// join lets a server that is looking follow a leader, or lead. It often chooses the best server, as
// elections do, and sometimes any.
func (f *faultInjector) join(h *host) {
	if !h.up {
		f.start(h)
	}
	if !h.looking() {
		return
	}
	var leaders []*host
	best := h
	for _, o := range f.hosts {
		if (o.leader != nil && !o.ended) || (h.observer && o.master != nil) {
			leaders = append(leaders, o)
		}
		if o.looking() && !o.observer && (best.observer || hasHigherVote(o, best)) {
			best = o
		}
	}
	switch {
	case len(leaders) > 0 && f.IntN(20) > 0:
		leader := leaders[f.IntN(len(leaders))]
		f.trace("--- %d follows %d", h.id, leader.id)
		f.follow(h, leader)
	case !h.observer && !h.disk.incomplete && (best == h || f.IntN(4) == 0):
		f.trace("--- %d leads", h.id)
		f.lead(h)
	}
}

func hasHigherVote(a, b *host) bool {
	if a.disk.incomplete != b.disk.incomplete {
		return b.disk.incomplete
	}
	if a.disk.current != b.disk.current {
		return a.disk.current > b.disk.current
	}
	if x, y := a.disk.last(), b.disk.last(); x != y {
		return x > y
	}
	return a.id > b.id
}

// converge ends all faults. All servers must then serve the same state.
func (f *faultInjector) converge() {
	f.trace("--- heal")
	f.lazy = nil
	for _, h := range f.hosts {
		f.handle(h)
	}
	for _, h := range f.hosts {
		if !h.up {
			f.start(h)
		}
	}
	for round := 0; round < 200 && f.failure == ""; round++ {
		f.runUntilIdle()
		if f.equal() {
			return
		}
		f.elect()
		if round%20 == 19 {
			f.advanceTime(f.timing.Tick / 2)
		}
	}
	if f.failure == "" {
		var b strings.Builder
		for _, h := range f.hosts {
			fmt.Fprintf(&b, "\nserver %d: leader %t, learner %t, serving %t, %s", h.id, h.leader != nil, h.learner != nil, h.serving, hist(h.memory))
		}
		f.fail("no agreement after healing:%s", b.String())
	}
}

// elect ends all epochs that make no progress, and lets all servers follow the best one.
func (f *faultInjector) elect() {
	var leader, best *host
	for _, h := range f.hosts {
		if h.leader != nil && h.serving {
			leader = h
		}
		if !h.observer && (best == nil || hasHigherVote(h, best)) {
			best = h
		}
	}
	// As in ZooKeeper, a server that has accepted a later epoch than the leader's can join only in
	// the next epoch.
	stuck := leader != nil && slices.ContainsFunc(f.hosts, func(h *host) bool { return h.disk.accepted > leader.leader.Epoch() })
	if leader == nil || stuck {
		for _, h := range f.hosts {
			f.crash(h)
			f.start(h)
		}
		f.lead(best)
		leader = best
	}
	for _, h := range f.hosts {
		if h != leader && h.leader != nil && !h.serving {
			f.crash(h)
			f.start(h)
		}
		if h != leader && h.looking() {
			f.follow(h, leader)
		}
	}
}

// runUntilIdle carries packets and performs writes until none are left.
func (f *faultInjector) runUntilIdle() {
	for moved := true; moved && f.failure == ""; {
		moved = false
		for _, h := range f.hosts {
			if len(h.writes) > 0 {
				f.persist(h, len(h.writes))
				moved = true
			}
		}
		for _, l := range slices.Clone(f.links) {
			for slices.Contains(f.links, l) && len(l.toLeader)+len(l.toLearner) > 0 {
				f.deliverOne(l, len(l.toLearner) > 0)
				moved = true
			}
		}
	}
}

func (f *faultInjector) equal() bool {
	for _, h := range f.hosts {
		if !h.serving || !slices.EqualFunc(h.memory, f.committed, sameTxn) ||
			!slices.EqualFunc(h.disk.history(), f.committed, sameTxn) {
			return false
		}
	}
	return true
}
