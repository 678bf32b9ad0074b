package report

import (
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/lab"
	"zebu/test/harness/level"
)

// figure is a result that is compared with real servers.
type figure struct {
	name, format string
	tolerance    float64 // or a quarter of the measured value
}

// The figures: seconds without writes, the percentage of failed writes, and the slowest other one.
var (
	gap     = figure{"gap", "%.2f", 0.2}
	failed  = figure{"failed", "%.0f %%", 5}
	slowest = figure{"slowest", "%.2f s", 0.2}
)

// disagreements has the cells that are bold in details.md, which says why, and by how much each
// may exceed its tolerance.
var disagreements = map[string]float64{
	"restart zookeeper slowest":     0.4,
	"restart etcd slowest":          0.7,
	"tuned-pause zookeeper failed":  1,
	"tuned-pause zookeeper slowest": 0.1,
	"short-cut zookeeper slowest":   0.1,
	"wan zookeeper slowest":         0.1,
	"flapping zookeeper slowest":    0.7,
	"flapping zebu slowest":         0.7,
	"flapping etcd slowest":         0.7,
}

var never = math.Inf(1)

// comparison has the medians of a scenario in the lab and on real servers.
type comparison struct {
	scenario            *lab.Scenario
	system              string
	predicted, measured map[figure]float64
	gaps, writes        figureRow
}

func (c comparison) agrees(f figure, extra float64) bool {
	predicted, measured := c.predicted[f], c.measured[f]
	if predicted == never || measured == never {
		return predicted == measured
	}
	return math.Abs(predicted-measured) <= max(f.tolerance, measured/4)+extra
}

func median(values []float64) float64 {
	slices.Sort(values)
	return (values[(len(values)-1)/2] + values[len(values)/2]) / 2
}

// numbersIn returns the numbers of a table cell.
func numbersIn(t *testing.T, cell string) (values []float64) {
	for text := range strings.SplitSeq(cell, ",") {
		text = strings.NewReplacer("never", "inf", "yes", "1", "no", "0").Replace(text)
		v, err := strconv.ParseFloat(strings.Trim(text, " %ms"), 64)
		require.NoError(t, err)
		values = append(values, v)
	}
	return values
}

// compareWithServers simulates the cells that "bench failover" has recorded.
func compareWithServers(t *testing.T, page details, seeds map[string]int) (all []comparison) {
	files, err := filepath.Glob("../scenarios/measured/*.txt")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		name := strings.TrimSuffix(filepath.Base(file), ".txt")
		sc, err := lab.ParseScenario(name, readFile(t, file))
		require.NoError(t, err)
		gaps := page.row(t, " `lab-"+name+"` ", sc.Title)
		writes := page.row(t, "### Failed and slow writes", sc.Title)
		for i, system := range lab.Systems() {
			others := numbersIn(t, writes.real(i))
			measured := map[figure]float64{
				gap:     median(numbersIn(t, gaps.real(i))),
				failed:  others[0],
				slowest: others[1],
			}
			predicted := predict(t, sc, system, seeds[system])
			all = append(all, comparison{sc, system, predicted, measured, gaps, writes})
		}
	}
	require.Equal(t, len(files), strings.Count(page.String(), "\n| `lab-"), "a row has no scenario")
	return all
}

// writeWindow is how long after the last step the benchmark counts the writes that begin.
const writeWindow = 3 * lab.Second

func predict(t *testing.T, sc *lab.Scenario, system string, seeds int) map[figure]float64 {
	own := *sc
	if system != lab.ZooKeeper {
		own.Duration = min(own.Duration, sc.Steps[len(sc.Steps)-1].At+2*writeWindow)
	}
	own.SkipUntil = own.Duration
	var gaps, shares, times []float64
	for seed := range seeds {
		r, err := lab.Execute(&own, system, uint64(1+seed), true)
		require.NoError(t, err)
		require.Empty(t, r.Violations)
		outage := float64(r.Measures.Unavailable) / 1e6
		if outage >= 40 { // the benchmark's limit
			outage = never
		} else {
			require.False(t, r.Measures.Stalled, "%s is too short for %s", sc.Name, system)
		}
		share, longest := judgeWrites(r)
		gaps, shares, times = append(gaps, outage), append(shares, share), append(times, longest)
	}
	return map[figure]float64{gap: median(gaps), failed: median(shares), slowest: median(times)}
}

// judgeWrites returns the figures failed and slowest of a run.
func judgeWrites(r *lab.Run) (share, longest float64) {
	from := r.Marks[slices.IndexFunc(r.Marks, func(m lab.Mark) bool { return m.At > 0 })].At
	until := r.Marks[len(r.Marks)-1].At + writeWindow
	var all, lost float64
	for _, c := range r.Commands {
		if c.Sent < from || c.Sent >= until {
			continue
		}
		all++
		if c.OK {
			longest = max(longest, float64(c.Done-c.Sent)/1e6)
		} else {
			lost++
		}
	}
	return 100 * lost / all, longest
}

func checkAgreement(t *testing.T, cells []comparison, unsettled map[string]float64) {
	for _, c := range cells {
		for _, f := range []figure{gap, failed, slowest} {
			name := c.scenario.Name + " " + c.system + " " + f.name
			assert.True(t, c.agrees(f, disagreements[name]+unsettled[name]),
				"%s: predicted %.2f, measured %.2f", name, c.predicted[f], c.measured[f])
		}
	}
}

// Some medians settle only with the seeds of the next test.
func TestAgreesWithRealServers(t *testing.T) {
	seeds := map[string]int{lab.ZooKeeper: 3, lab.Zebu: 1, lab.Etcd: 11}
	cells := compareWithServers(t, readDetails(t), seeds)
	unsettled := map[string]float64{"power etcd gap": 0.1, "wan etcd gap": 0.2, "wan zookeeper gap": 0.1}
	checkAgreement(t, cells, unsettled)
}

func TestDocumentComparison(t *testing.T) {
	if !*update {
		level.NeedLong(t)
	}
	page, count := readDetails(t), newTally()
	cells := compareWithServers(t, page, map[string]int{lab.ZooKeeper: 50, lab.Zebu: 50, lab.Etcd: 50})
	checkAgreement(t, cells, nil)
	for _, c := range cells {
		c.fillIn()
		zero := comparison{measured: c.measured}
		for _, f := range []figure{gap, failed, slowest} {
			count.add(c.agrees(f, 0), zero.agrees(f, 0))
		}
	}
	checkBlock(t, detailsFile, page.String(), "compared failovers", "Leader and link faults: "+count.String())
}

// fillIn writes the lab's figures into the page, and marks the real ones that disagree.
func (c comparison) fillIn() {
	predicted := func(f figure) string {
		return strings.Replace(fmt.Sprintf(f.format, c.predicted[f]), "+Inf", "never", 1)
	}
	measured := func(f figure) string {
		return boldUnless(c.agrees(f, 0), fmt.Sprintf(f.format, c.measured[f]))
	}
	i := slices.Index(lab.Systems(), c.system)
	c.gaps.set(i, predicted(gap), boldUnless(c.agrees(gap, 0), c.gaps.real(i)))
	c.writes.set(i, predicted(failed)+", "+predicted(slowest), measured(failed)+", "+measured(slowest))
}
