package mvcc

// A selection needs the read lock, for which all writes wait. So a large one can be made in steps,
// between which the Store changes. That does not affect the versions at the selected revision,
// unless a compaction removes them. Then the selection starts again and does not pause, so it ends
// however often clients compact.

// stepKeys is about how many keys a step passes. That takes about a millisecond.
const stepKeys = 16 << 10

// WithStore calls step with the read lock held and returns its error, or fails without calling it.
// A snapshot from the leader can replace the Store between two steps; the selection then restarts.
type WithStore func(step func(*Store) error) error

// walk is how far a selection has got.
type walk struct {
	store *Store // nil when the selection is complete
	rest  span   // the keys that it has not passed yet
	rev   int64
}

func (w *walk) isComplete() bool { return w.store == nil }

// step calls f for the next leaves, until it has passed n keys. The walk is complete if f returns
// false or no keys are left.
func (w *walk) step(n int, f leafVisitor[entry]) {
	paused := false
	w.store.index.keys.root.visit(w.rest, func(keys *keyData, offsets []int, entries []entry) bool {
		if n <= 0 {
			w.rest.from, paused = keys.appendKey(nil, offsets[0]), true
			return false
		}
		n -= len(entries)
		return f(keys, offsets, entries)
	})
	if !paused {
		w.store = nil
	}
}
