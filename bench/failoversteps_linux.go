package main

import (
	"fmt"
	"slices"
	"strings"

	"zebu/internal/dev/failover"
	"zebu/lab"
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

const stepsMethod = `The servers run the lab's scenario files in internal/dev/failover/steps.
The first line of each file describes it. %s
Each value is one run, and a latency is its median. A seccomp filter delays the fsyncs.
Reconfigurations go to the leader. For quorum reads, which ZooKeeper lacks, zebu has
zebu.sync.quorum=true.

| Scenario | Figure | ZooKeeper | zebu | etcd |
|---|---|---|---|---|
`

// stepsReport returns the section with the measurements of [failover.Scripts], which the tests of
// package lab/report read.
func stepsReport(runs []*failoverRun) string {
	b := newSection("The lab's steps on real servers", "failover --scenarios 'step-*'", "/dev/shm")
	fmt.Fprintf(b, stepsMethod, describeSharing(runs))
	for _, s := range failover.Scripts() {
		for _, row := range s.Script.Rows {
			fmt.Fprintf(b, "| `%s` | %s |", s.Name, row.Label)
			for _, system := range stepSystems {
				own := runsOf(runs, func(r *failoverRun) bool {
					return r.Scenario == s.Name && r.System == system
				})
				var texts []string
				for _, value := range figuresOf(own, failover.Figure(row.Label)) {
					texts = append(texts, row.Format(value))
				}
				fmt.Fprintf(b, " %s |", strings.Join(texts, ", "))
			}
			b.WriteString("\n")
		}
	}
	return b.String()
}
