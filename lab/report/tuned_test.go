package report

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/lab"
	"zebu/test/harness/level"
)

// tunings are the rows of the article's table: a system, and the settings of its tune line.
var tunings = [][2]string{
	{lab.ZooKeeper, ""},
	{lab.ZooKeeper, "tickTime=100 syncLimit=3 initLimit=200"},
	{lab.ZooKeeper, "tickTime=25 syncLimit=4 initLimit=800"},
	{lab.Zebu, ""},
	{lab.Zebu, "zebu.electionTimeout=300"},
	{lab.Etcd, ""},
	{lab.Etcd, "heartbeat-interval=30 election-timeout=300"},
	{lab.Etcd, "heartbeat-interval=10 election-timeout=100"},
}

// pauses are the lengths that the table tries.
var pauses = []lab.Micros{50, 100, 200, 300, 400, 500, 700, 1000, 1500, 5000, 9000, 10_000, 11_000}

// tunedStat runs tuned-power with other settings and another fault, as the article describes.
func tunedStat(t *testing.T, tuning [2]string, fault, measure string, duration lab.Micros) lab.Stat {
	text := regexp.MustCompile(`(?m)^tune .*\n`).ReplaceAllString(lab.Lookup("tuned-power").Text, "")
	if tuning[1] != "" {
		text += "tune " + tuning[0] + " " + tuning[1]
	}
	sc, err := lab.ParseScenario("tuned", strings.Replace(text, "power leader", fault, 1))
	require.NoError(t, err)
	sc.Duration = min(sc.Duration, duration)
	_, series, err := lab.Sweep(sc, tuning[0], 1, systemSeeds, func() {})
	require.NoError(t, err)
	require.Empty(t, series.Violated)
	st := first(valuesOf([]lab.Series{series}, measure))[0].stat
	require.False(t, st.MedianAtLeast, "%v: %s", tuning, fault)
	return st
}

// pauseLimits returns the longest pause without a new leader in any run, and the shortest with one
// in most runs.
func pauseLimits(t *testing.T, tuning [2]string) (harmless, disruptive lab.Micros) {
	for _, ms := range pauses {
		length := ms * lab.Millisecond
		st := tunedStat(t, tuning, fmt.Sprintf("pause leader for %dms", ms), "leaders", length+2*lab.Second)
		if st.Median > 0 {
			return harmless, length
		}
		if st.Max == 0 {
			harmless = length
		}
	}
	require.Fail(t, "no pause causes an election", "%v", tuning)
	return 0, 0
}

func TestDocumentTuning(t *testing.T) {
	if !*update {
		level.NeedLong(t)
	}
	table := "| System | Settings | Power loss | Graceful restart | Harmless pause | Disruptive pause |\n" +
		"|---|---|---:|---:|---:|---:|"
	for _, tuning := range tunings {
		settings := "defaults"
		if tuning[1] != "" {
			settings = "`" + tuning[1] + "`"
		}
		power := tunedStat(t, tuning, "power leader", "unavailable", 12*lab.Second)
		restart := tunedStat(t, tuning, "restart leader", "unavailable", 3*lab.Second)
		harmless, disruptive := pauseLimits(t, tuning)
		table += fmt.Sprintf("\n| %s | %s | %.2f s | %.2f s | %g s | %g s |", tuning[0], settings,
			power.Median/1e6, restart.Median/1e6, float64(harmless)/1e6, float64(disruptive)/1e6)
	}
	a := articles()[0]
	checkBlock(t, a.file(), a.text(t), "tuned", table)
}
