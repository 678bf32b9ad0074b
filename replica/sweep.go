package replica

import "zebu/watch"

// Removing a million watches takes so long that other clients would notice it. So the watches of a
// closed connection are removed in steps. Those that are left fire for no client, because the slot
// is empty, and it is not used again before the last one is gone.

// sweepStep is the number of watches that are removed at once. That takes about 0.3 ms.
const sweepStep = 2048

// freeSlot removes the watches of a closed connection, or begins to.
func (r *Replica) freeSlot(id watch.ConnID) {
	if done := r.watches.RemoveSome(id, sweepStep); done {
		r.free = append(r.free, id)
	} else {
		r.unswept = append(r.unswept, id)
	}
}

// MustSweep reports whether watches of closed connections are left. The caller then calls
// [Replica.Sweep] between its other work.
func (r *Replica) MustSweep() bool { return len(r.unswept) > 0 }

// Sweep removes some of these watches. It takes one step for each connection, so it keeps up with
// any number of clients that set watches and leave. It needs exclusive access to the state.
func (r *Replica) Sweep() {
	unswept := r.unswept
	r.unswept = nil
	for _, id := range unswept {
		r.freeSlot(id)
	}
}
