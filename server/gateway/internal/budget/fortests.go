package budget

import (
	"fmt"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// This file is for the gateway's tests.

// Unread returns the bytes of answers that clients have not read.
func (l *Limit) Unread() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	pools := &l.pools[Responses]
	return pools[mainPool].used + pools[reservePool].used + l.inLanes
}

// CheckBudgets returns an error unless every pool and slot is unused.
func (l *Limit) CheckBudgets() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, pools := range l.pools {
		for _, b := range pools {
			if b.used != 0 || b.ahead != 0 || len(b.line) > 0 {
				return fmt.Errorf("a pool of resource %d is in use: %+v", i, b)
			}
		}
	}
	if l.inLanes != 0 || l.weight != 0 {
		return fmt.Errorf("lanes have %d bytes, and waiting calls %d", l.inLanes, l.weight)
	}
	return nil
}

// RefuseWaiting refuses the requests that wait for the pool of responses.
func (l *Limit) RefuseWaiting() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for b := &l.pools[Responses][mainPool]; len(b.line) > 0; {
		b.line[0].oldest().end(rpctypes.ErrGRPCRequestTooManyRequests)
	}
}

// OccupyMemory takes so much of the main pool for responses, and its whole reserve, until release
// is called.
func (l *Limit) OccupyMemory(size int64) (release func()) {
	c := l.Open(nil) // it has no output, so it is never closed
	l.mu.Lock()
	defer l.mu.Unlock()
	take := func(kind int, size int64) *Reservation {
		r := &Reservation{conn: c, account: &c.accounts[Responses][kind], held: size}
		r.account.add(size)
		return r
	}
	main, reserve := take(mainPool, size), take(reservePool, l.pools[Responses][reservePool].limit)
	return func() { main.Done(); reserve.Done() }
}
