package budget

import (
	"container/list"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// Resource is something that the large work of all connections shares.
type Resource int

// The resources.
const (
	Responses  Resource = iota // bytes of responses that clients have not read
	Selections                 // bytes of selected keys whose values have not been read
	Snapshots                  // snapshots in progress
	numResources
)

// The lanes of a connection. They are separate, because a client can stop reading one stream.
const (
	callLane = iota // responses to unary calls
	keepaliveLane
	streamLane // all other streams
	numLanes
)

// laneBytes is the memory of a lane.
const laneBytes = 64 << 10

// MaxSmall is the size of the largest reservation that waits for a lane, and not for a pool.
const MaxSmall = laneBytes / 2

// The pools of a resource.
const (
	// mainPool serves the connections in turn.
	mainPool = iota
	// reservePool serves smaller requests while the main pool is full, or is being freed for one.
	reservePool
	numPools
)

// reserveShare is the size of a reserve, as a fraction of its main pool.
const reserveShare = 8

// pool is memory or slots that connections share. [Limit].mu guards all types of this file.
type pool struct {
	limit, used int64
	ahead       int64 // the part of used that was taken out of turn; see [pool.mayPass]
	isReserve   bool
	line        []*account // those with waiting requests, in the order of their turns
}

// account is a connection's part of a pool. Without a pool it is a lane: memory for small
// responses that only this connection uses, so that they never wait for large ones.
type account struct {
	conn    *Conn
	pool    *pool
	held    int64
	ahead   int64     // its part of pool.ahead
	waiting list.List // of *waiter, oldest first; always empty in a reserve
	since   time.Time // when it took its place in the line
}

// waiter is a request that waits for a reservation.
type waiter struct {
	reserved *Reservation
	size     int64
	account  *account
	queued   *list.Element // in account.waiting; nil when the wait is over
	counted  *list.Element // in Conn.calls; nil for a stream, which must not fail
	ready    chan error    // receives nil when the reservation is made
}

// fits reports whether the account may raise r to size, if others release freed. A connection must
// leave as much of a pool as it holds besides r. In a lane or reserve, a request must also leave
// its own size, for smaller ones.
func (a *account) fits(r *Reservation, size, freed int64) bool {
	own := int64(0)
	if r.account == a {
		own = r.held
	}
	b := a.pool
	if b == nil {
		return a.held-own+2*size <= laneBytes
	}
	if b.isReserve {
		size *= 2
	}
	return a.held-own+size <= b.limit-b.used+own+freed
}

// hasClaim reports whether later requests must leave room for this account's oldest one. Nobody
// waits for a connection that has a share already, or that is stalled.
func (a *account) hasClaim() bool { return a.held == 0 && !a.conn.isStalled() }

func (a *account) oldest() *waiter { return a.waiting.Front().Value.(*waiter) }

// tryRaise raises a reservation to size on this account, if that fits.
func (a *account) tryRaise(r *Reservation, size int64) bool {
	if !a.fits(r, size, 0) {
		return false
	}
	if r.held > 0 {
		r.release(r.held) // the next check serves those who wait for that
	}
	r.account, r.held, r.isAhead = a, size, false
	a.add(size)
	return true
}

// mayPass reports whether a request may pass the oldest one of first, which may be nil. All that do
// so leave room for it, so it fits once the earlier reservations are released.
func (b *pool) mayPass(first *account, size int64) bool {
	return first == nil || b.ahead+size <= b.limit-first.oldest().size
}

// tryInOrder is tryRaise for a request behind first, and falls back on the reserve.
func (a *account) tryInOrder(r *Reservation, size int64, first *account) bool {
	more := size
	if r.isAhead {
		more -= r.held
	}
	if !a.pool.mayPass(first, more) || !a.tryRaise(r, size) {
		return r.reserveAccount().tryRaise(r, size)
	}
	if first != nil {
		r.isAhead = true
		a.addAhead(size)
	}
	return true
}

// release returns a part of a reservation to its account.
func (r *Reservation) release(size int64) {
	r.held -= size
	r.account.add(-size)
	if r.isAhead {
		r.account.addAhead(-size)
	}
}

func (a *account) addAhead(size int64) {
	a.ahead += size
	a.pool.ahead += size
}

func (a *account) add(size int64) {
	a.held += size
	if a.pool != nil {
		a.pool.used += size
	} else {
		a.conn.limit.inLanes += size
	}
}

// lower reduces a reservation to at most size, and passes the rest to waiting requests.
func (r *Reservation) lower(size int64) {
	if r.held <= size {
		return
	}
	a := r.account
	r.release(r.held - size)
	if r.released != nil {
		close(r.released)
	}
	if a.pool != nil {
		a = &r.conn.accounts[r.resource][mainPool]
	}
	a.serve()
}

// serve makes the reservations for which there is room now.
func (a *account) serve() {
	if a.pool != nil {
		for a.pool.serveNext() {
		}
		return
	}
	for a.waiting.Len() > 0 && a.oldest().reserved.tryRaise(a.oldest().size) {
		a.oldest().end(nil)
	}
}

// serveNext serves the smallest request that can be served now, of the oldest of each connection.
func (b *pool) serveNext() bool {
	var next *waiter
	var first, beforeNext *account
	for _, a := range b.line {
		w := a.oldest()
		r := w.reserved
		fitsPool := b.mayPass(first, w.size) && a.fits(r, w.size, 0)
		fits := fitsPool || r.reserveAccount().fits(r, w.size, 0)
		if fits && (next == nil || w.size < next.size) {
			next, beforeNext = w, first
		}
		if first == nil && a.hasClaim() {
			first = a
		}
	}
	if next == nil {
		return false
	}
	next.account.tryInOrder(next.reserved, next.size, beforeNext)
	next.end(nil)
	return true
}

// serveFromReserve lets the account's smaller requests pass its own larger ones.
func (a *account) serveFromReserve() {
	for e := a.waiting.Front(); e != nil; {
		w := e.Value.(*waiter)
		e = e.Next()
		if w.reserved.reserveAccount().tryRaise(w.reserved, w.size) {
			w.end(nil)
		}
	}
}

// rejoin moves the account to the end of the line, or out of it if none of its requests waits.
func (a *account) rejoin() {
	if b := a.pool; b != nil {
		b.line = slices.DeleteFunc(b.line, func(other *account) bool { return other == a })
		if a.waiting.Len() > 0 {
			b.line, a.since = append(b.line, a), time.Now()
		}
	}
}

// enqueue lets an empty reservation wait. If waiting calls use too much memory themselves, it
// refuses the newest ones of the connection whose calls use the most.
func (a *account) enqueue(r *Reservation, size int64) *waiter {
	w := &waiter{reserved: r, size: size, account: a, ready: make(chan error, 1)}
	w.queued = a.waiting.PushBack(w)
	if a.waiting.Len() == 1 {
		a.rejoin()
	}
	c, l := a.conn, a.conn.limit
	if r.weight == 0 {
		return w
	}
	w.counted = c.calls.PushBack(w)
	c.weight += r.weight
	l.weight += r.weight
	for l.weight > max(l.pools[Responses][mainPool].limit, minWeight) && l.refuseCall() {
	}
	return w
}

// refuseCall refuses the newest waiting call of the connection whose calls use the most memory. It
// leaves each connection one, and reports whether it has found any.
func (l *Limit) refuseCall() bool {
	var heaviest *Conn
	for c := range l.conns {
		if c.calls.Len() > 1 && (heaviest == nil || c.weight > heaviest.weight) {
			heaviest = c
		}
	}
	if heaviest == nil {
		return false
	}
	heaviest.wasRefused.Store(true)
	heaviest.calls.Back().Value.(*waiter).end(rpctypes.ErrGRPCRequestTooManyRequests)
	return true
}

// end ends the wait, unless it is over.
func (w *waiter) end(err error) {
	if w.queued == nil {
		return
	}
	a, c := w.account, w.account.conn
	a.waiting.Remove(w.queued)
	w.queued = nil
	if err == nil || a.waiting.Len() == 0 {
		a.rejoin()
	}
	if w.counted != nil {
		c.calls.Remove(w.counted)
		c.weight -= w.reserved.weight
		c.limit.weight -= w.reserved.weight
	}
	w.ready <- err
}

// tryRaise uses the lane if it can, then the main pool, and then the reserve.
func (r *Reservation) tryRaise(size int64) bool {
	isInPool := r.held > 0 && r.account != r.lane
	if r.lane != nil && !isInPool && r.lane.tryRaise(r, size) {
		return true
	}
	a := &r.conn.accounts[r.resource][mainPool]
	if a.waiting.Len() > 0 && (r.held == 0 || r.account != a) {
		// It must not starve its connection's earlier requests.
		return r.reserveAccount().tryRaise(r, size)
	}
	var first *account
	if i := slices.IndexFunc(a.pool.line, (*account).hasClaim); i >= 0 {
		first = a.pool.line[i]
	}
	return a.tryInOrder(r, size, first)
}

// reserveAccount returns the connection's account in the reserve pool.
func (r *Reservation) reserveAccount() *account { return &r.conn.accounts[r.resource][reservePool] }
