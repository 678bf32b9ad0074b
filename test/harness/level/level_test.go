package level

import (
	"flag"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func setShortFlag(t *testing.T, value bool) {
	t.Helper()
	set := func(value bool) {
		require.NoError(t, flag.Set("test.short", strconv.FormatBool(value)))
	}
	before := testing.Short()
	t.Cleanup(func() { set(before) })
	set(value)
}

// skipRecorder is a test that only records that it was skipped.
type skipRecorder struct {
	testing.TB
	skipped bool
}

func (r *skipRecorder) Skip(...any) { r.skipped = true }

func isSkipped(t *testing.T, need func(testing.TB)) bool {
	r := &skipRecorder{TB: t}
	need(r)
	return r.skipped
}

func TestLevels(t *testing.T) {
	for _, want := range []struct {
		name      string
		shortFlag bool
		short     bool
		cases     []int
		rounds    int
	}{
		{"", false, true, []int{1}, 1},
		{"short", false, true, []int{1}, 1},
		{"all", false, false, []int{1, 2, 3}, 1},
		{"long", false, false, []int{1, 2, 3, 4}, 5},
		{"long", true, true, []int{1}, 1},
	} {
		t.Run(want.name, func(t *testing.T) {
			t.Setenv("ZEBU_TESTS", want.name)
			setShortFlag(t, want.shortFlag)
			cases := Cases([]int{1, 2, 3, 4}, 2)
			if Short() != want.short || !slices.Equal(cases, want.cases) || Rounds(5) != want.rounds {
				t.Errorf("short %v, cases %v, %d rounds; want %+v", Short(), cases, Rounds(5), want)
			}
			assert.Equal(t, want.short, isSkipped(t, NeedAll), "NeedAll skips")
			if got := isSkipped(t, NeedLong); got == Long() {
				t.Errorf("NeedLong skips: got %v, want %v", got, !got)
			}
		})
	}
}

// TestUnknownLevel checks that a misspelled level does not pass as another one.
func TestUnknownLevel(t *testing.T) {
	t.Setenv("ZEBU_TESTS", "al")
	setShortFlag(t, false)
	defer func() {
		if recover() == nil {
			t.Error("the level was accepted")
		}
	}()
	Short()
}
