package daemon

import (
	"math"
	"testing"
)

func TestMaxUnread(t *testing.T) {
	const mib = 1 << 20
	for limit, want := range map[int64]int64{1024 * mib: 256 * mib, 10 * mib: 16 * mib} {
		if got := maxUnread(limit); got != want {
			t.Errorf("with a memory limit of %d bytes: %d instead of %d", limit, got, want)
		}
	}
	if got := maxUnread(math.MaxInt64); got < 16*mib || got > 1<<50 {
		t.Errorf("without a memory limit: %d", got)
	}
}
