package main

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestMedian(t *testing.T) {
	for _, c := range []struct {
		of   []float64
		want float64
	}{{[]float64{3}, 3}, {[]float64{9, 1, 2}, 2}, {[]float64{4, 1, 9, 2}, 3}} {
		given := slices.Clone(c.of)
		if got := median(c.of); got != c.want || !slices.Equal(c.of, given) {
			t.Errorf("middle of %v is %v, want %v; then they are %v", given, got, c.want, c.of)
		}
	}
	assert.True(t, math.IsNaN(median(nil)), "the median of nothing is %v, want NaN", median(nil))
}

func TestOverallRate(t *testing.T) {
	// 12 requests take 3 seconds in one round, and 1 second in the other.
	if got := overallRate([]float64{4, 12}); math.Abs(got-6) > 1e-9 {
		t.Errorf("the rate is %v, want 6", got)
	}
}

func TestSequentialKeysAreInOrder(t *testing.T) {
	for n := range int64(1000) {
		require.Len(t, sequentialKey(n), keySize, "key %d", n)
		require.Less(t, sequentialKey(n), sequentialKey(n+1), "keys %d and %d", n, n+1)
	}
}

func TestEtcdTablesSumLoadsAndTakeMediansOfIdleSets(t *testing.T) {
	b, zebu := &etcdBench{size: etcdFull}, &serverKind{name: "zebu"}
	var bench benchmark
	b.addLoads(&bench, systemsOf(1, zebu))
	b.addLoads(&bench, systemsOf(3, zebu))
	b.addIdle(&bench, zebu)
	b.results = newResults()
	for system, rounds := range map[string][]int64{"zebu": {10, 20, 60}, "etcd": {10, 12, 14}} {
		for _, ops := range rounds {
			res := &Result{Ops: ops, Elapsed: time.Second}
			b.results.addLoad(system, "1 server, put, 100 clients", res)
		}
	}
	b.results.addLoad("zebu", "1 server, put, 1 client", &Result{Ops: 400, Elapsed: time.Second})
	for _, rate := range []float64{10, 100, 99} {
		b.results.addSample("with", "idle.rate", rate)
		b.results.addSample("without", "idle.rate", 100)
	}
	text := b.section(bench)
	assert.Contains(t, text, "| 1 server, put, 100 clients (/s) | 30 | 12 | 2.5 |\n")
	assert.Contains(t, text, "| 1 server, put, 1 client (ms) | 2.5 | – | – |\n")
	assert.NotContains(t, text, "3 servers", "what was not measured has a row")
	assert.Contains(t, text, "| set (/s) | 99 | 100 | 0.99 |\n")
}
