package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"zebu/sim"
)

// simFlags select the ensembles to simulate.
type simFlags struct {
	seed, noise        uint64
	seeds              string
	minutes            float64
	shrink             bool
	runs               int // limit for --shrink
	last               int
	workers            int
	faults             string
	etcd               string // file for the history of the etcd clients
	sizes              map[string]*int
	hasSeed, hasFaults bool // --seed and --faults were given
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
		Example: `  zebu sim --minutes 10              # new seeds for 10 minutes, on all processors
  zebu sim --seeds 1..1000           # these seeds
  zebu sim --seed 42                 # one seed; prints a hash of all events
  zebu sim --seed 42 --shrink        # finds a smaller run that fails`,
		Args: maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			f.hasSeed, f.hasFaults = cmd.Flags().Changed("seed"), cmd.Flags().Changed("faults")
			return f.run(cmd)
		},
	}
	fl := cmd.Flags()
	fl.Uint64Var(&f.seed, "seed", 0, "run this seed")
	fl.StringVar(&f.seeds, "seeds", "", "run these seeds: A..B, or A.. without end")
	fl.Float64Var(&f.minutes, "minutes", 0, "run new seeds for this many minutes")
	fl.BoolVar(&f.shrink, "shrink", false,
		"reduce a failing run to fewer faults, servers and clients")
	fl.IntVar(&f.runs, "shrink-runs", 3000, "maximum number of runs for --shrink")
	fl.IntVar(&f.last, "last", 60,
		"number of steps to print from the end of a failing run; 0 prints all")
	fl.IntVar(&f.workers, "workers", runtime.GOMAXPROCS(0),
		"number of seeds to run at the same time")
	fl.Uint64Var(&f.noise, "noise", 0,
		"with --seed: select other latencies and other random values")
	fl.StringVar(&f.faults, "faults", "",
		"with --seed: run only these faults, as comma-separated numbers")
	fl.StringVar(&f.etcd, "etcd-history", "",
		"with --seed: write the requests and responses of the etcd users to this file, as JSON")
	for _, s := range sim.NewPlan(1).Sizes() {
		f.sizes[s.Name] = fl.Int(s.Name, -1,
			"with --seed: use this number instead of the one that the seed gives")
	}
	return cmd
}

