package budget

import (
	"sync"
)

// JSONCost is how much memory an answer uses while it is converted to JSON, as a multiple of its
// size.
const JSONCost = 4

// JSONCall holds the reservations of the answers that have not been written as JSON yet.
type JSONCall struct {
	Conn *Conn

	mu       sync.Mutex
	reserved []*Reservation
	ended    bool
}

// NewReservation returns an empty reservation for a response of the call.
func (c *JSONCall) NewReservation() *Reservation {
	r := c.Conn.NewReservation()
	r.json = c
	return r
}

// add keeps the reservation of an answer until the answer is written.
func (c *JSONCall) add(r *Reservation) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ended {
		r.Done()
		return
	}
	c.reserved = append(c.reserved, r)
}

// Written releases the reservation of the oldest answer.
func (c *JSONCall) Written() {
	c.Conn.hasMoved.Store(true)
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.reserved) > 0 {
		c.reserved[0].Done()
		c.reserved = c.reserved[1:]
	}
}

// End releases all reservations, and any later ones at once.
func (c *JSONCall) End() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ended = true
	for _, r := range c.reserved {
		r.Done()
	}
	c.reserved = nil
}
