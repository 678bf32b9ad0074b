package report

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/dev/level"
	"zebu/lab"
)

// extraTolerance is for the cells that are at or beyond the limit. The article says why.
var extraTolerance = map[string]float64{"kill zookeeper": 0.1, "wan zookeeper": 0.1, "kill etcd": 0.2}

var never = math.Inf(1)

// comparison is the median time without writes, in seconds, in the lab and on real servers.
type comparison struct {
	scenario            *lab.Scenario
	system              string
	predicted, measured float64
	runs                int
}

func (c comparison) agrees(extra float64) bool {
	if c.predicted == never || c.measured == never {
		return c.predicted == c.measured
	}
	return math.Abs(c.predicted-c.measured) <= max(0.2, c.measured/4)+extra
}

// compareWithServers simulates the cells that "bench failover" has recorded.
func compareWithServers(t *testing.T, seeds map[string]int) (all []comparison) {
	page, err := os.ReadFile("../../bench/details.md")
	require.NoError(t, err)
	columns := map[string]int{lab.Zebu: 3, lab.ZooKeeper: 5, lab.Etcd: 6}
	for _, row := range regexp.MustCompile("(?m)^\\| `lab-(.*?)`.*").FindAllStringSubmatch(string(page), -1) {
		text, err := os.ReadFile("../scenarios/measured/" + row[1] + ".txt")
		require.NoError(t, err)
		sc, err := lab.ParseScenario(row[1], string(text))
		require.NoError(t, err)
		for _, system := range lab.Systems() {
			var runs []float64
			for run := range strings.SplitSeq(strings.Split(row[0], "|")[columns[system]], ",") {
				v, err := strconv.ParseFloat(strings.Replace(strings.TrimSpace(run), "never", "inf", 1), 64)
				require.NoError(t, err)
				runs = append(runs, v)
			}
			n := len(runs)
			median := (runs[(n-1)/2] + runs[n/2]) / 2
			all = append(all, comparison{sc, system, predict(t, sc, system, seeds[system]), median, n})
		}
	}
	files, err := filepath.Glob("../scenarios/measured/*.txt")
	require.NoError(t, err)
	require.Len(t, all, 3*len(files), "each scenario has a row of measurements")
	return all
}

func predict(t *testing.T, sc *lab.Scenario, system string, seeds int) float64 {
	own := *sc
	if system != lab.ZooKeeper {
		own.Duration = min(own.Duration, 7*lab.Second)
	}
	_, series, err := lab.Sweep(&own, system, 1, seeds)
	require.NoError(t, err)
	require.Empty(t, series.Violated)
	st := first(valuesOf([]lab.Series{series}, "unavailable"))[0].stat
	if st.Median >= 40e6 { // the benchmark's limit
		return never
	}
	require.False(t, st.MedianAtLeast, "%s is too short for %s", sc.Name, system)
	return st.Median / 1e6
}

// etcd's timeouts are random, so its median needs as many seeds as in the article.
func TestAgreesWithRealServers(t *testing.T) {
	for _, c := range compareWithServers(t, map[string]int{lab.ZooKeeper: 3, lab.Zebu: 1, lab.Etcd: 50}) {
		name := c.scenario.Name + " " + c.system
		assert.True(t, c.agrees(extraTolerance[name]), "%s: predicted %.2f s, measured %.2f s",
			name, c.predicted, c.measured)
	}
}

func TestDocumentComparison(t *testing.T) {
	if !*update {
		level.NeedLong(t)
	}
	seconds := func(v float64) string {
		return strings.Replace(fmt.Sprintf("%.2f s", v), "+Inf s", "never", 1)
	}
	table := "| Fault | ZooKeeper: lab | real | zebu: lab | real | etcd: lab | real |\n|---|" +
		strings.Repeat("---:|", 6)
	cells := compareWithServers(t, map[string]int{lab.ZooKeeper: 50, lab.Zebu: 50, lab.Etcd: 50})
	agreeing := len(cells)
	for i, c := range cells {
		if i%3 == 0 {
			table += "\n| " + c.scenario.Title + " |"
		}
		measured := seconds(c.measured)
		if !c.agrees(0) {
			measured = "**" + measured + "**"
			agreeing--
		}
		table += fmt.Sprintf(" %s | %s (%d) |", seconds(c.predicted), measured, c.runs)
	}
	table += fmt.Sprintf("\n\n%d of the %d cells agree within a quarter or 0.2 s, whichever is more. "+
		"The others are bold.", agreeing, len(cells))
	checkBlock(t, "compared", table)
}

// checkBlock compares a table with the one after a marker in the article on ZAB and Raft.
func checkBlock(t *testing.T, name, table string) {
	a, marker := articles()[0], "<!-- "+name+" -->"
	require.Contains(t, a.text(t), marker)
	renewed := regexp.MustCompile(`(?s)`+marker+`.*?<!-- end -->`).
		ReplaceAllLiteralString(a.text(t), marker+"\n\n"+table+"\n\n<!-- end -->")
	if *update {
		require.NoError(t, os.WriteFile(a.file(), []byte(renewed), 0o644))
	}
	assert.Equal(t, renewed, a.text(t), "go test ./lab/report -run TestDocument -update")
}
