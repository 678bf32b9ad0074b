package top

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSearchLimits(t *testing.T) {
	for matches, limit := range map[bool]int{true: maxFound, false: maxScanned} {
		sc := &scan{publish: func(searchResults) {}}
		for range limit {
			require.NoError(t, sc.add("within", matches))
		}
		if err := sc.add("beyond", matches); !errors.Is(err, errLimit) || sc.last != "within" {
			t.Errorf("after %d names: %v, and the last is %q; want errLimit and \"within\"",
				limit, err, sc.last)
		}
	}
}

func TestStoppedSearchKeepsResults(t *testing.T) {
	a := &app{updates: make(chan func(), 3)}
	var s search
	s.run(&tasks{a, t.Context()}, func(t *tasks, sc *scan) error {
		err := sc.add("early", true)
		<-t.ctx.Done()
		return errors.Join(err, sc.add("late", true))
	})
	(<-a.updates)()
	s.stop()
	a.group.Wait()
	close(a.updates)
	for f := range a.updates {
		f()
	}
	assert.True(t, s.stopped(), "%v", s.err)
	assert.Equal(t, []string{"early"}, s.names, "%v", s.err)
}
