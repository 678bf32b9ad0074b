package main

import (
	"fmt"
	"slices"
	"strings"

	"zebu/internal/dev/failover"
)

// labRuns returns the number of runs for a scenario of [failover.Lab].
func labRuns(s failover.Scenario, system string, usual int) int {
	switch {
	case system == "zebu-etcd" && !strings.HasSuffix(s.Name, "power"): // the README has these
		return 0
	case system == "apache" && s.Name == "lab-star": // it lasts until the limit
		return min(usual, 1)
	case system == "etcd": // its timeouts are random
		return 2*usual - 1
	}
	return usual
}

// labReport returns the section with the measurements that the tests of package lab read.
func labReport(runs []*failoverRun) string {
	b := newSection("Failover time", "failover --scenarios 'lab-*'", "/dev/shm")
	fmt.Fprintf(b, `Seconds without an acknowledged write, for each run. %s
Servers and clients are those of [One fault](#one-fault-as-clients-see-it).

`, describeSharing(runs))
	b.WriteString("| Scenario | Fault | zebu | `zebu etcd` | Apache | etcd |\n" +
		"|---|---|---|---|---|---|\n")
	for _, s := range failover.Lab {
		cells := labCells(runs, s, failover.Gap, listGaps)
		fmt.Fprintf(b, "| `%s` | %s |%s\n", s.Name, s.Text, cells)
	}
	b.WriteString("\n### Tuned servers\n\n| System | Settings for a failure timeout of 300 ms |\n" +
		"|---|---|\n")
	for _, system := range failoverSystems {
		fmt.Fprintf(b, "| %s | `%s` |\n", system, strings.Join(failover.Tuning[system], "`, `"))
	}
	b.WriteString("\n| Runs with a new epoch or term | zebu | `zebu etcd` | Apache | etcd |\n" +
		"|---|---|---|---|---|\n")
	for _, s := range failover.Lab {
		if s.Measures(failover.Elections) {
			fmt.Fprintf(b, "| %s |%s\n", s.Text, labCells(runs, s, failover.Elections, countNonZero))
		}
	}
	return b.String()
}

// labCells returns a table cell for each system. format gets the sorted figures of its runs.
func labCells(
	runs []*failoverRun, s failover.Scenario, figure failover.Figure, format func([]float64) string,
) (cells string) {
	for _, system := range failoverSystems {
		match := func(r *failoverRun) bool { return r.Scenario == s.Name && r.System == system }
		values := figuresOf(runsOf(runs, match), figure)
		slices.Sort(values)
		cells += " " + format(values) + " |"
	}
	return cells
}

func listGaps(gaps []float64) string {
	var texts []string
	for _, gap := range gaps {
		text := fmt.Sprintf("%.2f", gap)
		if gap == failover.Never {
			text = "never"
		}
		texts = append(texts, text)
	}
	return strings.Join(texts, ", ")
}

func countNonZero(values []float64) string {
	if len(values) == 0 {
		return ""
	}
	nonZero := slices.DeleteFunc(slices.Clone(values), func(v float64) bool { return v == 0 })
	return fmt.Sprintf("%d of %d", len(nonZero), len(values))
}
