package lab

import "slices"

// A fault that ends before any server has reacted shows nothing about failover. This file counts
// such faults. world.unaware has the servers that have yet to detect the current fault, and
// world.spared those of a fault that has ended.

// responds reports whether one server gets responses from the process of another.
func (w *world) responds(from, to int) bool {
	s := w.servers[to-1]
	return s.up && !s.paused() && s.byzantine != Mute && w.reaches(from, to)
}

// hasFaultToDetect reports whether a running server leads without a quorum, or follows a leader
// that does not respond within a second.
func (w *world) hasFaultToDetect(s *Server) bool {
	switch {
	case !s.up || s.paused() || s.leader <= 0:
		return false
	case s.leader == s.id:
		return s.serving && !w.canLead(s, false)
	}
	fsync := scale(w.sc.Fsync, w.servers[s.leader-1].disk.delayFactor)
	return !w.responds(s.id, s.leader) || w.roundTrip(s.id, s.leader)+fsync > Second
}

func (w *world) isNewlyAffected(s *Server) bool { return !s.affected && w.hasFaultToDetect(s) }

// faultBegan adds the servers that have something new to detect to those that are watched.
func (w *world) faultBegan() {
	for _, s := range w.servers {
		affected := w.hasFaultToDetect(s)
		if affected && !s.affected {
			if len(w.unaware) == 0 {
				w.unnoticedStep = w.harmfulStep
			}
			w.unaware = append(w.unaware, s)
		}
		s.affected = affected
	}
}

// reacted reports that the server has given up its role, or considers its leader or quorum lost.
func (s *Server) reacted() {
	if s.up && slices.Contains(s.w.unaware, s) {
		s.w.unaware = nil
	}
	if s.up && slices.Contains(s.w.spared, s) { // a restarted leader responds, but no longer leads
		s.w.stats.undetected = s.w.stats.undetected[:len(s.w.stats.undetected)-1]
		s.w.spared = nil
	}
	s.affected = s.w.hasFaultToDetect(s)
}

// faultEnded counts the fault if it has left nothing to detect, and no server has reacted to it. A
// reaction before the next fault takes that back.
func (w *world) faultEnded() {
	for _, s := range w.servers {
		s.affected = s.affected && w.hasFaultToDetect(s)
	}
	if len(w.unaware) > 0 && !slices.ContainsFunc(w.unaware, w.hasFaultToDetect) {
		w.stats.undetected = append(w.stats.undetected, w.unnoticedStep)
		w.unaware, w.spared = nil, w.unaware
	}
}
