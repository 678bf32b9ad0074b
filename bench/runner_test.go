package main

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const oldPage = "## Fake\n\nold\n\n## Other\n\nkept\n"

// runFake runs a benchmark as the command "fake", with --out. It returns the page.
func runFake(t *testing.T, b benchmark) (page string, err error) {
	t.Helper()
	r := new(runner)
	cmd := r.newCommand("fake", "", func(ctx context.Context) error { return r.run(ctx, b) })
	r.addTo(cmd)
	dir, file := t.TempDir(), filepath.Join(t.TempDir(), "page.md")
	require.NoError(t, os.WriteFile(file, []byte(oldPage), 0o644))
	cmd.SetArgs([]string{"--dir", dir, "--out", file})
	cmd.SetOut(io.Discard)
	cmd.SetErr(io.Discard)
	err = cmd.ExecuteContext(t.Context())
	assertEmptyDir(t, dir)
	text, readErr := os.ReadFile(file)
	require.NoError(t, readErr)
	return string(text), err
}

// timesOf returns a benchmark of three rounds. A system without times fails.
func timesOf(times map[string][]float64, keepGoing bool) benchmark {
	measure := func(_ context.Context, in *instance) error {
		if times[in.name] == nil {
			return errBroken
		}
		in.record("time", times[in.name][in.round])
		return nil
	}
	fake := eachAlone("times", []system{{name: "a"}, {name: "b"}}, measure)
	fake.rounds, fake.keepGoing = 3, keepGoing
	return benchmark{
		title:  "Fake",
		trials: []runnable{fake},
		body: []block{
			prose("%d rounds.\n", fake.rounds),
			ratioTable(columnOf("a"), columnOf("b"), []row{
				{"median", "ms", medianOf("time")},
				{"not measured", "ms", medianOf("other")},
				{"longest", "ms", maxOf("time")},
				{"last", "ms", lastOf("time")},
			}),
		},
	}
}

func TestRunnerReplacesItsSection(t *testing.T) {
	times := map[string][]float64{"a": {500, 60_000, 1}, "b": {2000, 1000, 4}}
	page, err := runFake(t, timesOf(times, false))
	require.NoError(t, err)
	head, rest, _ := strings.Cut(page, "3 rounds.\n")
	assert.Regexp(t, "^## Fake\n\n`go run ./bench fake` on ", head)
	assert.Equal(t, `
| | a | b | ratio |
|---|---:|---:|---:|
| median (ms) | 500 | 1,000 | 0.5 |
| longest (ms) | 60,000 | 2,000 | 30 |
| last (ms) | 1 | 4 | 0.25 |

## Other

kept
`, rest)
}

func TestRunnerKeepsThePageAfterAFailure(t *testing.T) {
	page, err := runFake(t, timesOf(map[string][]float64{"a": {1, 2, 3}}, false))
	assert.ErrorIs(t, err, errBroken)
	assert.Equal(t, oldPage, page)

	page, err = runFake(t, timesOf(nil, true))
	assert.ErrorContains(t, err, "nothing was measured: a, times: broken")
	assert.Equal(t, oldPage, page)
}

func TestRunnerNamesWhatIsIncomplete(t *testing.T) {
	b := timesOf(map[string][]float64{"a": {1, 2, 3}}, true)
	page, err := runFake(t, b)
	require.NoError(t, err)
	assert.Contains(t, page, "| median (ms) | 2 | – | – |\n")
	assert.Contains(t, page, "\nIncomplete: b, times: broken.\n")

	b.mustComplete = true
	_, err = runFake(t, b)
	assert.ErrorContains(t, err, "not measured: b, times: broken")
}

func TestOnly(t *testing.T) {
	r := new(runner)
	assert.True(t, r.wants("get"), "without --only, all parts must run")
	r.only = []string{"set"}
	assert.True(t, r.wants("set"), "a selected part must run")
	assert.False(t, r.wants("get"), "another part must not run")
	assert.NoError(t, r.checkOnly([]string{"get", "set"}))
	assert.ErrorContains(t, r.checkOnly([]string{"get"}), `unknown part "set"`)
}
