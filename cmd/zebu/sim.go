package main

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"zebu/cmd/zebu/internal/simrun"
	"zebu/internal/text/ui"
	"zebu/lab/sim"
)

// simFlags select the ensembles to simulate.
type simFlags struct {
	seed, noise        uint64
	seeds              string
	minutes            float64
	options            simrun.Options
	workers            int
	output             outputFlag
	faults             string
	sizes              map[string]*int
	hasSeed, hasFaults bool // --seed and --faults were given
	compare            bool
}

func newSimCommand() *cobra.Command {
	f := &simFlags{sizes: map[string]*int{}}
	cmd := &cobra.Command{
		Use:   "sim",
		Short: "Test simulated ensembles with random faults",
		Long: `Run whole ensembles with clients and random faults. Network, disks and clocks are
simulated; the servers run production code. The seed determines the ensemble, the
faults and all other random choices, so the same seed always gives the same run.
Every step is checked. At the end all faults are repaired, and every client must be
served again.`,
		Example: `  zebu sim --minutes 10              # new seeds for 10 minutes, on all CPUs
  zebu sim --seeds 1..1000           # these seeds
  zebu sim --seed 42                 # one seed; prints a hash of all events
  zebu sim --seed 42 --shrink        # finds a smaller run that fails
  zebu sim --compare-failover --seeds 1..100   # with and without fast failover`,
		Args: maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			f.hasSeed, f.hasFaults = cmd.Flags().Changed("seed"), cmd.Flags().Changed("faults")
			return f.run(cmd)
		},
	}
	flags := cmd.Flags()
	flags.Uint64Var(&f.seed, "seed", 0, "run this seed")
	flags.StringVar(&f.seeds, "seeds", "", "run these seeds: A..B, or A.. for no upper bound")
	flags.Float64Var(&f.minutes, "minutes", 0, "run new seeds for this many minutes")
	flags.BoolVar(&f.options.Shrink, "shrink", false,
		"reduce a failing run to fewer faults, servers and clients, or a loss to fewer conditions")
	flags.IntVar(&f.options.ShrinkRuns, "shrink-runs", 3000, "maximum number of runs for --shrink")
	flags.IntVar(&f.options.LastSteps, "last", 60,
		"number of steps to print from the end of a failing run; 0 prints all")
	flags.IntVar(&f.workers, "workers", runtime.GOMAXPROCS(0),
		"number of seeds to run in parallel")
	flags.Uint64Var(&f.noise, "noise", 0,
		"with --seed: select other latencies and other random values")
	flags.StringVar(&f.faults, "faults", "",
		"with --seed: run only these faults or conditions, as comma-separated numbers")
	flags.StringVar(&f.options.EtcdHistory, "etcd-history", "",
		"with --seed: write the requests and responses of the etcd clients to this file, as JSON")
	flags.BoolVar(&f.compare, "compare-failover", false,
		"run each seed with and without zebu.fastFailover, and report where it is worse")
	flags.BoolVar(&f.options.Trace, "trace", false,
		"with --compare-failover and --seed: print the steps of both runs")
	f.output.add(cmd, "text", " (the text then goes to standard error)")
	for _, s := range sim.NewPlan(1).Sizes() {
		f.sizes[s.Name] = flags.Int(s.Name, -1,
			"with --seed: override the number derived from the seed")
	}
	return cmd
}

// check refuses flags that would have no effect.
func (f *simFlags) check(given func(flag string) bool) error {
	if f.hasSeed && (given("seeds") || given("minutes")) {
		return errors.New("--seed cannot be combined with --seeds or --minutes")
	}
	forPlans := append(slices.Sorted(maps.Keys(f.sizes)), "etcd-history")
	if i := slices.IndexFunc(forPlans, given); i >= 0 && f.compare {
		return fmt.Errorf("--%s cannot be combined with --compare-failover", forPlans[i])
	}
	if f.options.Trace && !f.compare {
		return errors.New("--trace needs --compare-failover")
	}
	forOneSeed := slices.Concat(forPlans, []string{"noise", "faults", "trace"})
	if i := slices.IndexFunc(forOneSeed, given); i >= 0 && !f.hasSeed {
		return fmt.Errorf("--%s needs --seed", forOneSeed[i])
	}
	return nil
}

func (f *simFlags) run(cmd *cobra.Command) error {
	if err := f.check(cmd.Flags().Changed); err != nil {
		return usage(cmd, err)
	}
	out := cmd.OutOrStdout()
	if f.output.json() {
		out, f.options.JSON = cmd.ErrOrStderr(), out
	}
	if f.hasSeed && f.compare {
		c := sim.NewComparison(f.seed)
		c.Noise = f.noise
		if err := f.selectFaults(c.Keep); err != nil {
			return usage(cmd, err)
		}
		return f.options.Compare(out, c)
	}
	if f.hasSeed {
		p, err := f.plan()
		if err != nil {
			return usage(cmd, err)
		}
		return f.options.Run(out, p)
	}
	runner := sim.SeedRunner{From: 1, Workers: f.workers}
	var err error
	switch {
	case f.seeds != "":
		if runner.From, runner.To, err = seedRange(f.seeds); err != nil {
			return usage(cmd, err)
		}
	case f.minutes > 0:
		// Different seeds from those of the last run.
		runner.From = uint64(time.Now().Unix()) % 1_000_000 * 1000
	default:
		return usage(cmd, errors.New("expected --seed, --seeds or "+
			"--minutes"))
	}
	if f.minutes > 0 {
		runner.Until = time.Now().Add(time.Duration(f.minutes * float64(time.Minute)))
	}
	progress := ui.NewProgress(cmd.ErrOrStderr())
	if f.compare {
		return f.options.CompareSeeds(out, progress, &runner)
	}
	return f.options.Search(out, progress, &runner)
}

// seedRange parses "A..B" or "A..".
func seedRange(s string) (from, to uint64, err error) {
	a, b, ok := strings.Cut(s, "..")
	if from, err = strconv.ParseUint(a, 10, 64); err != nil || !ok {
		return 0, 0, fmt.Errorf("--seeds %s: expected A..B", s)
	}
	if b == "" {
		return from, 0, nil
	}
	if to, err = strconv.ParseUint(b, 10, 64); err != nil || to < from {
		return 0, 0, fmt.Errorf("--seeds %s: expected A..B", s)
	}
	if to == 0 {
		return 0, 0, fmt.Errorf("--seeds %s: the last seed must be at least 1", s)
	}
	return from, to, nil
}

// selectFaults calls keep with the numbers of --faults, if that was given.
func (f *simFlags) selectFaults(keep func([]int)) error {
	if !f.hasFaults {
		return nil
	}
	var numbers []int
	for _, s := range strings.FieldsFunc(f.faults, func(r rune) bool { return r == ',' }) {
		n, err := strconv.Atoi(s)
		if err != nil {
			return fmt.Errorf("--faults %s: expected comma-separated numbers", f.faults)
		}
		numbers = append(numbers, n)
	}
	keep(numbers)
	return nil
}

// plan returns the simulation that --seed and the other flags describe.
func (f *simFlags) plan() (*sim.Plan, error) {
	p := sim.NewPlan(f.seed)
	p.Noise = f.noise
	if err := f.selectFaults(p.Keep); err != nil {
		return nil, err
	}
	for _, s := range p.Sizes() {
		switch n := *f.sizes[s.Name]; {
		case n == -1:
		case n < 0, n == 0 && s.Name != "observers", n > math.MaxInt8:
			return nil, fmt.Errorf("--%s %d: out of range", s.Name, n)
		default:
			*s.Value = n
		}
	}
	return p, nil
}
