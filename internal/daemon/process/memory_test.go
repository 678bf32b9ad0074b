package process

import (
	"errors"
	"math"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"zebu/internal/dev/wait"
)

// TestMemoryLimit checks that Go's memory limit follows that of the container, even when it
// changes.
func TestMemoryLimit(t *testing.T) {
	before := debug.SetMemoryLimit(-1)
	defer debug.SetMemoryLimit(before)
	const gib = 1 << 30
	noLimit := func() (uint64, error) { return 0, memlimit.ErrNoLimit }
	broken := func() (uint64, error) { return 0, errors.New("cannot read memory.max") }
	for _, step := range []struct {
		name      string
		container memlimit.Provider
		env       string // GOMEMLIMIT
		want      int64
	}{
		{"a limit", memlimit.Limit(10 * gib), "", 9 * gib},
		{"raised", memlimit.Limit(20 * gib), "", 18 * gib},
		{"cannot be read", broken, "", 18 * gib},
		{"GOMEMLIMIT is set", memlimit.Limit(10 * gib), "18GiB", 18 * gib},
		{"removed", noLimit, "", math.MaxInt64},
	} {
		t.Setenv("GOMEMLIMIT", step.env)
		_, _ = limitMemory(step.container)
		if got := debug.SetMemoryLimit(-1); got != step.want {
			t.Errorf("%s: Go's memory limit is %d, want %d", step.name, got, step.want)
		}
	}
}

// TestGarbageAtStart checks that the share of garbage falls while a large state is read.
func TestGarbageAtStart(t *testing.T) {
	t.Setenv("GOGC", "")
	percent := func() uint64 {
		runtime.GC()
		sample := []metrics.Sample{{Name: "/gc/gogc:percent"}}
		metrics.Read(sample)
		return sample[0].Value.Uint64()
	}
	before := percent()
	done := relaxGC()
	wait.Until(t, "a large share of a small heap", func() bool { return percent() >= 400 })
	state := make([]byte, 2*minGarbageAtStart) // its pages are never used
	wait.Until(t, "a small share of a large heap", func() bool { return percent() <= 50 })
	runtime.KeepAlive(state)
	done()
	if after := percent(); after != before {
		t.Errorf("%d percent afterwards, and %d before", after, before)
	}
}
