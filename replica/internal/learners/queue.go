package learners

import "slices"

// Queue holds responses until a quorum has confirmed that this server leads, as in Raft's
// ReadIndex. Each response has a ticket from zab.Leader.Confirm, or 0 if it needs no confirmation.
// Each leader numbers its tickets from 1, so a queue must not outlive its leader.
type Queue[T any] struct{ entries []entry[T] }

type entry[T any] struct {
	ticket uint64
	link   *Link
	value  T
}

// Push adds a response for a learner's link. link is nil if the response is for the leader itself.
func (q *Queue[T]) Push(ticket uint64, link *Link, value T) {
	q.entries = append(q.entries, entry[T]{ticket, link, value})
}

// Len returns the number of waiting responses.
func (q *Queue[T]) Len() int { return len(q.entries) }

// HasConfirmed reports whether Pop would remove any response. confirmed is the newest ticket that a
// quorum has confirmed.
func (q *Queue[T]) HasConfirmed(confirmed uint64) bool {
	return slices.ContainsFunc(q.entries, func(e entry[T]) bool { return e.ticket <= confirmed })
}

// Pop removes the responses with tickets up to confirmed, and calls answer for them in the order in
// which they were added. It drops those whose link has been closed. answer must not use the queue.
func (q *Queue[T]) Pop(confirmed uint64, answer func(*Link, T)) {
	q.entries = slices.DeleteFunc(q.entries, func(e entry[T]) bool {
		if e.ticket > confirmed {
			return false
		}
		if e.link == nil || e.link.open {
			answer(e.link, e.value)
		}
		return true
	})
}

// Drain removes and returns all responses. Call it when the leader's role ends, because their
// tickets can then no longer be confirmed.
func (q *Queue[T]) Drain() (values []T) {
	for _, e := range q.entries {
		values = append(values, e.value)
	}
	q.entries = nil
	return values
}
