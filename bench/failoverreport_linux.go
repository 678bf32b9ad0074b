package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"zebu/test/harness/failover"
)

// failoverTables are the parts of the section.
var failoverTables = []struct {
	figure      failover.Figure
	title, text string
	isTime      bool
}{
	{failover.Gap, "Time without writes",
		"The longest time in which no member acknowledged a write.", true},
	{failover.Rejoin, "Time until the member serves again",
		"From the end of the fault; for `catch-up` and `new-ip`, from the member's start.", true},
	{failover.Failed, "Failed requests",
		"Of all three applications.", false},
	{failover.Elections, "Elections",
		"The number of new epochs or terms.", false},
	{failover.Unaware, "Time with a lost session",
		"How long a client stayed connected after its ephemeral node was deleted.", true},
}

const failoverMethod = `Three members in network namespaces; a zoo.cfg has %[2]s.
%[1]s
Each member has these clients, from go-zookeeper or etcd's Go library:

- A probe pinned to it writes every 50 ms to measure the time without writes, so less than 0.1 s
  means no pause. Otherwise it writes every 250 ms.
- To count failed requests, an application that knows all members writes and reads every 50 ms,
  without retries.
- A ZooKeeper client that knows all members has an ephemeral node and a session of 4 s.

A fault without a duration ends after %.0[3]f s of successful writes. "never" means no write within
%.0[4]f s, or no service within %.0[5]f s.
`

// failoverReport returns the section as Markdown.
func failoverReport(runs []*failoverRun) string {
	b := newSection("One fault, as clients see it", "failover", "/dev/shm")
	fmt.Fprintf(b, failoverMethod, describeSharing(runs), strings.Join(failover.Settings, ", "),
		failover.Stable.Seconds(), failover.GapLimit.Seconds(), failover.RejoinLimit.Seconds())
	faults := runsOf(runs, func(r *failoverRun) bool { return r.Scenario != failover.Busy })
	fmt.Fprintf(b, "\nMedians of these runs: %s.\n", describeRuns(runs))
	describeChecks(b, runs, faults)
	described := map[string]bool{}
	for _, table := range failoverTables {
		fmt.Fprintf(b, "\n### %s\n\n%s\n\n", table.title, table.text)
		b.WriteString("| Scenario | Fault | zebu | `zebu etcd` | ZooKeeper | etcd |\n" +
			"|---|---|---:|---:|---:|---:|\n")
		for _, s := range failover.Scenarios {
			own := runsOf(runs, func(r *failoverRun) bool { return r.Scenario == s.Name })
			if len(own) == 0 || !s.Measures(table.figure) {
				continue
			}
			if s.Name == failover.Busy {
				s.Text += fmt.Sprintf(", for %.0f min", own[0].Busy.Minutes())
			}
			if described[s.Name] {
				s.Text = "as above"
			}
			described[s.Name] = true
			fmt.Fprintf(b, "| `%s` | %s |", s.Name, s.Text)
			for _, system := range failoverSystems {
				cell := runsOf(own, func(r *failoverRun) bool { return r.System == system })
				fmt.Fprintf(b, " %s |", formatMedian(figuresOf(cell, table.figure), table.isTime))
			}
			b.WriteString("\n")
		}
	}
	return b.String()
}

func describeSharing(runs []*failoverRun) string {
	if slices.ContainsFunc(runs, func(r *failoverRun) bool { return !r.Alone }) {
		return "Several ensembles share the host."
	}
	return "One ensemble runs at a time."
}

// describeChecks says whether runs have lost writes, and whether those with faults were disturbed.
func describeChecks(b *strings.Builder, runs, faults []*failoverRun) {
	if lost := mostLost(runs); lost > 0 {
		fmt.Fprintf(b, "**A run has lost %.0f acknowledged writes.**\n", lost)
	} else {
		b.WriteString("No run has lost an acknowledged write.\n")
	}
	fmt.Fprintf(b, "The clients' longest wait for a CPU: %s in the median run.\n",
		formatMedian(figuresOf(faults, failover.Stall), true))
}

// mostLost returns the largest number of acknowledged writes that one of the runs has lost.
func mostLost(runs []*failoverRun) float64 {
	return slices.Max(append(figuresOf(runs, failover.Lost), 0))
}

func runsOf(runs []*failoverRun, match func(*failoverRun) bool) []*failoverRun {
	return slices.DeleteFunc(slices.Clone(runs), func(r *failoverRun) bool { return !match(r) })
}

func figuresOf(runs []*failoverRun, figure failover.Figure) (values []float64) {
	for _, r := range runs {
		if v, ok := r.Figures[figure]; ok {
			values = append(values, v)
		}
	}
	return values
}

func formatMedian(values []float64, isTime bool) string {
	switch v := median(values); {
	case len(values) == 0 || !isTime:
		return number(v)
	case v >= failover.Never/2: // also between a time and never
		return "never"
	case v < 1:
		return fmt.Sprintf("%.2f s", v)
	default:
		return fmt.Sprintf("%.1f s", v)
	}
}

// describeRuns says how many runs of a scenario each system has.
func describeRuns(runs []*failoverRun) string {
	var parts []string
	for _, system := range failoverSystems {
		byScenario := map[string]int{}
		for _, r := range runsOf(runs, func(r *failoverRun) bool { return r.System == system }) {
			byScenario[r.Scenario]++
		}
		counts := slices.Compact(slices.Sorted(maps.Values(byScenario)))
		switch n := len(counts); {
		case n == 1:
			parts = append(parts, fmt.Sprintf("%d of %s", counts[0], system))
		case n > 1:
			parts = append(parts, fmt.Sprintf("%d to %d of %s", counts[0], counts[n-1], system))
		}
	}
	return strings.Join(parts, ", ")
}

// summary returns a line with all figures of a run, or with its error.
func (r *failoverRun) summary(err error) string {
	line := fmt.Sprintf("%-24s %-9s", r.Scenario, r.System)
	if err != nil {
		return line + " " + err.Error()
	}
	for _, figure := range slices.Sorted(maps.Keys(r.Figures)) {
		value := fmt.Sprintf("%.3g", r.Figures[figure])
		if r.Figures[figure] == failover.Never {
			value = "never"
		}
		line += fmt.Sprintf(" %s=%s", figure, value)
	}
	return line
}
