package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"zebu/test/harness/failover"
	"zebu/test/harness/peers"
)

// failoverSystems are the columns of the page.
var failoverSystems = []string{"zebu", "zebu-etcd", "apache", "etcd"}

const resultFile = "result.json"

// failoverBench runs the scenarios of package failover. Each run keeps its logs and its result in a
// directory of its own, and the page is made of all results that are there.
type failoverBench struct {
	sharedFlags
	scenarios, systems      []string
	runs, peerRuns, minutes int
	gridRuns, closeRuns     int
	parallel                int
	resume                  bool
	results                 string
	progress                io.Writer
}

// failoverRun is a run that is planned or has ended.
type failoverRun struct {
	failover.Setup
	System  string
	Alone   bool // no other run was in progress
	Figures map[failover.Figure]float64

	scenario failover.Scenario
}

func failoverHelp() string {
	var scenarios, rows, columns []string
	for _, s := range slices.Concat(failover.Scenarios, failover.Lab, failover.Scripts()) {
		scenarios = append(scenarios, fmt.Sprintf("  %-24s %s", s.Name, s.Text))
	}
	for _, row := range failover.Rows {
		rows = append(rows, row.Name)
	}
	for _, column := range failover.Columns {
		columns = append(columns, column.Name)
	}
	return fmt.Sprintf(`Measure what clients see of one fault.

Each run keeps its result and all logs in RESULTS/SCENARIO/SYSTEM/NUMBER. New runs replace the kept
results of their scenario and system. The page shows all kept results.

Scenarios:
%s
  grid-ROW-COLUMN          a cell of the grid; 'grid-*' selects all, and 'grid-*-kill' a column

Rows:    %s
Columns: %s`, strings.Join(scenarios, "\n"), strings.Join(rows, " "), strings.Join(columns, " "))
}

func failoverCommands() []*cobra.Command {
	b := new(failoverBench)
	cmd := &cobra.Command{
		Use:   "failover",
		Short: "Measure what clients see of one fault, with zebu, Apache ZooKeeper and etcd",
		Long:  failoverHelp(),
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			b.progress = cmd.ErrOrStderr()
			return b.run(cmd.Context(), cmd.OutOrStdout())
		},
	}
	b.addZebu(cmd)
	b.addOut(cmd)
	fl := cmd.Flags()
	fl.StringSliceVar(&b.scenarios, "scenarios", []string{"*"},
		"scenarios to run, as names or patterns")
	fl.StringSliceVar(&b.systems, "systems", failoverSystems, "systems to run")
	fl.IntVar(&b.runs, "runs", 3,
		"runs of each scenario with zebu and zebu-etcd; in lab-*, with all")
	fl.IntVar(&b.peerRuns, "peer-runs", 1,
		"runs of each scenario with apache and with etcd; in step-*, with all")
	fl.IntVar(&b.gridRuns, "grid-runs", 1, "runs of each cell of the grid with each system")
	fl.IntVar(&b.closeRuns, "close-runs", 3, "runs of a cell of the grid that is close or lost")
	fl.BoolVar(&b.resume, "continue", false, "do only the runs of which no result is kept")
	fl.IntVar(&b.minutes, "minutes", 0, "duration of the scenario busy; 0 leaves it out")
	fl.IntVar(&b.parallel, "parallel", 1, "runs at the same time; more than 1 inflates the times")
	fl.StringVar(&b.results, "results", "bin/failover", "directory that keeps results and logs")
	return []*cobra.Command{cmd, {
		Use:    "failover-run",
		Short:  "Run the scenarios that the standard input describes",
		Hidden: true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return serveRuns(cmd.InOrStdin(), cmd.OutOrStdout())
		},
	}}
}

// run writes the page even if some runs have failed.
func (b *failoverBench) run(ctx context.Context, out io.Writer) (err error) {
	if b.results, err = filepath.Abs(b.results); err != nil {
		return err
	}
	planned, err := b.plan(ctx, b.firstRuns)
	if err == nil && !b.resume {
		err = removeResults(planned)
	}
	if err != nil {
		return err
	}
	isBusy := func(r *failoverRun) bool { return r.scenario.BusyHost }
	failures := b.runAll(ctx, slices.DeleteFunc(slices.Clone(planned), isBusy))
	if busy := runsOf(planned, isBusy); len(busy) > 0 {
		failures = errors.Join(failures, whileBusy(func() error { return b.runAll(ctx, busy) }))
	}
	failures = errors.Join(failures, b.repeatCloseCells(ctx))
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return errors.Join(failures, b.publish(out))
}

