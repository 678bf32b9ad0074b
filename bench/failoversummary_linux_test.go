package main

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/test/harness/failover"
)

func TestLabSummary(t *testing.T) {
	runs := slices.Concat(
		gridRuns("lab-power", "zebu", gaps(0.5, 9, 0.4)),
		gridRuns("lab-power", "apache", gaps(10)),
		gridRuns("lab-power", "etcd", gaps(1)), // without zebu-etcd, it has no row
		gridRuns("lab-star", "zebu", gaps(2)),
		gridRuns("lab-star", "apache", gaps(failover.Never)),
	)
	assert.Equal(t, summaryHeader+
		"| power loss (s) | 0.50 | 10.0 | 0.05 |\n"+
		"| star partition (s) | 2.0 | never | – |\n", labSummary(runs))
}

func TestFailoverSummary(t *testing.T) {
	runs := slices.Concat(
		gridRuns("star", "zebu", gaps(3)),
		gridRuns("star", "apache", gaps(2)),
	)
	assert.Equal(t, summaryHeader+"| `star`: time without writes (s) | 3.0 | 2.0 | 1.5 |\n",
		failoverSummary(runs))
}

func TestGridSummary(t *testing.T) {
	runs := slices.Concat(
		gridRuns("grid-1ms-none", "zebu", counts(failover.Connections, 2)),
		gridRuns("grid-1ms-none", "apache", counts(failover.Connections, 1)),
	)
	assert.Equal(t, summaryHeader+
		"| `grid-1ms-none`: lost connections | 2 | 1 | 2 |\n"+
		"| `grid-1ms-none`: time without writes (s) | 1.0 | 1.0 | 1 |\n", gridSummary(runs))
}

func TestStepsSummary(t *testing.T) {
	const label = "latency of a leader read"
	runs := slices.Concat(
		gridRuns("step-read-weak", "zebu", counts(label, 300)),
		gridRuns("step-read-weak", "apache", counts(label, 2)),
		gridRuns("step-read-weak", "etcd", counts(label, 600)),
	)
	assert.Equal(t, summaryHeader+
		"| `step-read-weak`: "+label+" | 300 | 2 | 150 |\n"+
		"| against etcd, `step-read-weak`: "+label+" | 300 | 600 | 0.5 |\n", stepsSummary(runs))
}
