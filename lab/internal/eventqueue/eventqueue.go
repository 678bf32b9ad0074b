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
func (q *Queue[T]) Add(at T, do func()) {
	q.scheduled++
	q.heap = append(q.heap, Event[T]{at, q.scheduled, do})
	heap := q.heap
	for i := len(heap) - 1; i > 0; {
		up := (i - 1) / 2
		if !heap[i].before(&heap[up]) {
			return
		}
		heap[i], heap[up] = heap[up], heap[i]
		i = up
	}
}

// Next returns the time of the next event, and false if there is none.
func (q *Queue[T]) Next() (at T, ok bool) {
	if len(q.heap) == 0 {
		return 0, false
	}
	return q.heap[0].At, true
}

// Due reports whether the next event is at the given time or earlier.
func (q *Queue[T]) Due(at T) bool { return len(q.heap) > 0 && q.heap[0].At <= at }

// Pop removes the next event and returns it. The queue must not be empty.
func (q *Queue[T]) Pop() Event[T] {
	heap := q.heap
	first := heap[0]
	n := len(heap) - 1
	heap[0], heap[n] = heap[n], Event[T]{}
	heap = heap[:n]
	q.heap = heap
	for i := 0; ; {
		least := i
		for down := 2*i + 1; down <= 2*i+2 && down < n; down++ {
			if heap[down].before(&heap[least]) {
				least = down
			}
		}
		if least == i {
			return first
		}
		heap[i], heap[least] = heap[least], heap[i]
		i = least
	}
}
