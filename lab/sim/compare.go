package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Comparison is an ensemble and its conditions, which run with and without zebu.fastFailover.
type Comparison struct {
	Seed       uint64
	Noise      uint64 // selects other random values for what is no condition, such as latencies
	voters     int
	conditions []condition
}

// NewComparison draws the conditions of a seed.
func NewComparison(seed uint64) *Comparison {
	c := &Comparison{Seed: seed}
	c.voters, c.conditions = drawConditions(seed)
	return c
}

// Figure is something that the clients lose in a run. Less is better.
type Figure int

// The figures, the gravest first.
const (
	lostSessions Figure = iota
	deadSession         // from the death of a client to the end of its session; 0 if unknown
	writeGap            // the longest time without a write
	lostConnections
	failedRequests
	numFigures
)

func (f Figure) String() string {
	return [...]string{
		"lost sessions", "dead client's session", "time without a write", "lost connections",
		"failed requests",
	}[f]
}

// IsTime reports whether the values of the figure are a [Time], and not a count.
func (f Figure) IsTime() bool { return f == deadSession || f == writeGap }

// Figures has the value of each [Figure].
type Figures [numFigures]int64

// Verdict is the result of a [Comparison].
type Verdict struct {
	Comparison *Comparison
	Fast, Slow Figures  // with and without fast failover; medians if the runs were repeated
	Election   Time     // a shorter delay is no loss
	Losses     []Figure // by which fast failover loses, the gravest first
	Hash       uint64   // of all runs
	Err        error    // the first violation that a checker has found; there are no figures then
	runs       int
}

// pairsOfALoss is how many pairs of runs decide a loss, so that one unlucky run does not.
const pairsOfALoss = 3

// Run runs the ensemble with and without fast failover. If fast failover loses, it repeats both
// runs with other noise. A loss counts if the medians show it too.
func (c *Comparison) Run() *Verdict {
	v := &Verdict{Comparison: c, Election: c.electionTime()}
	a := allowances{election: v.Election, deadSession: c.deadSessionLimit()}
	var fast, slow []Figures
	for pair := range uint64(pairsOfALoss) {
		fast = append(fast, v.addRun(true, c.Noise+pair))
		slow = append(slow, v.addRun(false, c.Noise+pair))
		if v.Err != nil {
			return v
		}
		if len(a.judge(fast[0], slow[0])) == 0 {
			break
		}
	}
	v.Fast, v.Slow = medians(fast), medians(slow)
	v.Losses = a.confirmedLosses(fast, slow)
	return v
}

func (v *Verdict) addRun(fast bool, noise uint64) Figures {
	r := v.Comparison.runOnce(fast, noise, nil)
	v.runs++
	v.Hash = v.Hash*1099511628211 ^ r.w.hash
	if r.w.failure != "" && v.Err == nil {
		v.Err = fmt.Errorf("seed %d, noise %d, zebu.fastFailover=%t, at %v: %s",
			v.Comparison.Seed, noise, fast, r.w.now, r.w.failure)
	}
	return r.figures
}

// Trace repeats one run of the first pair, and calls trace for each line of its trace.
func (c *Comparison) Trace(fast bool, trace func(format string, args ...any)) {
	c.runOnce(fast, c.Noise, trace)
}

// allowances say what is no loss.
type allowances struct {
	election    Time // a shorter delay
	deadSession Time // a dead client's session that lasts no longer
}

// deadSessionLimit returns how long docs/protocol/sessions.md lets the dying client's session last.
// The first election gives it a full timeout, as in ZooKeeper, so that live clients can move.
func (c *Comparison) deadSessionLimit() Time {
	for _, x := range c.conditions {
		if x.kind == clientDies {
			return 2*x.length + defaultTick
		}
	}
	return 0
}

// confirmedLosses returns the losses that both the first pair of runs and the medians have.
func (a allowances) confirmedLosses(fast, slow []Figures) []Figure {
	confirmed := a.judge(medians(fast), medians(slow))
	return slices.DeleteFunc(a.judge(fast[0], slow[0]), func(f Figure) bool {
		return !slices.Contains(confirmed, f)
	})
}

func medians(runs []Figures) (m Figures) {
	for f := range m {
		var values []int64
		for _, run := range runs {
			values = append(values, run[f])
		}
		slices.Sort(values)
		m[f] = values[len(values)/2]
	}
	return m
}

