package process

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// A garbage collection starts when there is this much garbage besides the live heap. The share is
// small, because the tree is large and lives long. The minimum prevents constant collections of a
// small heap.
const (
	minGarbage        = 40 << 20 // bytes
	minGarbagePercent = 25       // percent of the live heap
)

// containerShare is the share of a container's memory that Go may use. The rest is for memory that
// Go does not count, such as the mapped files of the etcd key space.
const containerShare = 0.9

// limitMemory sets Go's soft memory limit to a share of the container's memory, so that Go collects
// garbage earlier when memory becomes scarce. It returns the limit in effect. GOMEMLIMIT in the
// environment takes precedence.
func limitMemory(container memlimit.Provider) (int64, error) {
	return memlimit.Set(memlimit.WithRatio(containerShare), memlimit.WithProvider(container))
}

// relaxGC allows more garbage while the state is read from disk. Otherwise the collector would
// mark the growing tree again and again. The caller calls done when the state has been read.
func relaxGC() (done func()) {
	if os.Getenv("GOGC") != "" {
		return func() {}
	}
	before := debug.SetGCPercent(400)
	return func() { debug.SetGCPercent(before) }
}

// adjustGC limits the heap's share of garbage until ctx ends, because Go's default would double
// the memory of a large tree. It also follows the memory limit of the container. GOGC and
// GOMEMLIMIT in the environment take precedence.
func adjustGC(ctx context.Context) {
	debug.FreeOSMemory() // the garbage from reading the state
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	bounded := os.Getenv("GOGC") == "" && os.Getenv("GOMEMLIMIT") == ""
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	percent := 0
	for seconds := 1; ; seconds++ {
		if bounded {
			metrics.Read(live)
			if p := garbagePercent(live[0].Value.Uint64()); p != percent {
				percent = p
				debug.SetGCPercent(p) // stops all goroutines for a moment
			}
		}
		if seconds%30 == 0 {
			_, _ = limitMemory(memlimit.FromCgroup) // after an error the limit stays as it is
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

func garbagePercent(live uint64) int {
	live = max(live, 4<<20)
	return int(max(minGarbagePercent, minGarbage*100/live))
}
