package failover

import "zebu/proto"

// A member avoids leading while it has a reason to. As the leader, it then hands over; see
// [zab.Leader.TransferToAny]. As a follower, it tells its leader, which then chooses another
// successor. So the leadership does not go back and forth if all members have a reason.
//
// None of this affects safety. An election may still choose such a member, because it has the
// newest history. The member then hands over as soon as the others have that history too.

// Pauses between two attempts to hand over, in milliseconds.
const (
	// searchPause follows an attempt that could not start.
	searchPause proto.Millis = 100
	// abortPause follows the start of an attempt, because that may delay writes. It also applies if
	// this member is elected again.
	abortPause proto.Millis = 5000
)

// Reason is a reason for a member not to lead.
type Reason uint8

// The reasons. Several can apply at the same time.
const (
	Stopping    Reason = 1 << iota // the server is about to stop
	DiskFull                       // a disk has little free space
	KeysHang                       // a write of the etcd keys does not finish
	DiskHanging                    // see [DiskWatch.Hangs]
)

// String describes the most important of the reasons, or returns "".
func (r Reason) String() string {
	switch {
	case r&Stopping != 0:
		return "it is shutting down"
	case r&DiskHanging != 0:
		return "a transaction log write is stalled"
	case r&KeysHang != 0:
		return "an etcd key write is stalled"
	case r&DiskFull != 0:
		return "its disk is almost full"
	}
	return ""
}

// Avoidance has a member's reasons not to lead.
type Avoidance struct {
	reasons Reason
	retryAt proto.Millis // a leader does not try to hand over before this time
}

// Set says whether a reason applies. A new reason ends the pause between two attempts.
func (a *Avoidance) Set(r Reason, applies bool) {
	switch {
	case !applies:
		a.reasons &^= r
	case a.reasons&r == 0:
		a.reasons |= r
		a.EndPause()
	}
}

// Reasons returns the reasons that apply.
func (a *Avoidance) Reasons() Reason { return a.reasons }

// NextAttempt returns when a leader may try to hand over.
func (a *Avoidance) NextAttempt() proto.Millis { return a.retryAt }

// Attempted records an attempt to hand over, and whether a transfer has started.
func (a *Avoidance) Attempted(now proto.Millis, started bool) {
	a.retryAt = now + searchPause
	if started {
		a.retryAt = now + abortPause
	}
}

// EndPause allows the next attempt at once.
func (a *Avoidance) EndPause() { a.retryAt = 0 }