func (f *simFlags) run(cmd *cobra.Command) error {
	if f.hasSeed {
		p, err := f.plan()
		if err != nil {
			return &exitError{exitInvalid, usageError{cmd, err}}
		}
		return f.runOne(cmd.OutOrStdout(), p)
	}
	h := sim.SeedRunner{From: 1, Workers: f.workers}
	var err error
	switch {
	case f.seeds != "":
		if h.From, h.To, err = seedRange(f.seeds); err != nil {
			return &exitError{exitInvalid, usageError{cmd, err}}
		}
	case f.minutes > 0:
		// Different seeds from those of the last run.
		h.From = uint64(time.Now().Unix()) % 1_000_000 * 1000
	default:
		return &exitError{exitInvalid, usageError{cmd, errors.New("expected --seed, --seeds or " +
			"--minutes")}}
	}
	if f.minutes > 0 {
		h.Until = time.Now().Add(time.Duration(f.minutes * float64(time.Minute)))
	}
	return f.search(cmd.OutOrStdout(), newProgress(cmd.ErrOrStderr()), &h)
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

// plan returns the simulation that --seed and the other flags describe.
func (f *simFlags) plan() (*sim.Plan, error) {
	p := sim.NewPlan(f.seed)
	p.Noise = f.noise
	if f.hasFaults {
		var keep []int
		for _, s := range strings.FieldsFunc(f.faults, func(r rune) bool { return r == ',' }) {
			n, err := strconv.Atoi(s)
			if err != nil {
				return nil, fmt.Errorf("--faults %s: expected comma-separated numbers", f.faults)
			}
			keep = append(keep, n)
		}
		p.Keep(keep)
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

func (f *simFlags) runOne(out io.Writer, p *sim.Plan) error {
	r := p.Run(nil)
	fmt.Fprintf(out, "seed %d: hash %016x, %d events, %d transactions, %d replies in %v of simulated time\n%s\n",
		p.Seed, r.Hash, r.Steps, r.Commits, r.Replies, r.Virtual, countsText(r.Counts))
	if r.Err != nil {
		return f.report(out, p)
	}
	fmt.Fprintf(out,
		"Seed %d passed: nothing was lost. All clients were served %v after the last "+
			"fault.\n", p.Seed, r.Recovery)
	if f.etcd == "" {
		return nil
	}
	if r.Etcd == nil {
		return fmt.Errorf("--etcd-history: seed %d has no etcd users; add some with --etcd-users",
			p.Seed)
	}
	b, err := json.Marshal(r.Etcd())
	if err != nil {
		return err
	}
	return os.WriteFile(f.etcd, b, 0o640)
}

// countsText lists the kinds of events in a simulation with their numbers.
func countsText(counts map[string]int) string {
	var all []string
	for _, what := range slices.Sorted(maps.Keys(counts)) {
		all = append(all, fmt.Sprintf("%s %d", what, counts[what]))
	}
	return "events: " + strings.Join(all, ", ")
}

// search runs many seeds and shows the progress.
func (f *simFlags) search(out io.Writer, shown *progress, h *sim.SeedRunner) error {
	fmt.Fprintf(out, "seeds from %d on, %d at a time; %s\n", h.From, h.Workers, buildCommit())
	h.Progress = func(t *sim.Totals) { shown.show(func() string { return searchProgress(h, t) }) }
	t := h.Run()
	shown.clear()
	fmt.Fprintf(out, "%v\n%s\n", t, countsText(t.Counts))
	if t.Err == nil {
		fmt.Fprintf(out,
			"All %d seeds passed: nothing was lost, and all clients were served at the "+
				"end.\n", t.Seeds)
		return nil
	}
	return f.report(out, sim.NewPlan(t.Failed))
}

// searchProgress returns how many seeds are done, and how many seeds or how much time is left.
func searchProgress(h *sim.SeedRunner, t *sim.Totals) string {
	text := strconv.Itoa(t.Seeds)
	if h.To != 0 {
		text += fmt.Sprintf(" of %d", h.To-h.From+1)
	}
	text += fmt.Sprintf(" seeds in %v", t.Elapsed.Round(time.Second))
	if left := time.Until(h.Until).Round(time.Second); left > 0 {
		text += fmt.Sprintf(", %v left", left)
	}
	return text
}

// report prints how a simulation fails. With --shrink, it looks for a smaller one that fails first.
func (f *simFlags) report(out io.Writer, p *sim.Plan) error {
	if f.shrink {
		fmt.Fprintf(out, "shrinking seed %d, which has %d faults\n", p.Seed, len(p.Faults))
		p = p.Shrink(f.runs, func(p *sim.Plan, err error) {
			fmt.Fprintf(out, "  %d faults, %d servers, %d clients: %v\n", len(p.Faults), p.Options.Voters+p.Options.Observers, p.Options.Clients, err)
		})
	}
	tail := sim.Tail{Size: f.last}
	r := p.Run(tail.Add)
	for _, line := range tail.Lines() {
		fmt.Fprintln(out, line)
	}
	var faults strings.Builder
	for _, fault := range p.Faults {
		if fault.At <= r.Virtual {
			fmt.Fprintln(&faults, " ", fault)
		}
	}
	if faults.Len() > 0 {
		fmt.Fprintf(out, "\nfaults:\n%s", &faults)
	}
	fmt.Fprintf(out, "\nFAILED: %v\ncommit: %s\nTo repeat this run: zebu sim %s\n",
		r.Err, buildCommit(), p.Args())
	if !f.shrink {
		fmt.Fprintf(out, "To find a smaller run that fails: zebu sim %s --shrink\n", p.Args())
	}
	return errReported
}

// buildCommit returns the commit from which this program was built.
func buildCommit() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "an unknown commit"
	}
	commit, dirty := "an unknown commit", ""
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			commit = s.Value
		case s.Key == "vcs.modified" && s.Value == "true":
			dirty = ", changed"
		}
	}
	return commit + dirty
}
