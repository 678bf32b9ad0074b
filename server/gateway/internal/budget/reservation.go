package budget

import (
	"context"
	"weak"

	"google.golang.org/grpc/mem"
)

// Overhead is roughly the memory that gRPC uses for an answer in addition to its bytes.
const Overhead = 2 << 10

// Reservation is what a request holds of a resource. For an answer, it counts from before the
// answer is made until the client has read it. A client inside the process has a nil reservation,
// which has no limit.
type Reservation struct {
	conn     *Conn
	json     *JSONCall // nil for gRPC
	resource Resource
	lane     *account // nil if it cannot use one
	weight   int64    // the memory of its call while that waits; 0 if it must not be refused

	account *account // where it holds something
	held    int64
	isAhead bool // it counts in pool.ahead

	released chan struct{} // only a receipt has one; see NewReceipt

	marker     *[]byte // see Attach and releaseDropped
	weakMarker weak.Pointer[[]byte]
}

// NewReservation returns an empty reservation for a response on a stream of c.
func (c *Conn) NewReservation() *Reservation {
	return &Reservation{conn: c, lane: &c.lanes[streamLane]}
}

// Conn returns the connection of the reservation's client.
func (r *Reservation) Conn() *Conn { return r.conn }

// ForCall prepares the reservation for a unary call, which is refused if too many calls wait.
func (r *Reservation) ForCall(requestBytes int) *Reservation {
	r.ForStreamedCall(requestBytes)
	if r != nil {
		r.lane = &r.conn.lanes[callLane]
	}
	return r
}

// ForStreamedCall is like [Reservation.ForCall] for a call that responds in parts. It keeps the
// lane of streams, because unread parts must not delay unary calls.
func (r *Reservation) ForStreamedCall(requestBytes int) *Reservation {
	if r != nil {
		r.weight = callWeight + r.Cost(requestBytes)
	}
	return r
}

// UseKeepaliveLane keeps the responses apart from those of streams that the client may not read.
func (r *Reservation) UseKeepaliveLane() {
	if r != nil {
		r.lane = &r.conn.lanes[keepaliveLane]
	}
}

// AddWeight adds to the memory that the call keeps while it waits.
func (r *Reservation) AddWeight(bytes int64) {
	if r != nil {
		r.weight += bytes
	}
}

// NeverRefuse lets the call wait however many others do. It is for a stream that has begun.
func (r *Reservation) NeverRefuse() {
	if r != nil {
		r.weight = 0
	}
}

// Settle makes the reservation fit a finished response of the given size. It waits if the
// reservation is smaller than the response. The overhead covers a header that was added later.
func (r *Reservation) Settle(ctx context.Context, responseBytes int) error {
	size := r.Cost(responseBytes)
	if r.held <= size {
		r.weight += size
		if err := r.Take(ctx, size+Overhead); err != nil {
			return err
		}
	}
	r.shrink(size + Overhead)
	return nil
}

// Another returns an empty reservation of a resource, for the same call.
func (r *Reservation) Another(of Resource) *Reservation {
	if r == nil {
		return nil
	}
	other := &Reservation{conn: r.conn, json: r.json, resource: of, weight: r.weight}
	if of == Responses {
		other.lane = r.lane
	}
	return other
}

// IsJSON reports whether the answer is converted to JSON. Each message then needs its own
// reservation.
func (r *Reservation) IsJSON() bool { return r != nil && r.json != nil }

// Cost returns how many bytes to reserve for an answer of size bytes.
func (r *Reservation) Cost(size int) int64 {
	if r.IsJSON() {
		return JSONCost * int64(size)
	}
	return int64(size)
}

// grow raises the reservation to at least size, if that is possible without waiting.
func (r *Reservation) grow(size int64) bool {
	if r == nil || size <= r.held {
		return true
	}
	r.conn.limit.mu.Lock()
	defer r.conn.limit.mu.Unlock()
	return r.tryRaise(size)
}

// Take waits until at least size is reserved, or ctx ends. A size above the limit counts as the
// limit. It holds nothing while it waits, because requests could then block each other for ever.
func (r *Reservation) Take(ctx context.Context, size int64) error {
	if r == nil {
		return nil
	}
	l, a := r.conn.limit, &r.conn.accounts[r.resource][mainPool]
	size = min(size, a.pool.limit)
	if r.lane != nil && size <= MaxSmall {
		a = r.lane
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if size <= r.held || r.tryRaise(size) {
		return nil
	}
	r.lower(0)
	if r.conn.ended != nil {
		return r.conn.ended
	}
	w := a.enqueue(r, size)
	a.serve()
	l.mu.Unlock()
	select {
	case err := <-w.ready:
		l.mu.Lock()
		return err
	case <-ctx.Done():
		l.mu.Lock()
		w.end(ctx.Err())
		a.serve() // the next request may need less
		return <-w.ready
	}
}

// shrink reduces the reservation to at most size.
func (r *Reservation) shrink(size int64) {
	if r != nil && r.held > size {
		r.conn.limit.mu.Lock()
		defer r.conn.limit.mu.Unlock()
		r.lower(size)
	}
}

// Done releases the whole reservation.
func (r *Reservation) Done() { r.shrink(0) }

// GrowInSteps raises the reservation to at least size, if that is possible without waiting. It
// reserves ahead, so that a response with many small parts takes the lock less often.
func (r *Reservation) GrowInSteps(size int64) bool {
	if r == nil || size <= r.held {
		return true
	}
	step := r.held + min(r.held, 256<<10)
	return (r.held > MaxSmall && r.grow(max(size, step))) || r.grow(size)
}

// markerBytes is the memory of all empty buffers that Attach adds. For a buffer with less capacity,
// mem.NewBuffer would not call Put.
var markerBytes [2 << 10]byte

// Attach adds an empty buffer after those of an answer. gRPC frees each buffer when it has sent it,
// so freeing the empty one shows that the whole answer was sent.
func (r *Reservation) Attach(buffers mem.BufferSlice) mem.BufferSlice {
	if r == nil {
		return buffers
	}
	if r.json != nil {
		r.json.add(r) // the answer stays in memory until it is sent as JSON
		return buffers
	}
	c, marker := r.conn, markerBytes[:0]
	c.limit.mu.Lock()
	defer c.limit.mu.Unlock()
	if c.unsent == nil {
		r.lower(0)
		return buffers
	}
	r.marker, c.unsent[r] = &marker, struct{}{}
	return append(buffers, mem.NewBuffer(&marker, r))
}

// Get implements mem.BufferPool. It does not use the reservation.
func (r *Reservation) Get(size int) *[]byte { return mem.DefaultBufferPool().Get(size) }

// Put implements mem.BufferPool. gRPC calls it when it has sent the answer; see Attach.
func (r *Reservation) Put(*[]byte) {
	c := r.conn
	c.hasMoved.Store(true)
	c.limit.mu.Lock()
	defer c.limit.mu.Unlock()
	delete(c.unsent, r)
	r.lower(0)
}