// removeResults removes what is kept of the scenarios and systems of some runs.
func removeResults(runs []*failoverRun) error {
	for _, r := range runs {
		if err := os.RemoveAll(filepath.Dir(r.Dir)); err != nil {
			return err
		}
	}
	return nil
}

// repeatCloseCells adds runs to the cells of the grid that are close or lost.
func (b *failoverBench) repeatCloseCells(ctx context.Context) error {
	kept, err := readFailoverRuns(b.results)
	if err != nil {
		return err
	}
	planned, err := b.plan(ctx, func(s failover.Scenario, system string) int {
		return b.laterRuns(s, system, kept)
	})
	if err != nil {
		return err
	}
	return b.runAll(ctx, planned)
}

// publish writes the sections of which results are kept. It fails if a run has lost a write;
// those of lab-* and step-* do not check that.
func (b *failoverBench) publish(out io.Writer) error {
	kept, err := readFailoverRuns(b.results)
	if err != nil {
		return err
	}
	if lost := mostLost(kept); lost > 0 {
		err = fmt.Errorf("a run in %s has lost %.0f acknowledged writes", b.results, lost)
	}
	publish := func(scenarios []failover.Scenario, report, summary func([]*failoverRun) string) {
		if runs := runsIn(kept, scenarios); len(runs) > 0 {
			s := section{text: report(runs), summary: summary(runs)}
			err = errors.Join(err, s.publish(out, b.out))
		}
	}
	publish(failover.Scenarios, failoverReport, failoverSummary)
	publish(failover.Lab, labReport, labSummary)
	publish(failover.Scripts(), stepsReport, stepsSummary)
	publish(failover.Grid(), gridReport, gridSummary)
	return err
}

func runsIn(runs []*failoverRun, scenarios []failover.Scenario) []*failoverRun {
	return runsOf(runs, func(r *failoverRun) bool {
		return slices.ContainsFunc(scenarios, func(s failover.Scenario) bool {
			return s.Name == r.Scenario
		})
	})
}

// selectScenarios returns the scenarios whose names match one of the patterns.
func selectScenarios(patterns []string) (selected []failover.Scenario, err error) {
	seen := map[string]bool{}
	for _, pattern := range patterns {
		matching := slices.DeleteFunc(failover.All(), func(s failover.Scenario) bool {
			matches, _ := path.Match(pattern, s.Name) // a malformed pattern matches nothing
			return !matches
		})
		if len(matching) == 0 {
			return nil, fmt.Errorf("unknown scenario %q; --help lists them", pattern)
		}
		for _, s := range matching {
			if !seen[s.Name] {
				selected = append(selected, s)
			}
			seen[s.Name] = true
		}
	}
	return selected, nil
}

// firstRuns returns the number of runs that a scenario gets in any case.
func (b *failoverBench) firstRuns(s failover.Scenario, system string) int {
	switch {
	case s.Cell != nil:
		return b.gridRuns
	case s.Script != nil:
		return stepRuns(s, system, b.peerRuns)
	case s.Speed != nil:
		return labRuns(s, system, b.runs)
	case strings.HasPrefix(system, "zebu"):
		return b.runs
	}
	return b.peerRuns
}

// laterRuns returns the number of runs that a scenario needs in view of the kept results.
func (b *failoverBench) laterRuns(s failover.Scenario, system string, kept []*failoverRun) int {
	for _, p := range gridPairs {
		inPair := system == p.system || system == p.peer
		if inPair && s.Cell != nil && p.cell(*s.Cell, kept).closeOrLost() {
			return b.closeRuns
		}
	}
	return 0
}

// plan returns count runs of each selected scenario and system, in the order of
// [failoverRun.stage].
func (b *failoverBench) plan(
	ctx context.Context, count func(s failover.Scenario, system string) int,
) (planned []*failoverRun, err error) {
	scenarios, err := selectScenarios(b.scenarios)
	if err != nil {
		return nil, err
	}
	for _, s := range scenarios {
		for _, system := range b.systems {
			runs, err := b.planCell(ctx, s, system, count(s, system))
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

// planCell returns n runs of one scenario with one system.
func (b *failoverBench) planCell(
	ctx context.Context, s failover.Scenario, system string, n int,
) (runs []*failoverRun, err error) {
	setup := failover.Setup{Scenario: s.Name}
	setup.ZooKeeper = system == "zebu" || system == "apache"
	setup.Busy = time.Duration(b.minutes) * time.Minute
	if s.Tuned {
		setup.Tuning = failover.Tuning[system]
	}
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
