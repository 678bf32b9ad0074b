package process

import (
	"errors"
	"math"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"
	"testing/fstest"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"zebu/test/harness/wait"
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

func TestMemoryHigh(t *testing.T) {
	const slice, service = "system.slice/", "system.slice/zebu.service/"
	for name, tt := range map[string]struct {
		high map[string]string // by directory
		hard uint64            // memory.max; 0 is none
		want uint64
	}{
		"no limit":            {map[string]string{service: "max\n"}, 0, 0},
		"only memory.max":     {nil, 500, 500},
		"only memory.high":    {map[string]string{service: "300\n"}, 0, 300},
		"below memory.max":    {map[string]string{service: "300\n"}, 500, 300},
		"above memory.max":    {map[string]string{service: "700\n"}, 500, 500},
		"lower in the slice":  {map[string]string{service: "300\n", slice: "200\n"}, 0, 200},
		"a container's mount": {map[string]string{"": "100\n"}, 0, 100},
	} {
		root := fstest.MapFS{
			"proc/self/cgroup": {Data: []byte("1:cpu:/other\n0::/system.slice/zebu.service\n")},
		}
		for dir, text := range tt.high {
			root["sys/fs/cgroup/"+dir+"memory.high"] = &fstest.MapFile{Data: []byte(text)}
		}
		hard := memlimit.Limit(tt.hard)
		if tt.hard == 0 {
			hard = func() (uint64, error) { return 0, memlimit.ErrNoLimit }
		}
		got, err := withMemoryHigh(root, hard)()
		if got != tt.want || errors.Is(err, memlimit.ErrNoLimit) != (tt.want == 0) {
			t.Errorf("%s: the limit is %d (%v), want %d", name, got, err, tt.want)
		}
	}
}
