package replica

// NeedsOwnDisk reports whether this member can do nothing useful until its disk writes finish. A
// learner that serves clients can go on, and so can a leader whose followers are a quorum.
func (m *Member) NeedsOwnDisk() bool {
	return !m.serving || (m.leader != nil && m.leader.NeedsOwnDisk())
}

// ResignForDisk tells the member that it can take no more inputs, because its disk hangs. If it
// leads, and its followers can continue without it, its role ends. It then stays out of the
// election for a tick, so that it is not elected again.
func (m *Member) ResignForDisk() {
	if m.leader != nil && !m.NeedsOwnDisk() {
		m.leader.ResignForDisk()
		m.DelayElection(m.o.Timing.Tick)
	}
}
