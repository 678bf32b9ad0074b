package report

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/lab"
)

func TestUnfinishedRunsAreShown(t *testing.T) {
	sc, err := lab.ParseScenario("short", "duration 500ms\nat 100ms crash leader")
	require.NoError(t, err)
	var runs []lab.Run
	var series []lab.Series
	for _, p := range []string{lab.ZAB, lab.Raft} {
		r, s, err := lab.Sweep(sc, p, 1, 2, func() {})
		require.NoError(t, err)
		runs, series = append(runs, *r), append(series, s)
	}
	var page strings.Builder
	require.NoError(t, Write(&page, []Section{{runs, series}}, ""))
	section := sectionOf.FindString(page.String())
	assert.Contains(t, section, ">≥ 400 ms [2 of 2 unfinished]<")
	assert.Contains(t, section, "Raft has no leader that can commit for ≥ 400 ms")
	assert.NotContains(t, section, "times what ZAB took")
}

func TestCellCountsRunsWithoutValue(t *testing.T) {
	st := lab.Stat{Name: "timeToLeader", Unit: "us", N: 2, Unfinished: 2, Min: 400e3}
	c := newCell(st.Name, lab.Series{Seeds: 20, Stats: []lab.Stat{st}})
	assert.Contains(t, c.Median, "only 2 of 20 runs")
	assert.Equal(t, "≥ 400 ms", c.Min)
}
