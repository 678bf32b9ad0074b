package health

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

func TestDiskQueryReturnsPreviousValue(t *testing.T) {
	t.Parallel()
	var q DiskQuery[int]
	wait.Until(t, "the first value", func() bool { return q.Get(func() int { return 1 }) == 1 })
	var disk zktest.Gate
	disk.Close(t)
	for range 100 {
		require.Equal(t, 1, q.Get(func() int { disk.Pass(); return 2 }))
	}
	assert.LessOrEqual(t, disk.Waiting.Load(), int64(1), "goroutines wait for the disk")
}
