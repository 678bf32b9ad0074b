package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"zebu/internal/dev/failover"
	"zebu/internal/dev/peers"
)

// failoverSystems are the columns of the page.
var failoverSystems = []string{"zebu", "zebu-etcd", "apache", "etcd"}

const (
	largeRuns     = 3 // at the same time; each needs up to 4 GB of memory
	startInterval = 700 * time.Millisecond
	resultFile    = "result.json"
)

// failoverBench runs the scenarios of package failover. Each run keeps its logs and its result in a
// directory of its own, and the page is made of all results that are there.
type failoverBench struct {
	sharedFlags
	scenarios, systems      []string
	runs, peerRuns, minutes int
	parallel                int
	results                 string
	progress                io.Writer
}

// failoverRun is a run that is planned or has ended.
type failoverRun struct {
	failover.Setup
	System  string
	Figures map[failover.Figure]float64

	scenario failover.Scenario
}

func failoverCommands() []*cobra.Command {
	b := new(failoverBench)
	cmd := &cobra.Command{
		Use:   "failover",
		Short: "Measure what clients see of one fault, with zebu, Apache ZooKeeper and etcd",
		Long: "Measure what clients see of one fault. New runs replace the kept results of their " +
			"scenario and system.\nThe page shows all kept results.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			b.progress = cmd.ErrOrStderr()
			return b.run(cmd.Context(), cmd.OutOrStdout())
		},
	}
	var names []string
	for _, s := range failover.Scenarios {
		names = append(names, s.Name)
	}
	b.addZebu(cmd)
	b.addOut(cmd)
	fl := cmd.Flags()
	fl.StringSliceVar(&b.scenarios, "scenarios", names, "scenarios to run")
	fl.StringSliceVar(&b.systems, "systems", failoverSystems, "systems to run")
	fl.IntVar(&b.runs, "runs", 3, "runs of each scenario with zebu and with zebu-etcd")
	fl.IntVar(&b.peerRuns, "peer-runs", 1, "runs of each scenario with apache and with etcd")
	fl.IntVar(&b.minutes, "minutes", 0, "duration of the scenario busy; 0 leaves it out")
	fl.IntVar(&b.parallel, "parallel", 5*runtime.NumCPU(), "runs at the same time")
	fl.StringVar(&b.results, "results", "bin/failover", "directory that keeps results and logs")
	return []*cobra.Command{cmd, {
		Use:    "failover-run",
		Short:  "Run the scenario that the standard input describes",
		Hidden: true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var setup failover.Setup
			if err := json.NewDecoder(cmd.InOrStdin()).Decode(&setup); err != nil {
				return err
			}
			return json.NewEncoder(cmd.OutOrStdout()).Encode(failover.Run(setup))
		},
	}}
}

