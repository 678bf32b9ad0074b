package sim

import (
	"fmt"
	"runtime/debug"
	"sync"
	"time"
)

// SeedRunner runs simulations with consecutive seeds, in parallel, until one fails.
type SeedRunner struct {
	From, To uint64    // the first and last seed; To is 0 for no limit
	Until    time.Time // when to stop, unless zero
	Workers  int
	// Progress, if not nil, is called after every seed, by one goroutine at a time.
	Progress func(*Totals)
}

// Totals are the combined results of many runs.
type Totals struct {
	Seeds int
	// Misses is the number of nodes whose history was too complex to check in time.
	Steps, Commits, Replies, Misses int
	Virtual                         Time
	Counts                          map[string]int
	Recovery                        Time   // the longest one
	Slowest                         uint64 // the seed of the run with the longest recovery
	Elapsed                         time.Duration
	Failed                          uint64 // the smallest failed seed, if Err is not nil
	Err                             error  // the error of that run
}

func (t *Totals) add(seed uint64, r *Result) {
	t.Seeds++
	t.Steps += r.Steps
	t.Commits += r.Commits
	t.Replies += r.Replies
	t.Misses += r.Unsearched
	t.Virtual += r.Virtual
	for what, n := range r.Counts {
		t.Counts[what] += n
	}
	if r.Recovery > t.Recovery {
		t.Recovery, t.Slowest = r.Recovery, seed
	}
	if r.Err != nil && (t.Err == nil || seed < t.Failed) {
		t.Failed, t.Err = seed, r.Err
	}
}

func (t *Totals) String() string {
	text := fmt.Sprintf("%d seeds, %.1f virtual hours, %d events, %d transactions, %d replies in "+
		"%v (%.0f virtual seconds per second)",
		t.Seeds, float64(t.Virtual)/float64(3600*Second), t.Steps, t.Commits, t.Replies,
		t.Elapsed.Round(time.Second),
		float64(t.Virtual)/float64(Second)/max(t.Elapsed.Seconds(), 0.001))
	if t.Slowest == 0 { // all runs so far have failed
		return text
	}
	return text + fmt.Sprintf("; the slowest recovery took %v, in seed %d", t.Recovery, t.Slowest)
}

// Run runs the simulations.
func (s *SeedRunner) Run() *Totals {
	t := &Totals{Counts: map[string]int{}}
	start := time.Now()
	run := func(seed uint64) Result { return Run(seed, nil) }
	forEachSeed(s, run, func(seed uint64, r Result) bool {
		t.add(seed, &r)
		t.Elapsed = time.Since(start)
		if s.Progress != nil {
			s.Progress(t)
		}
		return t.Err == nil
	})
	return t
}

// Compare runs the [Comparison] of each seed, also after one has failed. It calls report in place
// of Progress, by one goroutine at a time.
func (s *SeedRunner) Compare(report func(*Verdict)) {
	run := func(seed uint64) *Verdict { return NewComparison(seed).Run() }
	forEachSeed(s, run, func(_ uint64, v *Verdict) bool {
		report(v)
		return true
	})
}

// forEachSeed calls run in parallel, and collect for one result at a time. No more seeds begin when
// collect has returned false.
func forEachSeed[R any](s *SeedRunner, run func(uint64) R, collect func(uint64, R) bool) {
	defer debug.SetGCPercent(debug.SetGCPercent(800)) // runs are short and keep little memory
	next, stopped := s.From, false
	var mu sync.Mutex
	take := func() (seed uint64, ok bool) {
		mu.Lock()
		defer mu.Unlock()
		pastLast := s.To != 0 && next > s.To
		timeIsUp := !s.Until.IsZero() && time.Now().After(s.Until)
		if stopped || pastLast || timeIsUp {
			return 0, false
		}
		next++
		return next - 1, true
	}
	var all sync.WaitGroup
	for range max(1, s.Workers) {
		all.Go(func() {
			for {
				seed, ok := take()
				if !ok {
					return
				}
				r := run(seed)
				mu.Lock()
				if !collect(seed, r) {
					stopped = true
				}
				mu.Unlock()
			}
		})
	}
	all.Wait()
}
