package daemon

import (
	"math"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestMaxUnread(t *testing.T) {
	const mib = 1 << 20
	for limit, want := range map[int64]int64{1024 * mib: 256 * mib, 10 * mib: 16 * mib} {
		assert.Equal(t, want, maxUnread(limit), "with a memory limit of %d bytes", limit)
	}
	got := maxUnread(math.MaxInt64)
	assert.GreaterOrEqual(t, got, int64(16*mib), "without a memory limit")
	assert.LessOrEqual(t, got, int64(1<<50), "without a memory limit")
}
