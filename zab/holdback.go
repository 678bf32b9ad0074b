package zab

// A leader holds back new proposals while another server may be about to lead: during a leadership
// transfer, and after a pause. They are neither logged nor sent, so the next leader has nothing to
// truncate. ZAB's guarantees do not depend on that.

// HoldBack holds back new proposals until a quorum has confirmed that this server still leads. The
// caller calls it after a pause that was long enough for the others to elect another leader.
func (l *Leader) HoldBack() {
	// A leader whose every step is late must not wait for a new round each time.
	if l.phase == broadcasting && !l.awaitsConfirmation() {
		l.heldUntil = l.Confirm()
	}
}

func (l *Leader) awaitsConfirmation() bool { return l.heldUntil > l.quorumCheck.confirmed }

func (l *Leader) holdsBack() bool { return l.Transferring() || l.awaitsConfirmation() }

// releaseHeldBack broadcasts the proposals that were held back, unless a reason for that remains.
func (l *Leader) releaseHeldBack() {
	if l.holdsBack() {
		return
	}
	for _, p := range l.heldBack {
		l.broadcast(p)
	}
	l.heldBack = nil
}

// stopHoldingBack is called before a reconfiguration, because the next request is checked against
// the last configuration that has been sent. Only a transfer whose successor is announced goes on.
func (l *Leader) stopHoldingBack() {
	if l.transfer != nil && !l.transfer.successorSent {
		l.transfer = nil
	}
	l.heldUntil = 0
	l.releaseHeldBack()
}
