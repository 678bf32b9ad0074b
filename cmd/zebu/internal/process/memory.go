package process

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"zebu/internal/sys/sleep"
)

// A garbage collection starts when there is this much garbage besides the live heap. The share is
// small, because the tree and the index of etcd's keys are large and live long. They have few
// pointers, so a collection takes little time. The minimum prevents constant collections of a small
// heap. It is higher while the state is read from disk, which makes garbage fast. 'zebu etcd' has
// a lower one, so that a small store needs no more memory than in etcd; that costs 2 to 4 % of its
// processor time.
const (
	minGarbage        = 40 << 20  // bytes
	minGarbageAsEtcd  = 20 << 20  // bytes
	minGarbageAtStart = 256 << 20 // bytes
	minGarbagePercent = 25        // percent of the live heap
	maxGarbagePercent = 1000
)

// containerShare is the share of a container's memory that Go may use. The rest is for memory that
// Go does not count, such as the mapped files of the etcd key space.
const containerShare = 0.9

// LimitMemory makes this process respect the memory limit of its container. After an error, Go's
// limit stays as it is.
func LimitMemory() { _, _ = limitMemory(cgroupLimit) }

// limitMemory sets Go's soft memory limit to a share of the container's memory, so that Go collects
// garbage earlier when memory becomes scarce. It returns the limit in effect. GOMEMLIMIT in the
// environment takes precedence.
func limitMemory(container memlimit.Provider) (int64, error) {
	return memlimit.Set(memlimit.WithRatio(containerShare), memlimit.WithProvider(container))
}

// relaxGC allows more garbage while the state is read from disk. The caller calls done when the
// state has been read.
func relaxGC() (done func()) {
	if os.Getenv("GOGC") != "" {
		return func() {}
	}
	ctx, stop := context.WithCancel(context.Background())
	var task sync.WaitGroup
	task.Go(func() { limitGarbage(ctx, minGarbageAtStart) })
	return func() {
		stop()
		task.Wait()
	}
}

// adjustGC limits the heap's share of garbage until ctx ends, because Go's default would double
// the memory of a large tree. It also follows the memory limit of the container. GOGC and
// GOMEMLIMIT in the environment take precedence.
func adjustGC(ctx context.Context, minBytes uint64) {
	debug.FreeOSMemory() // the garbage from reading the state
	var task sync.WaitGroup
	defer task.Wait()
	if os.Getenv("GOGC") == "" && os.Getenv("GOMEMLIMIT") == "" {
		task.Go(func() { limitGarbage(ctx, minBytes) })
	}
	for sleep.For(ctx, 30*time.Second) {
		LimitMemory()
	}
}

// limitGarbage sets the collector's percentage until ctx ends, and then restores it. It does so
// after each collection: the percentage for a small heap would let a heap that has just grown
// reach many times its size.
func limitGarbage(ctx context.Context, minBytes uint64) {
	percent := garbagePercent(liveHeap(), minBytes)
	defer debug.SetGCPercent(debug.SetGCPercent(percent))
	for {
		collected := nextCollection()
		// A change stops all goroutines for a moment, so small ones are left out.
		if p := garbagePercent(liveHeap(), minBytes); p < percent*9/10 || p > percent*11/10 {
			percent = p
			debug.SetGCPercent(p)
		}
		select {
		case <-collected:
		case <-ctx.Done():
			return
		}
	}
}

// nextCollection returns a channel that is closed after a garbage collection.
func nextCollection() <-chan struct{} {
	collected := make(chan struct{})
	// Go may put several objects into one allocation, but not if they have a pointer.
	runtime.AddCleanup(new(*byte), func(c chan struct{}) { close(c) }, collected)
	return collected
}

func liveHeap() uint64 {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	return live[0].Value.Uint64()
}

func garbagePercent(live, minBytes uint64) int {
	return int(min(max(minGarbagePercent, minBytes*100/max(live, 1)), maxGarbagePercent))
}
