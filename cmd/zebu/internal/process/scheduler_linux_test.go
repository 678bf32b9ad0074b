package process

import (
	"runtime"
	"testing"
)

// TestSchedulerFollowsLimit sets the number of slots as Go does for the limit of a container.
func TestSchedulerFollowsLimit(t *testing.T) {
	t.Setenv("GOMAXPROCS", "")
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for limit, want := range map[int]int{1: 1, 2: schedulerSlots, 3: schedulerSlots, 4: 4, 16: 16} {
		runtime.GOMAXPROCS(limit)
		configureScheduler()
		if got := runtime.GOMAXPROCS(0); got != want {
			t.Errorf("%d slots for %d processors, want %d", got, limit, want)
		}
	}
}
