// Package simrun runs the simulations of 'zebu sim', and prints their results and how to repeat a
// run that fails.
package simrun

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"time"

	"zebu/internal/sys/exit"
	"zebu/internal/sys/vfs"
	"zebu/internal/text/ui"
	"zebu/lab/sim"
)

// Options say what to do with the result of a simulation.
type Options struct {
	Shrink      bool      // look for a smaller run that fails
	ShrinkRuns  int       // limit for Shrink
	LastSteps   int       // how many steps of a failing run to print; 0 prints all
	Trace       bool      // print all steps of both runs of a comparison
	EtcdHistory string    // file for the history of the etcd clients, or ""
	JSON        io.Writer // if it is not nil, it gets the result
}

// Run runs one simulation.
func (o *Options) Run(out io.Writer, p *sim.Plan) error {
	r := p.Run(nil)
	fmt.Fprintf(out,
		"seed %d: hash %016x, %d events, %d transactions, %d replies in %v of simulated time\n%s\n",
		p.Seed, r.Hash, r.Steps, r.Commits, r.Replies, r.Virtual, countsText(r.Counts))
	result := ui.Object{"seed": p.Seed, "hash": fmt.Sprintf("%016x", r.Hash), "events": r.Counts}
	if err := o.printJSON(result, r.Err); err != nil {
		return err
	}
	if r.Err != nil {
		return o.report(out, p)
	}
	fmt.Fprintf(out,
		"Seed %d passed: nothing was lost. All clients were served %v after the last "+
			"fault.\n", p.Seed, r.Recovery)
	if o.EtcdHistory == "" {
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
	return vfs.WriteFile(o.EtcdHistory, b, 0o640)
}

// Search runs many seeds and shows the progress.
func (o *Options) Search(out io.Writer, progress *ui.Progress, runner *sim.SeedRunner) error {
	fmt.Fprintf(out, "seeds from %d, %d in parallel; %s\n",
		runner.From, runner.Workers, buildCommit())
	runner.Progress = func(t *sim.Totals) {
		progress.Show(func() string { return searchProgress(runner, t.Seeds, t.Elapsed) })
	}
	t := runner.Run()
	progress.Clear()
	fmt.Fprintf(out, "%v\n%s\n", t, countsText(t.Counts))
	result := ui.Object{"from": runner.From, "seeds": t.Seeds, "events": t.Counts}
	if t.Err != nil {
		result["seed"] = t.Failed
	}
	if err := o.printJSON(result, t.Err); err != nil {
		return err
	}
	if t.Err == nil {
		fmt.Fprintf(out,
			"All %d seeds passed: nothing was lost, and all clients were served at the "+
				"end.\n", t.Seeds)
		return nil
	}
	return o.report(out, sim.NewPlan(t.Failed))
}

func (o *Options) printJSON(result ui.Object, failure error) error {
	if o.JSON == nil {
		return nil
	}
	result["passed"] = failure == nil
	if failure != nil {
		result["error"] = failure.Error()
	}
	return ui.JSONLines(o.JSON).Encode(result)
}

// searchProgress returns how many seeds are done, and how many seeds or how much time is left.
func searchProgress(runner *sim.SeedRunner, seeds int, elapsed time.Duration) string {
	text := strconv.Itoa(seeds)
	if runner.To != 0 {
		text += fmt.Sprintf(" of %d", runner.To-runner.From+1)
	}
	text += fmt.Sprintf(" seeds in %v", elapsed.Round(time.Second))
	if left := time.Until(runner.Until).Round(time.Second); left > 0 {
		text += fmt.Sprintf(", %v left", left)
	}
	return text
}

// report prints how a simulation fails. With --shrink, it looks for a smaller one that fails first.
func (o *Options) report(out io.Writer, p *sim.Plan) error {
	if o.Shrink {
		fmt.Fprintf(out, "shrinking seed %d, which has %d faults\n", p.Seed, len(p.Faults))
		p = p.Shrink(o.ShrinkRuns, func(p *sim.Plan, err error) {
			fmt.Fprintf(out, "  %d faults, %d servers, %d clients: %v\n",
				len(p.Faults), p.Options.Voters+p.Options.Observers, p.Options.Clients, err)
		})
	}
	tail := sim.Tail{Size: o.LastSteps}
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
	fmt.Fprintf(out, "\nFAILED: %v\ncommit: %s\nTo reproduce this run: zebu sim %s\n",
		r.Err, buildCommit(), p.Args())
	if !o.Shrink {
		fmt.Fprintf(out, "To find a smaller failing run: zebu sim %s --shrink\n", p.Args())
	}
	return exit.ErrReported
}

// countsText lists the kinds of events in a simulation with their numbers.
func countsText(counts map[string]int) string {
	var all []string
	for _, what := range slices.Sorted(maps.Keys(counts)) {
		all = append(all, fmt.Sprintf("%s %d", what, counts[what]))
	}
	return "events: " + strings.Join(all, ", ")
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
