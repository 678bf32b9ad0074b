package search

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/tools/mutant"
)

func TestSearches(t *testing.T) {
	level.NeedAll(t)
	searches := small
	if level.Long() {
		searches = slices.Concat(small, large)
	}
	for _, c := range searches {
		t.Run(c.name, func(t *testing.T) {
			if os.Getenv("ZEBU_EARLY_COMMIT") == "true" {
				c = early(c)
			}
			result, err := c.Run()
			require.NoError(t, err)
			t.Logf("%d states of the ensemble, %d of servers, depth %d",
				result.States, result.Servers, result.Depth)
		})
	}
}

// TestFailureHasShortestTrace asks for more than ZAB promises: that a write survives the loss of
// two disks.
func TestFailureHasShortestTrace(t *testing.T) {
	c := Search{
		Order:   AnyLeader,
		Bounds:  Bounds{Writes: 1, Damages: 2},
		Prepare: serving,
	}
	_, err := c.Run()
	require.Error(t, err, "no failure")
	for _, want := range []string{
		"[b] is committed, but on no disk\n",
		"  1. 3 gets [b] from a client; proposes [b] as 1:2; sends PROPOSAL 1:2 to 1",
		"acknowledges [b] to its client\n",
		"  7. 3 crashes and loses its history\n     3 starts\nAt last:\n",
	} {
		assert.Contains(t, err.Error(), want)
	}
}

// TestEveryOrderIsVisited compares the search with a walk that takes each path to its end.
func TestEveryOrderIsVisited(t *testing.T) {
	c := Search{Order: AnyLeader, Bounds: Bounds{Writes: 1}, Prepare: serving}
	w, first, err := c.prepare()
	require.NoError(t, err)
	paths, states := 0, map[state]bool{}
	var walk func(state)
	walk = func(s state) {
		states[s] = true
		steps := w.appendSteps(nil, &s, &c.Bounds)
		if len(steps) == 0 {
			paths++
		}
		for _, st := range steps {
			next := s
			require.NoError(t, w.take(&next, st))
			walk(next)
		}
	}
	walk(first)
	result, err := c.Run()
	if err != nil || result.States != len(states) || paths < 100 {
		t.Errorf("%+v, %v; but %d paths have %d states; "+
			"want as many states, and at least 100 paths", result, err, paths, len(states))
	}
}

// TestKnownBugsAreListed checks that each known bug of zab, election, membership and eligibility
// is found by a search or a named test, or that lab/sim/README.md says why not.
func TestKnownBugsAreListed(t *testing.T) {
	readme, err := os.ReadFile("../../lab/sim/README.md")
	require.NoError(t, err)
	_, notFound, _ := strings.Cut(string(readme), "| Not found |")
	notFound, _, _ = strings.Cut(notFound, "\n\n")
	var found []string
	for _, c := range small {
		found = append(found, c.finds...)
	}
	for _, name := range found {
		assert.True(t, mutant.Known(name), "a search lists the unknown bug %s", name)
	}
	inCores := func(e mutant.Edit) bool {
		return strings.HasPrefix(e.File, "zab/") || strings.HasPrefix(e.File, "election/") ||
			strings.HasPrefix(e.File, "replica/internal/membership/") ||
			strings.HasPrefix(e.File, "replica/internal/eligibility/")
	}
	for _, b := range mutant.Bugs {
		_, hasTest := mutant.ServerTests[b.Name]
		isExplained := hasTest || strings.Contains(notFound, "`"+b.Name+"`")
		if slices.ContainsFunc(b.Edits, inCores) && slices.Contains(found, b.Name) == isExplained {
			t.Errorf("list %s either in a search, or as not found in lab/sim/README.md", b.Name)
		}
	}
}
