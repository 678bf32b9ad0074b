package main

import (
	"os"
	"runtime"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestParseStat(t *testing.T) {
	ticks, err := parseStat("42 (a (b) c) S 1 42 42 0 -1 4194304 100 0 0 0 70 5 0 0 20 0 1 0 100 1000 10 184")
	require.NoError(t, err)
	assert.EqualValues(t, 75, ticks)
	for _, bad := range []string{"", "42 (x) S 1", "42 (x) S 1 42 42 0 -1 4194304 100 0 0 0 x 5 0"} {
		_, err := parseStat(bad)
		assert.Error(t, err, "%q was accepted", bad)
	}
}

func TestMemoryOf(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("no /proc")
	}
	m, err := memoryOf(os.Getpid())
	require.NoError(t, err)
	assert.GreaterOrEqual(t, m.rss, int64(1<<20))
	assert.GreaterOrEqual(t, m.maxRSS, m.rss)
	_, err = cpuTime(os.Getpid())
	assert.NoError(t, err)
}
