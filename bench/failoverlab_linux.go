package main

import (
	"fmt"
	"slices"
	"strings"

	"zebu/test/harness/failover"
)

// labRuns returns the number of runs for a scenario of [failover.Lab].
func labRuns(s failover.Scenario, system string, usual int) int {
	switch {
	case system == "zebu-etcd" && !strings.HasSuffix(s.Name, "power"): // the README has these
		return 0
	case system == "apache" && s.Name == "lab-star": // it lasts until the limit
		return min(usual, 1)
	case system != "zebu" && s.Name == "lab-one-way", system == "etcd" && s.Name == "lab-power":
		// These results vary most.
		return 3 * usual
	case system == "etcd": // its timeouts are random
		return 2*usual - 1
	}
	return usual
}

const labMethod = `Each server has its own network namespace. Its client writes every 50 ms, and does not retry.
A zoo.cfg has %s. %s

The table shows the seconds without an acknowledged write, for each real run. "never" means %.0f s or
more.

`

const labWritesMethod = `
### Failed and slow writes

Each cell has two medians of the same runs: the share of writes that were not acknowledged within
%[2]g s, and the latency of the slowest acknowledged write. They cover the writes that began from the
start of the fault until %[1]g s after its last step.

`

// comparedColumns has two columns for each of [stepSystems]. Those of the lab are published as
// notPredicted, and the tests of package lab/report fill them in.
const (
	comparedColumns = " ZooKeeper: lab | real | zebu: lab | real | etcd: lab | real |"
	notPredicted    = " – |"
)

// labReport returns the section with the measurements that the tests of package lab/report read.
func labReport(runs []*failoverRun) string {
	const columns = comparedColumns + " `zebu etcd`: real |\n"
	b := newSection("Failover time", "failover --scenarios 'lab-*'", "/dev/shm")
	fmt.Fprintf(b, labMethod, strings.Join(failover.Settings, ", "), describeSharing(runs),
		failover.GapLimit.Seconds())
	b.WriteString("| Scenario | Fault |" + columns + strings.Repeat("|---", 9) + "|\n")
	for _, s := range failover.Lab {
		fmt.Fprintf(b, "| `%s` | %s |%s%s\n", s.Name, s.Text, comparedCells(runs, s, listGaps),
			realCell(runs, s, "zebu-etcd", listGaps))
	}
	fmt.Fprintf(b, labWritesMethod, failover.Window.Seconds(), failover.WriteTimeout.Seconds())
	b.WriteString("| Fault |" + columns + strings.Repeat("|---", 8) + "|\n")
	for _, s := range failover.Lab {
		fmt.Fprintf(b, "| %s |%s%s\n", s.Text, comparedCells(runs, s, describeWrites),
			realCell(runs, s, "zebu-etcd", describeWrites))
	}
	b.WriteString("\n### Tuned servers\n\n| System | Settings for a failure timeout of 300 ms |\n" +
		"|---|---|\n")
	for _, system := range failoverSystems {
		name := strings.NewReplacer("apache", "ZooKeeper", "zebu-etcd", "`zebu etcd`").Replace(system)
		fmt.Fprintf(b, "| %s | `%s` |\n", name, strings.Join(failover.Tuning[system], "`, `"))
	}
	b.WriteString("\n| Runs with a new epoch or term | zebu | `zebu etcd` | ZooKeeper | etcd |\n" +
		"|---|---|---|---|---|\n")
	for _, s := range failover.Lab {
		if !s.Measures(failover.Elections) {
			continue
		}
		fmt.Fprintf(b, "| %s |", s.Text)
		for _, system := range failoverSystems {
			b.WriteString(realCell(runs, s, system, countElections))
		}
		b.WriteString("\n")
	}
	return b.String()
}

// comparedCells returns the cells of [comparedColumns].
func comparedCells(
	runs []*failoverRun, s failover.Scenario, format func([]*failoverRun) string,
) (cells string) {
	for _, system := range stepSystems {
		cells += notPredicted + realCell(runs, s, system, format)
	}
	return cells
}

// realCell returns the table cell of a system. format gets its runs, if it has any.
func realCell(
	runs []*failoverRun, s failover.Scenario, system string, format func([]*failoverRun) string,
) string {
	match := func(r *failoverRun) bool { return r.Scenario == s.Name && r.System == system }
	own := runsOf(runs, match)
	if len(own) == 0 {
		return "  |"
	}
	return " " + format(own) + " |"
}

func listGaps(runs []*failoverRun) string {
	var texts []string
	for _, gap := range slices.Sorted(slices.Values(figuresOf(runs, failover.Gap))) {
		text := fmt.Sprintf("%.2f", gap)
		if gap == failover.Never {
			text = "never"
		}
		texts = append(texts, text)
	}
	return strings.Join(texts, ", ")
}

func describeWrites(runs []*failoverRun) string {
	return fmt.Sprintf("%.0f %%, %.2f s", median(figuresOf(runs, failover.FailedShare)),
		median(figuresOf(runs, failover.Slowest)))
}

func countElections(runs []*failoverRun) string {
	elected := runsOf(runs, func(r *failoverRun) bool { return r.Figures[failover.Elections] > 0 })
	return fmt.Sprintf("%d of %d", len(elected), len(runs))
}
