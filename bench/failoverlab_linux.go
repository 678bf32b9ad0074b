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
	case system == "zebu-etcd" && s.Name != "lab-power": // the README has this figure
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
[ZAB and Raft compared](../docs/zab-vs-raft.md#the-lab-and-real-servers) has the medians.

`, describeSharing(runs))
	b.WriteString("| Scenario | Fault | zebu | `zebu etcd` | Apache | etcd |\n" +
		"|---|---|---|---|---|---|\n")
	for _, s := range failover.Lab {
		fmt.Fprintf(b, "| `%s` | %s |", s.Name, s.Text)
		for _, system := range failoverSystems {
			match := func(r *failoverRun) bool { return r.Scenario == s.Name && r.System == system }
			gaps := figuresOf(runsOf(runs, match), failover.Gap)
			slices.Sort(gaps)
			var texts []string
			for _, gap := range gaps {
				text := fmt.Sprintf("%.2f", gap)
				if gap == failover.Never {
					text = "never"
				}
				texts = append(texts, text)
			}
			fmt.Fprintf(b, " %s |", strings.Join(texts, ", "))
		}
		b.WriteString("\n")
	}
	return b.String()
}
