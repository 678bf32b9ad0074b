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
		gridRuns("lab-star", "etcd", gaps(failover.Never)),
	)
	assert.Equal(t, summaryHeader+
		"| power loss (s) | 0.50 | 10.0 | 0.05 |\n"+
		"| against etcd, star partition (s) | 2.0 | never | – |\n", labSummary(runs))
}

func TestFailoverSummary(t *testing.T) {
	runs := slices.Concat(
		gridRuns("star", "zebu", gaps(3)),
		gridRuns("star", "apache", gaps(2)),
	)
	assert.Equal(t, summaryHeader+"| `star`: time without writes (s) | 3.0 | 2.0 | 1.5 |\n",
		failoverSummary(runs))
}

func TestGridSummaryHasOnlyLostCells(t *testing.T) {
	runs := slices.Concat(
		gridRuns("grid-1ms-none", "zebu", counts(failover.Sessions, 2)),
		gridRuns("grid-1ms-none", "apache", counts(failover.Sessions, 1)),
		gridRuns("grid-1ms-kill", "zebu", gaps(1.1)),
		gridRuns("grid-1ms-kill", "apache", gaps(1)),
	)
	assert.Equal(t, summaryHeader+"| fsync 1 ms, no fault: lost sessions | 2 | 1 | 2 |\n",
		gridSummary(runs))
}
