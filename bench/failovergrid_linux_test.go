package main

import (
	"encoding/json"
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

type gridFigures = map[failover.Figure]float64

func gaps(seconds ...float64) (runs []gridFigures) {
	for _, s := range seconds {
		runs = append(runs, gridFigures{failover.Gap: s})
	}
	return runs
}

// counts returns runs that have the same time without writes.
func counts(figure failover.Figure, values ...float64) (runs []gridFigures) {
	for _, v := range values {
		runs = append(runs, gridFigures{failover.Gap: 1, figure: v})
	}
	return runs
}

func gridRuns(scenario, system string, figures []gridFigures) (runs []*failoverRun) {
	for _, f := range figures {
		runs = append(runs, &failoverRun{
			Setup:   failover.Setup{Scenario: scenario},
			System:  system,
			Figures: f,
		})
	}
	return runs
}

func onlyScenario(t *testing.T, name string) failover.Scenario {
	t.Helper()
	selected, err := selectScenarios([]string{name})
	require.NoError(t, err)
	require.Len(t, selected, 1, "scenarios that %s selects", name)
	return selected[0]
}

func TestGridJudgesACell(t *testing.T) {
	const never = failover.Never
	const connections, sessions, failed = failover.Connections, failover.Sessions, failover.Failed
	for _, test := range []struct {
		name, row  string
		zebu, peer []gridFigures
		want       string
		repeat     bool
	}{
		{"faster", "1ms", gaps(0.6), gaps(12), "0.6/12.0", false},
		{"a little slower", "1ms", gaps(4.4), gaps(4), "4.4/4.0", false},
		{"a quarter slower", "1ms", gaps(5), gaps(4), "5.0/4.0", true},
		{"more than a quarter", "1ms", gaps(5.1), gaps(4), "**5.1/4.0, lost: time**", true},
		{"three syncs", "600ms", gaps(2.7), gaps(1), "2.7/1.0", true},
		{"more than three", "600ms", gaps(2.9), gaps(1), "**2.9/1.0, lost: time**", true},
		{"allowances do not add", "200ms", gaps(5.2), gaps(4), "**5.2/4.0, lost: time**", true},
		{"mean of uneven syncs", "uneven", gaps(3.6), gaps(1), "**3.6/1.0, lost: time**", true},
		{"no pause", "1ms", gaps(0.19), gaps(0.06), "0.2/0.1", false},
		{"a short pause", "1ms", gaps(0.3), gaps(0.1), "**0.3/0.1, lost: time**", true},
		{"one bad run", "1ms", gaps(1, never, 1), gaps(1), "1.0/1.0", false},
		{"two bad runs", "1ms", gaps(never, 1, never), gaps(9), "**never/9.0, lost: time**", true},
		{"both never", "1ms", gaps(never), gaps(never), "never/never", false},
		{"no peer", "1ms", counts(failed, 9), nil, "1.0/–", false},
		{"no zebu", "1ms", nil, gaps(1), "–/1.0", false},
		{"no losses", "1ms", counts(failed, 0), counts(failed, 0), "1.0/1.0", false},
		{"fewer losses", "1ms", counts(failed, 2), counts(failed, 3), "1.0/1.0", false},
		{"equal losses", "1ms", counts(failed, 3), counts(failed, 3), "1.0/1.0", true},
		{
			"requests", "1ms", counts(failed, 0, 7, 2), counts(failed, 1, 9, 0),
			"**1.0/1.0, lost: requests 2/1**", true,
		},
		{
			"sessions", "1ms", counts(sessions, 1), counts(sessions, 0),
			"**1.0/1.0, lost: sessions 1/0**", true,
		},
		{
			"two reasons", "1ms",
			[]gridFigures{{failover.Gap: 9, connections: 3}},
			counts(connections, 1), "**9.0/1.0, lost: time, connections 3/1**", true,
		},
	} {
		s := onlyScenario(t, "grid-"+test.row+"-kill")
		c := gridCell{*s.Cell, gridRuns(s.Name, "", test.zebu), gridRuns(s.Name, "", test.peer)}
		if c.String() != test.want || c.closeOrLost() != test.repeat {
			t.Errorf("%s: %q, repeat %v; want %q, %v",
				test.name, c, c.closeOrLost(), test.want, test.repeat)
		}
	}
}

func TestGridReport(t *testing.T) {
	page := gridReport(slices.Concat(
		gridRuns("grid-uneven-none", "zebu", counts(failover.Sessions, 2)),
		gridRuns("grid-uneven-none", "apache", counts(failover.Sessions, 1)),
		gridRuns("grid-uneven-leader1s", "zebu", gaps(2)),
		gridRuns("grid-wan1ms-vanish", "zebu-etcd", gaps(1)),
		gridRuns("grid-wan1ms-vanish", "etcd", gaps(2)),
	))
	for _, want := range []string{
		"\n| 200 to 1,500 ms | **1.0/1.0, lost: sessions 2/1** | 2.0/– | –/– |",
		"\n| 1 ms, round trip 60 ms | –/– |",
		"| 1.0/2.0 |\n\n",
		"zebu / ZooKeeper: zebu loses 1 of 1 cells.",
		" 2/1 sessions,",
		"etcd: zebu loses 0 of 1 cells.",
	} {
		assert.Contains(t, page, want)
	}
	rows := 0
	for line := range strings.Lines(page) {
		if strings.HasPrefix(line, "|") {
			rows++
			assert.Equal(t, len(failover.Columns)+2, strings.Count(line, "|"),
				"wrong number of cells in %q", line)
		}
	}
	if rows != 6 {
		t.Errorf("%d rows; want the head, two titles and the two rows with runs:\n%s", rows, page)
	}
}

func TestGridRepeatsBothSidesOfACloseCell(t *testing.T) {
	s := onlyScenario(t, "grid-1ms-kill")
	kept := slices.Concat(
		gridRuns(s.Name, "zebu", gaps(1)), gridRuns(s.Name, "apache", gaps(2)),
		gridRuns(s.Name, "zebu-etcd", gaps(2)), gridRuns(s.Name, "etcd", gaps(1)),
		gridRuns("grid-50ms-kill", "zebu", gaps(9, 9)),
	)
	b := &failoverBench{closeRuns: 3}
	for system, want := range map[string]int{"zebu": 0, "apache": 0, "zebu-etcd": 3, "etcd": 3} {
		if got := b.laterRuns(s, system, kept); got != want {
			t.Errorf("%s needs %d runs; want %d", system, got, want)
		}
	}
}

func TestSelectScenarios(t *testing.T) {
	for patterns, want := range map[string]int{
		"*":                      len(failover.All()),
		"grid-*-kill":            len(failover.Rows),
		"star,grid-1ms-*":        1 + len(failover.Columns),
		"grid-1ms-*,grid-*-kill": len(failover.Rows) + len(failover.Columns) - 1,
		"star,grid-2ms-*":        0,
		"[":                      0,
	} {
		selected, err := selectScenarios(strings.Split(patterns, ","))
		if len(selected) != want || (err != nil) != (want == 0) {
			t.Errorf("%s selects %d scenarios, %v; want %d", patterns, len(selected), err, want)
		}
	}
}

// The binary does not exist, so a run would fail.
func TestGridContinuesWithKeptResults(t *testing.T) {
	const scenario = "grid-1ms-kill"
	b := &failoverBench{
		sharedFlags: sharedFlags{zebu: "/zebu"},
		scenarios:   []string{scenario},
		systems:     []string{"zebu"},
		gridRuns:    1,
		closeRuns:   3,
		resume:      true,
		results:     t.TempDir(),
		progress:    io.Discard,
	}
	for system, gap := range map[string]float64{"zebu": 1, "apache": 2} {
		dir := filepath.Join(b.results, scenario, system, "1")
		text, err := json.Marshal(gridRuns(scenario, system, gaps(gap))[0])
		if err == nil {
			err = os.MkdirAll(dir, 0o755)
		}
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, resultFile), text, 0o644)
		}
		require.NoError(t, err)
	}
	var page strings.Builder
	require.NoError(t, b.run(t.Context(), &page))
	assert.Contains(t, page.String(), "| 1.0/2.0 |", "the kept results are missing")
	assert.NotContains(t, page.String(), "One fault", "a section without runs is written")
}
