// Package eventqueue is the event queue of a simulation with virtual time.
package eventqueue

// Event is a function that is called at a given time.
type Event[T ~int64] struct {
	At  T
	Seq uint64 // number of events scheduled so far, including this one
	Do  func()
}

func (e *Event[T]) before(o *Event[T]) bool {
	if e.At != o.At {
		return e.At < o.At
	}
	return e.Seq < o.Seq
}

// Queue is a queue of events, sorted by time. Events of the same time keep the order in which they
// were scheduled.
type Queue[T ~int64] struct {
	scheduled uint64
	heap      []Event[T] // binary heap
}

// Add schedules a call of do.
func (a *Queue[T]) Add(at T, do func()) {
	a.scheduled++
	a.heap = append(a.heap, Event[T]{at, a.scheduled, do})
	q := a.heap
	for i := len(q) - 1; i > 0; {
		up := (i - 1) / 2
		if !q[i].before(&q[up]) {
			return
		}
		q[i], q[up] = q[up], q[i]
		i = up
	}
}

// Next returns the time of the next event, and false if there is none.
func (a *Queue[T]) Next() (at T, ok bool) {
	if len(a.heap) == 0 {
		return 0, false
	}
	return a.heap[0].At, true
}

// Due reports whether the next event is at the given time or earlier.
func (a *Queue[T]) Due(at T) bool { return len(a.heap) > 0 && a.heap[0].At <= at }

// Pop removes the next event and returns it. The queue must not be empty.
func (a *Queue[T]) Pop() Event[T] {
	q := a.heap
	first := q[0]
	n := len(q) - 1
	q[0], q[n] = q[n], Event[T]{}
	q = q[:n]
	a.heap = q
	for i := 0; ; {
		least := i
		for down := 2*i + 1; down <= 2*i+2 && down < n; down++ {
			if q[down].before(&q[least]) {
				least = down
			}
		}
		if least == i {
			return first
		}
		q[i], q[least] = q[least], q[i]
		i = least
	}
}
