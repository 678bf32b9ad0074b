package report

import (
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/lab"
	"zebu/test/harness/failover/steps"
	"zebu/test/harness/level"
)

// stepDisagreements is like disagreements, for the table of steps.
var stepDisagreements = map[string]float64{
	"catch-up-partition zookeeper time to a current read": 0.3,
	"catch-up-partition zebu time to a current read":      0.3,
	"catch-up-restart zookeeper time to a current read":   0.7,
	"catch-up-restart zebu time to a current read":        0.1,
	"remove-leader etcd refusals":                         1,
	"retry zebu time without writes":                      0.15,
}

// realSteps returns the cells of a row, and the values that "bench failover" has recorded there, by
// system.
func realSteps(t *testing.T, page details, s steps.Scenario, row steps.Row) (figureRow, map[string][]float64) {
	cells, values := page.row(t, " `step-"+s.Name+"` ", row.Label), map[string][]float64{}
	for i, system := range lab.Systems() {
		if system != lab.ZooKeeper || !s.Reads(lab.ReadQuorum) {
			values[system] = numbersIn(t, cells.real(i))
		}
	}
	return cells, values
}

func TestEachStepIsMeasured(t *testing.T) {
	page := readDetails(t)
	for _, s := range steps.All() {
		assert.NotEmpty(t, s.Rows, s.Name)
		for _, row := range s.Rows {
			realSteps(t, page, s, row)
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
	page, count := readDetails(t), newTally()
	for _, s := range steps.All() {
		for column, system := range lab.Systems() {
			for i, own := range predictSteps(t, s, system) {
				row := s.Rows[i]
				cells, measured := realSteps(t, page, s, row)
				if measured[system] == nil {
					cells.set(column, "", "")
					continue
				}
				name, value := s.Name+" "+system+" "+row.Label, median(measured[system])
				predicted, off := row.Format(median(own)), excess(row, own, value)
				assert.LessOrEqual(t, off, stepDisagreements[name],
					"%s: predicted %s, measured %s", name, predicted, row.Format(value))
				count.add(off <= 0, excess(row, []float64{0}, value) <= 0)
				cells.set(column, predicted, boldUnless(off <= 0, cells.real(column)))
			}
		}
	}
	checkBlock(t, detailsFile, page.String(), "compared steps", "The lab's steps: "+count.String())
}
