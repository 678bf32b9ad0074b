package main

import (
	"errors"
	"io"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/tools/mutant"
)

// tryFake tries 64 mutations against a fake test, and returns those that it finds. The test reaches
// them in order, and stops after an active one for which stops is true.
func tryFake(fails func(active []int) bool, stops func(int) bool) (found []int, runs int) {
	all := make([]int, 64)
	for i := range all {
		all[i] = i
	}
	trial := newTrial(make([]mutant.Mutation, len(all)), all, io.Discard)
	trial.try("test", func(active []int) (reached map[int]bool, err error) {
		runs++
		reached = map[int]bool{}
		for _, i := range all {
			reached[i] = true
			if stops(i) && slices.Contains(active, i) {
				break
			}
		}
		if fails(slices.DeleteFunc(slices.Clone(active), func(i int) bool { return !reached[i] })) {
			err = errors.New("failed")
		}
		return reached, err
	}, all)
	return slices.DeleteFunc(all, func(i int) bool { return !trial.found[i] }), runs
}

func TestGroups(t *testing.T) {
	never := func(int) bool { return false }
	harmful := func(active []int) bool {
		return slices.Contains(active, 9) || slices.Contains(active, 40)
	}

	found, runs := tryFake(func([]int) bool { return false }, never)
	assert.Empty(t, found)
	assert.Equal(t, 1, runs, "runs if all survive")

	found, runs = tryFake(harmful, never)
	assert.Equal(t, []int{9, 40}, found)
	assert.Less(t, runs, 32)

	found, _ = tryFake(harmful, func(i int) bool { return i == 3 || i == 9 })
	assert.Equal(t, []int{9, 40}, found, "mutations that others hide")

	found, _ = tryFake(func([]int) bool { return true }, never)
	assert.Empty(t, found, "a test that also fails without a mutation")

	failures := 7 // from the whole group down to one mutation
	found, _ = tryFake(func([]int) bool { failures--; return failures >= 0 }, never)
	assert.Empty(t, found, "a failure that does not repeat")
}

func TestChangedLines(t *testing.T) {
	changed := parseDiff("--- a.go\n+++ a.go\n@@ -3 +3 @@ f\n-x\n+y\n@@ -7,2 +6,0 @@\n-x\n-y\n" +
		"--- /dev/null\n+++ p/b.go\n@@ -0,0 +1,2 @@\n+x\n+y\n")
	assert.Equal(t, changes{"a.go": {{3, 3}}, "p/b.go": {{1, 2}}}, changed)
	assert.True(t, changed.touch(mutant.Mutation{File: "a.go", Line: 2, LastLine: 3}))
	assert.False(t, changed.touch(mutant.Mutation{File: "a.go", Line: 4, LastLine: 6}))
}

func TestMatches(t *testing.T) {
	const patterns = "./zab/ server/... replica/internal/* conf/keys.go"
	for _, name := range []string{"zab", "server", "server/a/b", "replica/internal/a", "conf/keys.go"} {
		assert.True(t, matches(patterns, name), name)
	}
	for _, name := range []string{"zab/a", "servers", "replica", "conf"} {
		assert.False(t, matches(patterns, name), name)
	}
}

func TestSurvivorsNeedReasons(t *testing.T) {
	_, err := parseSurvivors(survivors)
	require.NoError(t, err)
	listed, err := parseSurvivors("# comment\na\nb\n  reason\n\nc\n  reason\n")
	require.NoError(t, err)
	assert.Equal(t, map[string]bool{"a": true, "b": true, "c": true}, listed)
	_, err = parseSurvivors("a\n  reason\n\nb")
	require.ErrorContains(t, err, "no reason for b")
}