// run writes the page even if some runs have failed.
func (b *failoverBench) run(ctx context.Context, out io.Writer) (err error) {
	if b.results, err = filepath.Abs(b.results); err != nil {
		return err
	}
	planned, err := b.plan(ctx)
	if err != nil {
		return err
	}
	var faults, busy []*failoverRun
	for _, r := range planned {
		if r.Scenario == failover.Busy {
			busy = append(busy, r)
		} else {
			faults = append(faults, r)
		}
	}
	failures := b.runAll(ctx, faults)
	if len(busy) > 0 {
		failures = errors.Join(failures, whileBusy(func() error { return b.runAll(ctx, busy) }))
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	kept, err := readFailoverRuns(b.results)
	if err == nil {
		err = publishText(out, failoverReport(kept), b.out)
	}
	return errors.Join(failures, err)
}

// plan returns the selected runs in the order of [failoverRun.stage].
func (b *failoverBench) plan(ctx context.Context) (planned []*failoverRun, err error) {
	for _, name := range b.scenarios {
		i := slices.IndexFunc(failover.Scenarios, func(s failover.Scenario) bool {
			return s.Name == name
		})
		if i < 0 {
			return nil, fmt.Errorf("unknown scenario %q; --help lists them", name)
		}
		for _, system := range b.systems {
			runs, err := b.planCell(ctx, failover.Scenarios[i], system)
			if err != nil {
				return nil, err
			}
			planned = append(planned, runs...)
		}
	}
	slices.SortStableFunc(planned, func(a, b *failoverRun) int { return a.stage() - b.stage() })
	return planned, nil
}

// stage orders the runs so that those which measure fractions of a second are disturbed least: they
// come after the long and large runs. Apache's are last, because Java starts with much work.
func (r *failoverRun) stage() int {
	switch {
	case !r.scenario.Measures(failover.Gap):
		return 0
	case r.System != "apache":
		return 1
	}
	return 2
}

// planCell returns the runs of one scenario with one system.
func (b *failoverBench) planCell(
	ctx context.Context, s failover.Scenario, system string,
) (runs []*failoverRun, err error) {
	n, setup := b.peerRuns, failover.Setup{Scenario: s.Name}
	if strings.HasPrefix(system, "zebu") {
		n = b.runs
	}
	setup.ZooKeeper = system == "zebu" || system == "apache"
	setup.Busy = time.Duration(b.minutes) * time.Minute
	noTime := s.Name == failover.Busy && b.minutes <= 0
	if n <= 0 || noTime || (s.OnlyZooKeeper && !setup.ZooKeeper) {
		return nil, nil
	}
	if setup.Command, err = b.command(ctx, system); err != nil {
		return nil, err
	}
	for i := range n {
		setup.Dir = filepath.Join(b.results, s.Name, system, fmt.Sprint(i+1))
		runs = append(runs, &failoverRun{Setup: setup, System: system, scenario: s})
	}
	return runs, nil
}

// command returns the command that starts a server of a system, without its configuration.
func (b *failoverBench) command(ctx context.Context, system string) ([]string, error) {
	var factory peers.Factory
	var err error
	switch system {
	case "zebu", "zebu-etcd":
		factory, err = zebuFactory(ctx, b.zebu)
	case "apache":
		var java *peers.Java
		if java, err = peers.Apache39(ctx); err == nil {
			java.Options = append(slices.Clone(java.Options), "-Xmx2g", "-XX:-UsePerfData")
		}
		factory = java
	case "etcd":
		program, err := peers.Etcd37(ctx)
		return []string{program}, err
	default:
		err = fmt.Errorf("unknown system %q, expected one of %v", system, failoverSystems)
	}
	if err != nil {
		return nil, err
	}
	args := factory.Command("", nil).Args
	if system == "zebu-etcd" {
		return []string{args[0], "etcd"}, nil
	}
	return args[:len(args)-1], nil
}

// runAll runs side by side. The runs begin one after the other, because servers need the most
// processor time when they start.
func (b *failoverBench) runAll(ctx context.Context, runs []*failoverRun) error {
	for _, r := range runs {
		if err := os.RemoveAll(filepath.Dir(r.Dir)); err != nil {
			return err
		}
	}
	lanes := map[bool]chan *failoverRun{
		false: make(chan *failoverRun, len(runs)),
		true:  make(chan *failoverRun, len(runs)),
	}
	for _, r := range runs {
		lanes[r.scenario.Large] <- r
	}
	var mu sync.Mutex
	var failures []error
	var workers sync.WaitGroup
	turn := time.Tick(startInterval)
	for large, n := range map[bool]int{false: b.parallel, true: min(b.parallel, largeRuns)} {
		close(lanes[large])
		for range max(1, n) {
			workers.Go(func() {
				for r := range lanes[large] {
					select {
					case <-turn:
					case <-ctx.Done():
						return
					}
					err := r.run(ctx)
					mu.Lock()
					failures = append(failures, err)
					fmt.Fprintln(b.progress, r.summary(err))
					mu.Unlock()
				}
			})
		}
	}
	workers.Wait()
	return errors.Join(failures...)
}

// run runs the scenario in a new process, and keeps its result.
func (r *failoverRun) run(ctx context.Context) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(r.Dir, 0o755); err != nil {
		return err
	}
	log, err := os.Create(filepath.Join(r.Dir, "run.log"))
	if err != nil {
		return err
	}
	defer log.Close()
	setup, err := json.Marshal(r.Setup)
	if err != nil {
		return err
	}
	args := []string{"unshare", "-rnm", self, "failover-run"}
	if r.scenario.Large {
		args = append([]string{"nice"}, args...) // it must not delay the other runs
	}
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(string(setup)), log
	cmd.Env = []string{"PATH=" + os.Getenv("PATH") + ":/usr/sbin"} // no proxy, no ETCD_ variables
	peers.KillWithParent(cmd)
	out, err := cmd.Output()
	if err == nil {
		err = json.Unmarshal(out, &r.Figures)
	}
	if err != nil {
		return fmt.Errorf("%w; see %s", err, log.Name())
	}
	result, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(r.Dir, resultFile), result, 0o644)
}

// readFailoverRuns returns the kept results.
func readFailoverRuns(dir string) (runs []*failoverRun, err error) {
	files, err := filepath.Glob(filepath.Join(dir, "*", "*", "*", resultFile))
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		r := new(failoverRun)
		text, err := os.ReadFile(file)
		if err == nil {
			err = json.Unmarshal(text, r)
		}
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", file, err)
		}
		runs = append(runs, r)
	}
	return runs, nil
}

// whileBusy keeps all processors busy while f runs.
func whileBusy(f func() error) error {
	for range 2 * runtime.NumCPU() {
		loop, err := peers.StartProcess(os.DevNull, "sh", "-c", "while :; do :; done")
		if err != nil {
			return err
		}
		defer loop.End(os.Kill)
	}
	return f()
}