// judge returns the figures by which fast failover loses. A count loses if it is higher. A time
// loses if it is longer by more than a quarter and by more than an election.
func (a allowances) judge(fast, slow Figures) (losses []Figure) {
	for f := range numFigures {
		var allowance int64
		if f.IsTime() {
			allowance = max(slow[f]/4, int64(a.election))
		}
		if f == deadSession {
			if slow[f] == 0 || fast[f] <= int64(a.deadSession) {
				continue
			}
			allowance = max(allowance, int64(defaultTick)) // sessions expire at ticks
		}
		if fast[f] > slow[f]+allowance {
			losses = append(losses, f)
		}
	}
	return losses
}

// electionTime returns how long an election takes when the conditions are at their worst. The
// servers that are up elect the leader with the fastest quorum.
func (c *Comparison) electionTime() Time {
	const fixed, steps = 200 * Millisecond, 4 // each step is a sync and a round trip
	var slowest Time
	for _, t := range c.changes() {
		states := c.stateAt(t)
		var byLeader []Time
		for _, leader := range states {
			var byFollower []Time
			for i, s := range states {
				if !s.down {
					byFollower = append(byFollower, max(leader.sync, s.sync)+2*leader.links[i])
				}
			}
			if !leader.down {
				slices.Sort(byFollower)
				byLeader = append(byLeader, byFollower[c.voters/2])
			}
		}
		slowest = max(slowest, slices.Min(byLeader))
	}
	return fixed + steps*slowest
}

// Shrink removes conditions as long as the loss by the figure f stays, or the error if v has one.
// It returns the verdict on the remaining conditions. No attempt begins after so many runs.
func (v *Verdict) Shrink(f Figure, runs int) *Verdict {
	best := v
	shrinkConditions(v.Comparison, func(less *Comparison) bool {
		if runs <= 0 {
			return false
		}
		next := less.Run()
		runs -= next.runs
		if !next.reproduces(v, f) {
			return false
		}
		best = next
		return true
	})
	return best
}

// reproduces reports whether v has the error of the original, or at least half of its loss by f.
// A much smaller loss often has another cause.
func (v *Verdict) reproduces(original *Verdict, f Figure) bool {
	if v.Err != nil || original.Err != nil {
		return errorKind(v.Err) == errorKind(original.Err)
	}
	return slices.Contains(v.Losses, f) &&
		2*(v.Fast[f]-v.Slow[f]) >= original.Fast[f]-original.Slow[f]
}

// shrinkConditions removes conditions, first many at a time, until accept refuses each removal.
func shrinkConditions(c *Comparison, accept func(*Comparison) bool) *Comparison {
	for n := len(c.conditions); n > 0; {
		before := len(c.conditions)
		for at := 0; at < len(c.conditions); {
			less, all := *c, c.conditions
			less.conditions = slices.Concat(all[:at], all[min(at+n, len(all)):])
			if accept(&less) {
				c = &less
			} else {
				at += n
			}
		}
		if n > 1 || len(c.conditions) == before {
			n /= 2
		}
	}
	return c
}

// Keep removes all conditions except those with the given numbers.
func (c *Comparison) Keep(numbers []int) {
	c.conditions = slices.DeleteFunc(c.conditions, func(x condition) bool {
		return !slices.Contains(numbers, x.index)
	})
}

// Args returns the arguments of "zebu sim" that run the comparison.
func (c *Comparison) Args() string {
	args := fmt.Sprintf("--compare-failover --seed %d", c.Seed)
	if c.Noise != 0 {
		args += fmt.Sprintf(" --noise %d", c.Noise)
	}
	if len(c.conditions) != len(NewComparison(c.Seed).conditions) {
		var kept []string
		for _, x := range c.conditions {
			kept = append(kept, fmt.Sprint(x.index))
		}
		args += fmt.Sprintf(" --faults '%s'", strings.Join(kept, ","))
	}
	return args
}

// Lines describes the ensemble, and then each condition with its number, in the order of time.
func (c *Comparison) Lines() []string {
	lines := []string{fmt.Sprintf("%d servers, and server %[1]d leads at first", c.voters)}
	byTime := func(a, b condition) int { return cmp.Compare(a.from, b.from) }
	for _, x := range slices.SortedStableFunc(slices.Values(c.conditions), byTime) {
		lines = append(lines, x.String())
	}
	return lines
}
