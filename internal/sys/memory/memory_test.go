package memory

import (
	"math"
	"runtime/debug"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestBudgets(t *testing.T) {
	const mib = 1 << 20
	for limit, want := range map[Limit][2]int64{
		10 * mib:   {16 * mib, 16 * mib},
		512 * mib:  {128 * mib, 32 * mib},
		4096 * mib: {1024 * mib, 64 * mib},
	} {
		assert.Equal(t, want, [2]int64{limit.ForResponses(), limit.ForQueue(64 * mib)}, limit)
		assert.Equal(t, want[0]/2, limit.ForEvents(), limit)
	}
}

func TestCurrent(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(math.MaxInt64))
	assert.Greater(t, Current(), Limit(minResponses), "the machine's memory")
	assert.Less(t, Current(), Limit(1<<50), "the machine's memory")
	debug.SetMemoryLimit(1 << 40)
	assert.Equal(t, Limit(1<<40), Current())
}
