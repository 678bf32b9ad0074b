package simrun

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/internal/text/ui"
	"zebu/lab/sim"
)

func TestReportListsTheWorstSeedsFirst(t *testing.T) {
	const gap = sim.Figure(2)
	var all tally
	for seed, fast := range []sim.Time{3 * sim.Second, 9 * sim.Second} {
		v := &sim.Verdict{Comparison: sim.NewComparison(uint64(seed)), Losses: []sim.Figure{gap}}
		v.Fast[gap], v.Slow[gap] = int64(fast), int64(sim.Second)
		all.add(v)
	}
	all.add(&sim.Verdict{})
	all.add(&sim.Verdict{Err: errors.New("a check has failed")})
	var out strings.Builder
	object := new(Options).reportReason(&out, &all, gap)
	assert.Equal(t, `
time without a write: lost in 2 of 4 seeds (50.0%)
  seed 1: 9.0 / 1.0 s
  seed 0: 3.0 / 1.0 s
`, out.String())
	assert.Equal(t, ui.Object{"lost": 2, "worst": []uint64{1, 0}}, object)
	assert.Equal(t, []string{"writeGapSeconds"}, verdictObject(all.lost[0])["losses"])
	assert.Len(t, all.failed, 1)
}
