package conns

import "zebu/watch"

// Removing a million watches takes so long that other clients would notice it. So the watches of a
// closed connection are removed in steps. Those that are left fire for no client, because the slot
// is empty, and it is not used again before the last one is gone.

// sweepStep is the number of watches that are removed at once. That takes about 0.3 ms.
const sweepStep = 2048

// freeSlot removes the watches of a closed connection, or begins to.
func (x Exclusive) freeSlot(id watch.ConnID) {
	if done := x.reader.Watches.RemoveSome(id, sweepStep); done {
		x.free = append(x.free, id)
	} else {
		x.unswept = append(x.unswept, id)
	}
}

// MustSweep reports whether watches of closed connections are left. The caller then calls
// [Exclusive.Sweep] between its other work.
func (t *Table) MustSweep() bool { return len(t.unswept) > 0 }

// Sweep removes some of these watches. It takes one step for each connection, so it keeps up with
// any number of clients that set watches and leave.
func (x Exclusive) Sweep() {
	unswept := x.unswept
	x.unswept = nil
	for _, id := range unswept {
		x.freeSlot(id)
	}
}
