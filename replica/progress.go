package replica

import (
	"zebu/proto"
	"zebu/session"
	"zebu/zab"
)

// Stage returns the phase of the member's role. ok is false during elections.
func (m *Member) Stage() (stage zab.Stage, ok bool) {
	switch {
	case m.phase == inElection || m.phase == ending:
		return 0, false
	case m.leader != nil:
		return m.leader.Stage(), true
	case m.learner != nil:
		return m.learner.Stage(), true
	}
	return zab.Discovery, true
}

// LearnerCounts counts the learners of a leader, or the observers that a follower serves.
func (m *Member) LearnerCounts() zab.LearnerCounts {
	switch {
	case m.leader != nil:
		return m.leader.LearnerCounts()
	case m.master != nil:
		return m.master.LearnerCounts()
	}
	return zab.LearnerCounts{}
}

// ServesObservers reports whether this server is a follower that serves observers.
func (m *Member) ServesObservers() bool { return m.master != nil }

// LocalTracker returns the expiry tracker of local sessions, or nil if there are none.
func (r *Replica) LocalTracker() *session.Tracker { return r.locals }

// Reached returns the zxid of the newest transaction in the tree, or the beginning of the epoch if
// it has no transaction yet.
func (r *Replica) Reached() proto.Zxid { return max(r.applied, r.epochStart) }
