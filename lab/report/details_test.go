package report

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const detailsFile = "../../bench/details.md"

// details is the page that compares the lab with real servers, as the cells of each line.
// "bench failover" writes its real figures, and the tests here write the lab's.
type details [][]string

func readFile(t *testing.T, file string) string {
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	return string(text)
}

func readDetails(t *testing.T) (d details) {
	for line := range strings.SplitSeq(readFile(t, detailsFile), "\n") {
		d = append(d, strings.Split(line, "|"))
	}
	return d
}

// row returns the figures after a label. It searches from the line with the cell start, up to the
// next scenario.
func (d details) row(t *testing.T, start, label string) figureRow {
	started := false
	for _, cells := range d {
		if started && len(cells) > 1 && strings.HasPrefix(cells[1], " `") {
			break
		}
		started = started || slices.Contains(cells, start)
		if at := slices.Index(cells, " "+label+" "); started && at >= 0 {
			return cells[at+1:]
		}
	}
	require.Failf(t, "no measurement", "%s, %s: measure it as bench/publish.sh does", start, label)
	return nil
}

func (d details) String() string {
	var lines []string
	for _, cells := range d {
		lines = append(lines, strings.Join(cells, "|"))
	}
	return strings.Join(lines, "\n")
}

// figureRow is part of [details]. It has a lab cell and a real cell for each of [lab.Systems].
type figureRow []string

func (r figureRow) real(system int) string {
	return strings.TrimSpace(strings.ReplaceAll(r[2*system+1], "*", ""))
}

func (r figureRow) set(system int, predicted, measured string) {
	r[2*system], r[2*system+1] = " "+predicted+" ", " "+measured+" "
}

func boldUnless(agrees bool, text string) string {
	if agrees {
		return text
	}
	return "**" + text + "**"
}

// tally counts the figures that agree. One has an effect if a prediction of zero would disagree.
// Only those are evidence that the lab predicts anything.
type tally struct{ all, agreeing map[bool]int } // by whether they have an effect

func newTally() tally { return tally{map[bool]int{}, map[bool]int{}} }

func (c tally) add(agrees, zeroAgrees bool) {
	c.all[!zeroAgrees]++
	if agrees {
		c.agreeing[!zeroAgrees]++
	}
}

func (c tally) String() string {
	return fmt.Sprintf("**%d of the %d figures with an effect agree**, and %d of the other %d.",
		c.agreeing[true], c.all[true], c.agreeing[false], c.all[false])
}

// checkBlock compares a file with text, in which block replaces what follows a marker.
func checkBlock(t *testing.T, file, text, name, block string) {
	marker := "<!-- " + name + " -->"
	require.Contains(t, text, marker)
	renewed := regexp.MustCompile(`(?s)`+marker+`.*?<!-- end -->`).
		ReplaceAllLiteralString(text, marker+"\n\n"+block+"\n\n<!-- end -->")
	if *update {
		require.NoError(t, os.WriteFile(file, []byte(renewed), 0o644))
	}
	assert.Equal(t, renewed, readFile(t, file), "go test ./lab/report -run TestDocument -update")
}
