package sim

import (
	"flag"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
)

var (
	seedFlag  = flag.Uint64("sim.seed", 0, "run this seed only")
	seedsFlag = flag.Uint64("sim.seeds", 0, "number of seeds; 0: those of the level")
	fromFlag  = flag.Uint64("sim.from", 1, "the first seed, with -sim.seeds")
	traceFlag = flag.Bool("sim.trace", false, "show the trace of a scenario that fails")
	noiseFlag = flag.Uint64("sim.noise", 0, "give the scenarios other random numbers")
	lastFlag  = flag.Int("sim.last", 400, "number of trace lines to show after a failure; 0 for all")
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(800) // runs are short and keep little memory
	if os.Getenv("ZEBU_EARLY_COMMIT") == "true" {
		forcedEarlyCommit = math.MaxUint64
	}
	m.Run()
}

// describeFailure runs a seed again and prints the events before the failure.
func describeFailure(t *testing.T, seed uint64) {
	last := &Tail{Size: *lastFlag}
	r := Run(seed, last.Add)
	for _, line := range last.Lines() {
		t.Log(line)
	}
	t.Errorf("%v\nrerun: zebu sim --seed %d, or go test ./lab/sim -run TestSeeds -sim.seed=%d -v", r.Err, seed, seed)
}

// TestSeeds runs seeds until one fails.
func TestSeeds(t *testing.T) {
	t.Parallel()
	if *seedFlag != 0 {
		r := Run(*seedFlag, nil)
		t.Logf("seed %d: %v", *seedFlag, &r)
		if r.Err != nil {
			describeFailure(t, *seedFlag)
		}
		return
	}
	if *seedsFlag != 0 {
		runSeeds(t, *fromFlag, *fromFlag+*seedsFlag-1)
		return
	}
	switch {
	case level.Short():
		runSeeds(t, 1, shortSeeds)
	case level.Long():
		requireRareStates(t, runSeeds(t, 1, longSeeds))
	default:
		runSeeds(t, 1, seedsOfCI)
	}
}

// runSeeds runs a range of seeds, and returns the sums of their counts. A failure ends the test.
func runSeeds(t *testing.T, from, to uint64) map[string]int {
	runner := SeedRunner{From: from, To: to, Workers: runtime.GOMAXPROCS(0)}
	total := runner.Run()
	t.Log(total, total.Counts)
	if total.Err != nil {
		describeFailure(t, total.Failed)
		t.FailNow()
	}
	return total.Counts
}

// TestSameSeedSameRun checks that the simulation is deterministic.
func TestSameSeedSameRun(t *testing.T) {
	t.Parallel()
	for _, seed := range level.Cases([]uint64{2, 1, 3, 4, 5, 6, 7, 8}, 1) {
		a, b := Run(seed, nil), Run(seed, func(string, ...any) {})
		if a.Hash != b.Hash || a.Steps != b.Steps {
			t.Errorf("seed %d: hash %016x after %d events, then %016x after %d", seed, a.Hash, a.Steps, b.Hash, b.Steps)
		}
	}
}

// TestPlanFromArguments checks that the arguments for a smaller plan give the same plan again.
func TestPlanFromArguments(t *testing.T) {
	p := NewPlan(7)
	p.Keep([]int{0, 1})
	p.Noise, p.Options.Clients = 2, 1
	assert.Equal(t, "--seed 7 --noise 2 --faults '0,1' --clients 1", p.Args())
}

// TestWithoutFaults checks that an ensemble without faults serves at once and handles enough
// requests.
func TestWithoutFaults(t *testing.T) {
	o := DefaultOptions()
	w := NewWorld(1, o)
	w.Start()
	if !w.RunUntil(20*Second) || w.Err() != nil {
		t.Fatalf("the simulation stopped early or failed: %v", w.Err())
	}
	w.checkRecovery(true)
	r := w.result()
	t.Logf("%+v", r)
	require.NoError(t, r.Err)
	if len(w.check.epochStarts) != 1 || r.Replies < 1000 {
		t.Errorf("got %d epochs and %d replies, want 1 and at least 1000: %s",
			len(w.check.epochStarts), r.Replies, w.describe())
	}
}

// BenchmarkWorld measures the virtual time that one processor simulates in a second. It has three
// loads: five servers and ten clients that wait 20 ms, 200 ms or 2 s between requests.
func BenchmarkWorld(b *testing.B) {
	for _, think := range []Time{20 * Millisecond, 200 * Millisecond, 2 * Second} {
		b.Run(think.String(), func(b *testing.B) {
			o := DefaultOptions()
			o.Voters, o.Clients, o.Think, o.Tick, o.SessionTimeout = 5, 10, think, 2000, 10000
			w := NewWorld(1, o)
			w.Start()
			w.RunUntil(10 * Second)
			steps, commits := w.steps, len(w.check.committed)
			b.ResetTimer()
			for range b.N {
				if !w.RunUntil(w.now + Second) {
					b.Fatalf("the simulation stopped early: %v", w.Err())
				}
			}
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "virtual-s/s")
			b.ReportMetric(float64(w.steps-steps)/float64(b.N), "events/virtual-s")
			b.ReportMetric(float64(len(w.check.committed)-commits)/float64(b.N), "txns/virtual-s")
		})
	}
}
