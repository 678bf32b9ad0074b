// Package memory derives budgets from the memory that the process may use
// (docs/reference/resources.md#budgets).
package memory

import (
	"math"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

const (
	// ample is the limit from which queues have their full sizes. It is also assumed if the memory
	// of the machine is unknown.
	ample = 1 << 30
	// minResponses is the least memory for responses.
	minResponses = 16 << 20
)

// Limit is the memory that the process may use, in bytes.
type Limit int64

// Current returns Go's memory limit, or the memory of the machine if there is none.
func Current() Limit {
	if n := debug.SetMemoryLimit(-1); n != math.MaxInt64 { // -1 only reads the limit
		return Limit(n)
	}
	total, err := memlimit.FromSystem()
	if err != nil {
		return ample
	}
	return Limit(min(total, math.MaxInt64))
}

// ForResponses returns the bytes that unsent responses of the etcd API may use, alone or together.
func (l Limit) ForResponses() int64 { return max(minResponses, int64(l)/4&^1023) }

// ForEvents returns the bytes of unsent ZooKeeper watch events above which the server closes
// connections whose events have stalled.
func (l Limit) ForEvents() int64 { return l.ForResponses() / 2 }

// ForQueue returns the bytes of a queue whose full size helps with slow disks and links. If memory
// is scarce, it shrinks in proportion, to at least a quarter.
func (l Limit) ForQueue(full int64) int64 {
	return full * int64(min(max(l, ample/4), ample)) / ample
}
