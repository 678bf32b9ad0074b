package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/failover"
)

func TestFailoverReport(t *testing.T) {
	var runs []*failoverRun
	for system, gaps := range map[string][]float64{
		"zebu":      {0.9, failover.Never, 0.5},
		"zebu-etcd": {2, failover.Never},
		"etcd":      {1.23},
	} {
		for _, gap := range gaps {
			runs = append(runs, &failoverRun{
				Setup:   failover.Setup{Scenario: "star"},
				System:  system,
				Figures: map[failover.Figure]float64{failover.Gap: gap},
			})
		}
	}
	page := failoverReport(runs)
	for _, want := range []string{
		"| 0.90 s | never | – | 1.2 s |\n", "3 of zebu, 2 of zebu-etcd, 1 of etcd.",
	} {
		assert.Contains(t, page, want)
	}
	assert.NotContains(t, page, "vanish-leader", "a scenario without runs has a row")
}

func TestLostWriteFailsTheCommand(t *testing.T) {
	b := &failoverBench{results: t.TempDir()}
	dir := filepath.Join(b.results, "star", "zebu", "1")
	require.NoError(t, os.MkdirAll(dir, 0o755))
	result := `{"Scenario": "star", "System": "zebu", "Figures": {"gap": 1, "lost": 3}}`
	require.NoError(t, os.WriteFile(filepath.Join(dir, resultFile), []byte(result), 0o644))
	require.ErrorContains(t, b.publish(io.Discard), "has lost 3 acknowledged writes")
}

func TestLabReport(t *testing.T) {
	var runs []*failoverRun
	for _, gap := range []float64{failover.Never, 10.5, 2} {
		runs = append(runs, &failoverRun{
			Setup:  failover.Setup{Scenario: "lab-star"},
			System: "apache",
			Alone:  true,
			Figures: map[failover.Figure]float64{
				failover.Gap:         gap,
				failover.FailedShare: 4 * gap,
				failover.Slowest:     gap / 10,
			},
		})
	}
	assert.Contains(t, labReport(runs), "| star partition | – | 2.00, 10.50, never | – |  | – |  |  |\n")
	assert.Contains(t, labReport(runs), "| star partition | – | 42 %, 1.05 s | – |  | – |  |  |\n")
	assert.Contains(t, labReport(runs), "One ensemble runs at a time.")
	runs[1].Alone = false
	assert.Contains(t, labReport(runs), "Several ensembles share the host.")
}

// The tests of package lab/report find a figure by its scenario, label and column. A report with
// another layout than the stored page would break them after an hour of measuring.
func TestStoredSectionsHaveTheReportsLayout(t *testing.T) {
	// layout keeps the cells before the figures, and the number of cells.
	layout := func(text string) (lines []string) {
		labels := 0
		for line := range strings.Lines(text) {
			cells := strings.Split(line, "|")
			if len(cells) == 1 {
				labels = 0
			} else if at := slices.Index(cells, " ZooKeeper: lab "); at > 0 {
				labels = at
			} else if labels > 0 {
				line = fmt.Sprint(cells[:labels], len(cells), "\n")
			} else {
				line = cells[1] + "\n"
			}
			lines = append(lines, line)
		}
		return lines
	}
	stored, shared := readPage(t, detailsFile), []*failoverRun{{}}
	p := pages{answers: readPage(t, answersFile), details: stored}
	require.NoError(t, p.put(section{text: labReport(shared)}))
	require.NoError(t, p.put(section{text: stepsReport(shared)}))
	assert.NotEqual(t, stored, p.details)
	assert.Equal(t, layout(stored), layout(p.details))
}

func TestTunedScenarios(t *testing.T) {
	b := &failoverBench{
		scenarios:   []string{"lab-pause", "lab-tuned-pause"},
		systems:     []string{"zebu"},
		runs:        2,
		sharedFlags: sharedFlags{zebu: "/zebu"},
	}
	runs, err := b.plan(t.Context(), b.firstRuns)
	require.NoError(t, err)
	require.Len(t, runs, 4)
	assert.Empty(t, runs[0].Tuning)
	assert.Equal(t, []string{"zebu.electionTimeout=300"}, runs[2].Tuning)
	for i, elections := range []float64{0, 0, 2, 0} {
		runs[i].Figures = map[failover.Figure]float64{failover.Elections: elections}
	}
	assert.Contains(t, labReport(runs), "| leader paused for 400 ms | 0 of 2 |  |  |  |\n"+
		"| leader paused for 400 ms, tuned | 1 of 2 |  |  |  |\n")
}

func TestFailoverPlan(t *testing.T) {
	b := &failoverBench{
		scenarios:   []string{"quorum-port", failover.Busy, "catch-up"},
		systems:     []string{"zebu", "zebu-etcd", "apache"},
		runs:        2,
		sharedFlags: sharedFlags{zebu: "/zebu"},
	}
	planned, err := b.plan(t.Context(), b.firstRuns)
	var got []string
	for _, r := range planned {
		got = append(got, r.Dir+":"+r.Command[1])
	}
	want := "catch-up/zebu/1:server catch-up/zebu/2:server catch-up/zebu-etcd/1:etcd " +
		"catch-up/zebu-etcd/2:etcd quorum-port/zebu/1:server quorum-port/zebu/2:server"
	if err != nil || strings.Join(got, " ") != want {
		t.Errorf("planned %q, %v; want %q", got, err, want)
	}
	b.scenarios = []string{"none"}
	_, err = b.plan(t.Context(), b.firstRuns)
	assert.Error(t, err, "an unknown scenario is accepted")
}
