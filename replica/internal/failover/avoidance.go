package failover

import "zebu/proto"

// A member avoids leading while it has a [Reason] to. A leader then transfers its leadership; see
// [zab.Leader.TransferToAny]. A follower tells its leader, which then prefers another successor. So
// leadership does not bounce between members if all of them have a reason.
//
// None of this affects safety. An election may still choose such a member, because it has the
// newest history. The member then hands over as soon as the others have that history too.

// The minimum intervals between attempts to transfer leadership, in milliseconds.
const (
	// retryBackoff is the wait after an attempt that could not start a transfer.
	retryBackoff proto.Millis = 100
	// transferBackoff is the wait after a transfer has started. It is long because each transfer
	// may delay writes. The wait continues if this member is elected again.
	transferBackoff proto.Millis = 5000
)

// Reason is a reason for a member not to lead.
type Reason uint8

// The reasons not to lead. Several can apply at the same time.
const (
	Stopping    Reason = 1 << iota // the server is about to stop
	DiskFull                       // a disk has little free space
	KeysHang                       // a write of the etcd keys does not finish
	DiskHanging                    // a write of the transaction log does not finish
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

// Avoidance tracks a member's reasons not to lead, and when it may next try to transfer its
// leadership.
type Avoidance struct {
	reasons Reason
	retryAt proto.Millis // a leader does not try to hand over before this time
}

// Set adds or removes a reason. After a new reason, a leader may try to hand over immediately.
func (a *Avoidance) Set(r Reason, applies bool) {
	switch {
	case !applies:
		a.reasons &^= r
	case a.reasons&r == 0:
		a.reasons |= r
		a.ResetBackoff()
	}
}

// Reasons returns the reasons that apply.
func (a *Avoidance) Reasons() Reason { return a.reasons }

// NextAttempt returns when a leader may try to hand over.
func (a *Avoidance) NextAttempt() proto.Millis { return a.retryAt }

// RecordAttempt delays the next attempt to hand over. started says that this one began a transfer.
func (a *Avoidance) RecordAttempt(now proto.Millis, started bool) {
	a.retryAt = now + retryBackoff
	if started {
		a.retryAt = now + transferBackoff
	}
}

// ResetBackoff allows the next attempt to hand over immediately.
func (a *Avoidance) ResetBackoff() { a.retryAt = 0 }
