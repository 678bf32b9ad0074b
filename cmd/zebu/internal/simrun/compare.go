package simrun

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"zebu/internal/sys/exit"
	"zebu/internal/text/ui"
	"zebu/lab/sim"
)

// worstSeeds is how many seeds are listed for each reason.
const worstSeeds = 5

// Compare runs one seed with and without fast failover. A loss is a result, and no error.
func (o *Options) Compare(out io.Writer, c *sim.Comparison) error {
	v := c.Run()
	if o.Shrink && (v.Err != nil || len(v.Losses) > 0) {
		fmt.Fprintf(out, "shrinking seed %d\n", c.Seed)
		var gravest sim.Figure
		if v.Err == nil {
			gravest = v.Losses[0]
		}
		v = v.Shrink(gravest, o.ShrinkRuns)
	}
	if o.Trace {
		for _, fast := range []bool{true, false} {
			fmt.Fprintf(out, "trace with zebu.fastFailover=%t:\n", fast)
			v.Comparison.Trace(fast, func(format string, args ...any) {
				fmt.Fprintf(out, format+"\n", args...)
			})
		}
	}
	printVerdict(out, v)
	if err := o.printJSON(verdictObject(v), v.Err); err != nil {
		return err
	}
	if v.Err != nil {
		return exit.ErrReported
	}
	return nil
}

func printVerdict(out io.Writer, v *sim.Verdict) {
	c := v.Comparison
	fmt.Fprintf(out, "seed %d: hash %016x, %s\n", c.Seed, v.Hash, strings.Join(c.Lines(), "\n  "))
	if v.Err != nil {
		fmt.Fprintf(out, "FAILED: %v\ncommit: %s\n", v.Err, buildCommit())
	} else {
		fmt.Fprintf(out, "with / without fast failover; an election takes %.1f s\n",
			seconds(v.Election))
		for f := range sim.Figure(len(v.Fast)) {
			mark := ""
			if slices.Contains(v.Losses, f) {
				mark = ", LOST"
			}
			fmt.Fprintf(out, "  %-22s %s%s\n", f, bothValues(v, f), mark)
		}
	}
	fmt.Fprintf(out, "To see both traces: zebu sim %s --trace\n", c.Args())
}

func seconds(t sim.Time) float64 { return float64(t) / float64(sim.Second) }

// bothValues formats a figure with and without fast failover.
func bothValues(v *sim.Verdict, f sim.Figure) string {
	if f.IsTime() {
		fast, slow := sim.Time(v.Fast[f]), sim.Time(v.Slow[f])
		return fmt.Sprintf("%.1f / %.1f s", seconds(fast), seconds(slow))
	}
	return fmt.Sprintf("%d / %d", v.Fast[f], v.Slow[f])
}

// figureKeys are the names of the figures in JSON.
var figureKeys = [len(sim.Figures{})]string{
	"lostSessions", "deadSessionSeconds", "writeGapSeconds", "lostConnections",
	"failedRequests",
}

func figuresObject(values sim.Figures) ui.Object {
	object := ui.Object{}
	for f, value := range values {
		object[figureKeys[f]] = value
		if sim.Figure(f).IsTime() {
			object[figureKeys[f]] = seconds(sim.Time(value))
		}
	}
	return object
}

func verdictObject(v *sim.Verdict) ui.Object {
	object := ui.Object{
		"seed":       v.Comparison.Seed,
		"hash":       fmt.Sprintf("%016x", v.Hash),
		"args":       v.Comparison.Args(),
		"conditions": v.Comparison.Lines(),
	}
	if v.Err != nil {
		object["error"] = v.Err.Error()
		return object
	}
	losses := []string{}
	for _, f := range v.Losses {
		losses = append(losses, figureKeys[f])
	}
	object["losses"], object["electionSeconds"] = losses, seconds(v.Election)
	object["fast"], object["slow"] = figuresObject(v.Fast), figuresObject(v.Slow)
	return object
}

