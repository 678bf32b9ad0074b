package report

import (
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/dev/failover/steps"
	"zebu/internal/dev/level"
	"zebu/lab"
)

// stepDisagreements is like disagreements, for the table of steps.
var stepDisagreements = map[string]float64{
	"retry zebu time without writes":                      0.2,
	"catch-up-partition zookeeper time to a current read": 0.3,
	"catch-up-partition zebu time to a current read":      0.1,
	"catch-up-restart zookeeper time to a current read":   0.7,
}

// realSteps returns the values that "bench failover" has recorded for a row, by system.
func realSteps(t *testing.T, s steps.Scenario, row steps.Row) map[string][]float64 {
	page, err := os.ReadFile("../../bench/details.md")
	require.NoError(t, err)
	_, rest, found := strings.Cut(string(page), fmt.Sprintf("| `step-%s` | %s |", s.Name, row.Label))
	require.True(t, found, "%s, %s: measure step-* as bench/publish.sh does", s.Name, row.Label)
	values := map[string][]float64{}
	for i, system := range lab.Systems() {
		if system != lab.ZooKeeper || !s.Reads(lab.ReadQuorum) {
			values[system] = numbersIn(t, strings.Split(rest, "|")[i])
		}
	}
	return values
}

func TestEachStepIsMeasured(t *testing.T) {
	for _, s := range steps.All() {
		assert.NotEmpty(t, s.Rows, s.Name)
		for _, row := range s.Rows {
			realSteps(t, s, row)
		}
	}
}

// excess returns by how much a real value misses the lab's runs; it is at most 0 if they agree.
// There are few real runs, so a value that one of the lab's runs reaches agrees too.
func excess(row steps.Row, predicted []float64, measured float64) float64 {
	off := math.Abs(median(predicted) - measured)
	switch {
	case row.Tolerance == 0:
		return off
	case slices.Min(predicted) <= measured && measured <= slices.Max(predicted):
		return 0
	}
	return off - max(row.Tolerance, measured/4)
}

// predictSteps returns the values of each row, over an odd number of seeds.
func predictSteps(t *testing.T, s steps.Scenario, system string) [][]float64 {
	rows := make([][]float64, len(s.Rows))
	for seed := range uint64(21) {
		values, err := s.Predict(system, 1+seed)
		require.NoError(t, err)
		for i, v := range values {
			rows[i] = append(rows[i], v)
		}
	}
	return rows
}

func TestDocumentSteps(t *testing.T) {
	if !*update {
		level.NeedLong(t)
	}
	table := "| Scenario | Figure | ZooKeeper: lab | real | zebu: lab | real | etcd: lab | real |\n" +
		"|---|---|" + strings.Repeat("---:|", 6)
	cells, agreeing := 0, 0
	for _, s := range steps.All() {
		predicted := map[string][][]float64{}
		for _, system := range lab.Systems() {
			predicted[system] = predictSteps(t, s, system)
		}
		title := s.Title
		for i, row := range s.Rows {
			table += fmt.Sprintf("\n| %s | %s |", title, row.Label)
			title = ""
			measured := realSteps(t, s, row)
			for _, system := range lab.Systems() {
				if measured[system] == nil {
					table += " | |"
					continue
				}
				own, value := predicted[system][i], median(measured[system])
				name, text := s.Name+" "+system+" "+row.Label, row.Format(value)
				assert.LessOrEqual(t, excess(row, own, value), stepDisagreements[name],
					"%s: predicted %s, measured %s", name, row.Format(median(own)), text)
				cells++
				if excess(row, own, value) <= 0 {
					agreeing++
				} else {
					text = "**" + text + "**"
				}
				table += fmt.Sprintf(" %s | %s |", row.Format(median(own)), text)
			}
		}
	}
	checkBlock(t, "compared steps", table+fmt.Sprintf("\n\n%d of the %d cells agree.", agreeing, cells))
}
