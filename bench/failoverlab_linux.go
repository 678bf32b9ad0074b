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
	case system != "zebu" && s.Name == "lab-one-way", system == "etcd" && s.Name == "lab-power":
		// These results vary most.
		return 3 * usual
	case system == "etcd": // its timeouts are random
		return 2*usual - 1
	}
	return usual
}

const labMethod = `Each member has a network namespace, and a probe that writes to it every 50 ms. A zoo.cfg has
%s. %s
The cells show the seconds without an acknowledged write in each run; "never" means %.0f s or more.
`

const labWritesMethod = `
### Failed and slow writes

The share of the probes' writes that were not acknowledged within %[2]g s, and the slowest of the
others, as medians of the same runs. Writes count if they began between the fault and %[1]g s after
its last step. A failed member's probe counts too. A cut link is between the leader and a follower.

| Fault | zebu | ` + "`zebu etcd`" + ` | ZooKeeper | etcd |
|---|---|---|---|---|
`

// labReport returns the section with the measurements that the tests of package lab read.
func labReport(runs []*failoverRun) string {
	b := newSection("Failover time", "failover --scenarios 'lab-*'", "/dev/shm")
	fmt.Fprintf(b, labMethod, strings.Join(failover.Settings, ", "), describeSharing(runs),
		failover.GapLimit.Seconds())
	b.WriteString("\n")
	b.WriteString("| Scenario | Fault | zebu | `zebu etcd` | ZooKeeper | etcd |\n" +
		"|---|---|---|---|---|---|\n")
	for _, s := range failover.Lab {
		fmt.Fprintf(b, "| `%s` | %s |%s\n", s.Name, s.Text, labCells(runs, s, listGaps))
	}
	fmt.Fprintf(b, labWritesMethod, failover.Window.Seconds(), failover.WriteTimeout.Seconds())
	for _, s := range failover.Lab {
		fmt.Fprintf(b, "| %s |%s\n", s.Text, labCells(runs, s, describeWrites))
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
		if s.Measures(failover.Elections) {
			fmt.Fprintf(b, "| %s |%s\n", s.Text, labCells(runs, s, countElections))
		}
	}
	return b.String()
}

// labCells returns a table cell for each system. format gets its runs, if it has any.
func labCells(
	runs []*failoverRun, s failover.Scenario, format func([]*failoverRun) string,
) (cells string) {
	for _, system := range failoverSystems {
		match := func(r *failoverRun) bool { return r.Scenario == s.Name && r.System == system }
		text := ""
		if own := runsOf(runs, match); len(own) > 0 {
			text = format(own)
		}
		cells += " " + text + " |"
	}
	return cells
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
