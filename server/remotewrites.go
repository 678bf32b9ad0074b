package server

import (
	"zebu/proto"
	"zebu/server/admission"
)

const (
	// remoteInterval is the shortest time over which the writes of other servers are counted.
	remoteInterval proto.Millis = 100
	// lightWrites is the largest number of writes in a millisecond that are taken for those of
	// light clients. One client that sends a write at a time stays below it.
	lightWrites = 2
)

// remoteWrites notices light clients of other servers. Their writes wait in the same log and on the
// same links as those of this server's clients. If the others write much, they have busy clients
// themselves, and this server need not hold back.
type remoteWrites struct {
	client admission.Client // stands for all clients of other servers
	count  int64
	at     proto.Millis
}

// update gets the number of such writes that have been applied.
func (r *remoteWrites) update(s *admission.Scheduler, count int64, now proto.Millis) {
	elapsed := now - r.at
	if elapsed < remoteInterval {
		return
	}
	switch n := count - r.count; {
	case n > lightWrites*int64(elapsed):
		s.MarkBusy(&r.client)
	case n > 0:
		s.Served(&r.client)
	}
	r.count, r.at = count, now
}
