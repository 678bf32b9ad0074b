package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/exit"
	"zebu/test/harness/level"
)

func runSim(t *testing.T, args ...string) (string, error) {
	t.Helper()
	return runCommand(t, append([]string{"sim"}, args...)...)
}

// TestSimSeed checks that a seed gives the same run every time, that --noise and --faults change
// the run, and that a range of seeds passes.
func TestSimSeed(t *testing.T) {
	level.NeedAll(t)
	hash := regexp.MustCompile(`hash [0-9a-f]{16}`)
	a, err := runSim(t, "--seed", "7")
	require.NoError(t, err)
	b, err := runSim(t, "--seed", "7")
	assert.NoError(t, err)
	assert.Regexp(t, hash, a)
	assert.Equal(t, hash.FindString(a), hash.FindString(b), "the hash of the same seed")
	c, err := runSim(t, "--seed", "7", "--noise", "1", "--faults", "0,1", "--clients", "1")
	assert.NoError(t, err, c)
	assert.NotEqual(t, hash.FindString(a), hash.FindString(c), "the hash with other options")
	out, err := runSim(t, "--seeds", "1..2")
	assert.NoError(t, err, out)
	assert.Contains(t, out, "\n2 seeds, ")
	assert.Regexp(t,
		`\nAll 2 seeds passed: nothing was lost, and all clients were served at the end\.\n$`, out)
	assert.NotContains(t, a+out, "map[", "Go's form of a map in\n%s\n%s", a, out)
}

// TestSimCompare checks the forms of the output. Fast failover cannot lose without conditions.
func TestSimCompare(t *testing.T) {
	out, err := runSim(t, "--compare-failover", "--seed", "1", "--faults=", "--trace", "-o=json")
	require.NoError(t, err)
	for _, want := range []string{
		"trace with zebu.fastFailover=true:", "trace with zebu.fastFailover=false:",
		"zebu sim --compare-failover --seed 1 --faults '' --trace", `"losses":[]`, `"passed":true`,
	} {
		assert.True(t, strings.Contains(out, want), "the output lacks %s", want)
	}
	out, err = runSim(t, "--compare-failover", "--seeds", "1..1")
	require.NoError(t, err)
	assert.Regexp(t, `\nFast failover loses in \d of 1 seeds`, out)
}

func TestSimCompareInvalid(t *testing.T) {
	for _, args := range [][]string{
		{"--seed", "1", "--trace"},
		{"--compare-failover"},
		{"--compare-failover", "--seeds", "1..2", "--trace"},
		{"--compare-failover", "--seed", "1", "--voters", "3"},
		{"--compare-failover", "--seed", "1", "--faults", "a"},
	} {
		out, err := runSim(t, args...)
		assert.Equal(t, exit.Invalid, exit.Code(err), "%v: %v, %s", args, err, out)
	}
}

// TestSimInvalid checks the exit code for wrong command lines.
func TestSimInvalid(t *testing.T) {
	for _, args := range [][]string{{}, {"--seeds", "3"}, {"--seeds", "3..1"}, {"--seeds", "0..0"}, {"--seed", "1", "--faults", "a"}, {"--seed", "1", "--voters", "0"}, {"x"}} {
		out, err := runSim(t, args...)
		assert.Equal(t, exit.Invalid, exit.Code(err), "%v: %v, %s", args, err, out)
	}
}
