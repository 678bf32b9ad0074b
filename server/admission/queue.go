package admission

import (
	"container/heap"
	"time"
)

// account is how much of a [queue] a client has used: the position of its last request.
type account struct{ position int64 }

// waiter is a request in a [queue].
type waiter struct {
	account *account
	cost    int64
	ready   chan struct{} // closed when it has its turn
	began   time.Duration // when that was

	position int64
	index    int // in the heap; -1 after it has left the queue
}

// queue gives clients equal shares of the cost. It does self-clocked fair queuing: a request stands
// by its own cost behind the client's previous one, or behind the one that was served last. So a
// client gains nothing by sending more requests at once, and it cannot save up for later.
type queue struct {
	waiters waiters
	served  int64 // the position of the request that was served last
}

// push adds a request.
func (q *queue) push(a *account, cost int64) *waiter {
	a.position = max(a.position, q.served) + cost
	w := &waiter{account: a, cost: cost, position: a.position, ready: make(chan struct{})}
	heap.Push(&q.waiters, w)
	return w
}

// first returns the request whose turn is next, or nil.
func (q *queue) first() *waiter {
	if len(q.waiters) == 0 {
		return nil
	}
	return q.waiters[0]
}

// serve gives a request its turn.
func (q *queue) serve(w *waiter, now time.Duration) {
	heap.Remove(&q.waiters, w.index)
	q.served = max(q.served, w.position)
	w.began = now
	close(w.ready)
}

// cancel removes a request. It returns false if the request has got its turn already.
func (q *queue) cancel(w *waiter) bool {
	if w.index < 0 {
		return false
	}
	heap.Remove(&q.waiters, w.index)
	w.account.position -= w.cost
	return true
}

// waiters implements [heap.Interface].
type waiters []*waiter

func (ws waiters) Len() int           { return len(ws) }
func (ws waiters) Less(i, j int) bool { return ws[i].position < ws[j].position }

func (ws waiters) Swap(i, j int) {
	ws[i], ws[j] = ws[j], ws[i]
	ws[i].index, ws[j].index = i, j
}

func (ws *waiters) Push(x any) {
	w := x.(*waiter)
	w.index = len(*ws)
	*ws = append(*ws, w)
}

func (ws *waiters) Pop() any {
	last := len(*ws) - 1
	w := (*ws)[last]
	(*ws)[last], *ws = nil, (*ws)[:last]
	w.index = -1
	return w
}
