package main

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
)

func TestSummary(t *testing.T) {
	var events strings.Builder
	add := func(test, action, output string, seconds float64) {
		json.NewEncoder(&events).Encode(event{action, "zebu/zab", test, output, seconds})
	}
	skip := func(test, reason string) {
		add(test, "output", "    a_test.go:7: "+reason+"\n", 0)
		add(test, "output", "--- SKIP: "+test+" (0.00s)\n", 0)
		add(test, "skip", "", 0)
	}
	for i := range 6 {
		add(fmt.Sprint("Test", i), "pass", "", float64(i))
	}
	add("Test0/parallel", "fail", "", 9.5)
	add("", "pass", "", 100)
	skip("TestLater", level.SkipPrefix+"all")
	add("TestDoesNotApply", "skip", "", 0)
	skip("TestB", "needs root")
	skip("TestA", "needs root")
	skip("TestC/part", "openssl is missing")
	add("TestHangs", "output", "\t\tTestHangs (10m0s)\n", 0)
	events.WriteString(`{"Action":"ou`)

	s, err := read(strings.NewReader(events.String()))
	require.NoError(t, err)
	var got strings.Builder
	s.print(&got)
	const want = `
The slowest tests:
    9.5 s  zab Test0
    5.0 s  zab Test5
    4.0 s  zab Test4
    3.0 s  zab Test3
    2.0 s  zab Test2

Skipped on this machine:
  zab TestA and 1 more: needs root
  zab TestC/part: openssl is missing
=== TIMEOUT: zab TestHangs (10m0s)
`
	assert.Equal(t, want, got.String())
}
