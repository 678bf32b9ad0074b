package main

import (
	"fmt"
	"slices"
	"strings"

	"zebu/lab"
	"zebu/test/harness/failover"
)

// stepSystems are the systems that the lab simulates, in the order of [lab.Systems].
var stepSystems = []string{"apache", "zebu", "etcd"}

// stepRuns returns the number of runs for a scenario of [failover.Scripts].
func stepRuns(s failover.Scenario, system string, usual int) int {
	lacksReadMode := system == "apache" && s.Script.Reads(lab.ReadQuorum)
	if lacksReadMode || !slices.Contains(stepSystems, system) {
		return 0
	}
	return usual
}

const stepsMethod = `Real servers run the lab's scenario files in test/harness/failover/steps, once each.
%s A seccomp filter delays the fsyncs. Reconfigurations go to the
leader, and a latency is the median of a run. ZooKeeper has no quorum reads, and zebu's are a
sync and a get.

`

// stepsReport returns the section with the measurements of [failover.Scripts], which the tests of
// package lab/report read.
func stepsReport(runs []*failoverRun) string {
	b := newSection("The lab's steps on real servers", "failover --scenarios 'step-*'", "/dev/shm")
	fmt.Fprintf(b, stepsMethod, describeSharing(runs))
	b.WriteString("| Scenario | Fault | Figure |" + comparedColumns + "\n" +
		strings.Repeat("|---", 9) + "|\n")
	for _, s := range failover.Scripts() {
		start := fmt.Sprintf("| `%s` | %s |", s.Name, s.Script.Title)
		for _, row := range s.Script.Rows {
			listValues := func(own []*failoverRun) string {
				var texts []string
				for _, value := range figuresOf(own, failover.Figure(row.Label)) {
					texts = append(texts, row.Format(value))
				}
				return strings.Join(texts, ", ")
			}
			fmt.Fprintf(b, "%s %s |%s\n", start, row.Label, comparedCells(runs, s, listValues))
			start = "| | |"
		}
	}
	return b.String()
}
