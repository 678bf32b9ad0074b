package main

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/internal/dev/failover"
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
	assert.Equal(t, summaryHeader+"| fsync 1 ms, no fault: lost connections | 2 | 1 | 2 |\n",
		gridSummary(runs))
}