func verdictObjects(verdicts []*sim.Verdict) []ui.Object {
	objects := []ui.Object{}
	for _, v := range verdicts {
		objects = append(objects, verdictObject(v))
	}
	return objects
}

// tally has the results of many comparisons.
type tally struct {
	seeds        int
	lost, failed []*sim.Verdict
}

func (t *tally) add(v *sim.Verdict) {
	t.seeds++
	switch {
	case v.Err != nil:
		t.failed = append(t.failed, v)
	case len(v.Losses) > 0:
		t.lost = append(t.lost, v)
	}
}

func bySeed(a, b *sim.Verdict) int { return cmp.Compare(a.Comparison.Seed, b.Comparison.Seed) }

// lostBy returns the seeds that lose by a figure, those with the greatest difference first.
func (t *tally) lostBy(f sim.Figure) []*sim.Verdict {
	group := slices.DeleteFunc(slices.Clone(t.lost), func(v *sim.Verdict) bool {
		return !slices.Contains(v.Losses, f)
	})
	slices.SortFunc(group, func(a, b *sim.Verdict) int {
		return cmp.Or(cmp.Compare(b.Fast[f]-b.Slow[f], a.Fast[f]-a.Slow[f]), bySeed(a, b))
	})
	return group
}

func (t *tally) share(n int) string {
	percent := 100 * float64(n) / float64(max(1, t.seeds))
	return fmt.Sprintf("%d of %d seeds (%.1f%%)", n, t.seeds, percent)
}

// CompareSeeds runs many seeds with and without fast failover, and reports those in which it loses.
// With Shrink, it shrinks the worst seed of each reason.
func (o *Options) CompareSeeds(out io.Writer, progress *ui.Progress, runner *sim.SeedRunner) error {
	fmt.Fprintf(out, "seeds from %d, %d in parallel; %s\n",
		runner.From, runner.Workers, buildCommit())
	var t tally
	start := time.Now()
	runner.Compare(func(v *sim.Verdict) {
		t.add(v)
		progress.Show(func() string { return searchProgress(runner, t.seeds, time.Since(start)) })
	})
	progress.Clear()
	slices.SortFunc(t.lost, bySeed)
	slices.SortFunc(t.failed, bySeed)
	reasons := ui.Object{}
	for f := range sim.Figure(len(figureKeys)) {
		reasons[figureKeys[f]] = o.reportReason(out, &t, f)
	}
	fmt.Fprintf(out, "\nFast failover loses in %s.\n", t.share(len(t.lost)))
	var failure error
	for _, v := range t.failed {
		failure = cmp.Or(failure, v.Err)
		fmt.Fprintf(out, "FAILED: %v\nTo reproduce this run: zebu sim "+
			"%s\n", v.Err, v.Comparison.Args())
	}
	result := ui.Object{
		"from":    runner.From,
		"seeds":   t.seeds,
		"lost":    len(t.lost),
		"reasons": reasons,
		"losing":  verdictObjects(t.lost),
		"failing": verdictObjects(t.failed),
	}
	if err := o.printJSON(result, failure); err != nil {
		return err
	}
	if failure != nil {
		return exit.ErrReported
	}
	return nil
}

// reportReason prints the seeds that lose by a figure, and returns the same for JSON.
func (o *Options) reportReason(out io.Writer, t *tally, f sim.Figure) ui.Object {
	group := t.lostBy(f)
	fmt.Fprintf(out, "\n%v: lost in %s\n", f, t.share(len(group)))
	worst := []uint64{}
	for _, v := range group[:min(len(group), worstSeeds)] {
		worst = append(worst, v.Comparison.Seed)
		fmt.Fprintf(out, "  seed %d: %s\n", v.Comparison.Seed, bothValues(v, f))
	}
	object := ui.Object{"lost": len(group), "worst": worst}
	if o.Shrink && len(group) > 0 {
		shrunk := group[0].Shrink(f, o.ShrinkRuns)
		fmt.Fprint(out, "shrunk ")
		printVerdict(out, shrunk)
		object["shrunk"] = verdictObject(shrunk)
	}
	return object
}
