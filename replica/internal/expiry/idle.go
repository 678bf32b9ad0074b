package expiry

import (
	"iter"
	"math"
	"slices"

	"zebu/proto"
	"zebu/session"
)

// A new leader restarts each session's timeout, because it does not know which session leases its
// predecessor granted. Frequent elections could then keep a dead client's session alive forever. So
// a leader lists the sessions that it has not renewed since it started, and the voters pass that
// list to the next leader. A session expires once its idle time, summed over all leaders, reaches
// the duration of a session lease.
//
// No session expires during a lease, for these reasons:
//
//  1. A list never overstates an idle time. Idle time counts only while the leader runs, and a
//     session leaves the list when it is renewed.
//  2. A member discards its old list when it starts to serve, and has none until the leader's
//     arrives. The leader sends each change of that list ahead of its next ping.
//  3. A leader grants a lease only after a quorum has responded to a ping that was sent after the
//     leader started, and after the session left the list. So each member of that quorum has no
//     list, or one that reflects the lease: it counts no idle time from before the renewal. All
//     later lists reflect it too.
//  4. A new leader waits for the lists of a quorum, and takes the newest. That quorum overlaps the
//     one that confirmed the lease, so the newest list reflects the lease.
//
// Lists are only in memory. A member has none if it has restarted, or its last leader made none. It
// then does not count in step 4. Without the lists of a quorum, sessions keep their full timeouts.

// minIdleToSend is how long a session must be idle before the leader sends it to its followers'
// lists. Active clients are renewed sooner than that after an election, so they need not wait for a
// quorum to confirm their removal from the list.
const minIdleToSend proto.Millis = 300

// leaderIdleList is a leader's list of idle sessions, with the changes that its followers lack. It
// is empty without session leases.
type leaderIdleList struct {
	IdleList
	// mayInherit says that [Sessions.Inherit] may still take over the previous leader's idle times:
	// it has not done so yet, and Restart has not listed sessions that this leader renewed.
	mayInherit bool
	nextDue    proto.Millis // no listed session expires before clock reaches this value

	added, removed     []proto.SessionID // changes not yet sent to the followers
	unsentRemoval      bool              // a renewed session's removal is not sent yet
	unconfirmedRemoval bool              // a quorum may not know of a renewed session's removal
}

// StartIdleList starts the idle list of a new leader that grants session leases. all yields every
// session and its timeout. All of them are listed, and must already be in the Tracker.
func (s *Sessions) StartIdleList(epoch proto.Epoch, all iter.Seq2[proto.SessionID, int32]) {
	// The first lease must wait until a quorum has discarded its old lists, so treat that like an
	// unconfirmed removal.
	s.idle = leaderIdleList{mayInherit: true, unsentRemoval: true, unconfirmedRemoval: true}
	s.idle.version = proto.MakeZxid(epoch, 0)
	for id := range all {
		s.idle.add(id)
	}
}

// add lists a session as idle from now on, unless it is already listed.
func (l *leaderIdleList) add(id proto.SessionID) {
	if _, isListed := l.since[id]; isListed {
		return
	}
	if l.since == nil {
		l.since = map[proto.SessionID]proto.Millis{}
	}
	l.since[id] = l.clock
	l.added = append(l.added, id)
}

// maybeSentToFollowers reports whether a session has been idle for at least minIdleToSend, so that
// the followers' lists might contain it.
func (l *leaderIdleList) maybeSentToFollowers(id proto.SessionID) bool {
	since, isListed := l.since[id]
	return isListed && l.clock-since >= minIdleToSend
}

// remove takes a session out of the list, and reports whether it may have been sent to followers.
func (l *leaderIdleList) remove(id proto.SessionID) (wasShared bool) {
	if len(l.since) == 0 {
		return false
	}
	wasShared = l.maybeSentToFollowers(id)
	if wasShared {
		l.removed = append(l.removed, id)
	}
	delete(l.since, id)
	if len(l.since) == 0 {
		l.since = nil
	}
	return wasShared
}

// renew removes a renewed session from the list. If the followers' lists might contain it, a quorum
// must confirm the removal.
func (l *leaderIdleList) renew(id proto.SessionID) {
	if wasShared := l.remove(id); wasShared {
		l.unsentRemoval, l.unconfirmedRemoval = true, true
	}
}

// Track calls [session.Tracker.Track], and removes the session from the idle list.
func (s *Sessions) Track(id proto.SessionID, timeout int32, now proto.Millis) bool {
	s.idle.renew(id)
	return s.Tracker.Track(id, timeout, now)
}

// Touch calls [session.Tracker.Touch], and removes the session from the idle list.
func (s *Sessions) Touch(id proto.SessionID, now proto.Millis) bool {
	s.idle.renew(id)
	return s.Tracker.Touch(id, now)
}

// Renew calls [session.Tracker.Renew], and removes the session from the idle list.
func (s *Sessions) Renew(id proto.SessionID, timeout int32, now proto.Millis) bool {
	s.idle.renew(id)
	return s.Tracker.Renew(id, timeout, now)
}

// AddIdleTime adds d to the idle time of all listed sessions. d is time in which the leader ran and
// had a quorum.
func (s *Sessions) AddIdleTime(d proto.Millis) { s.idle.clock += d }

// Restart restarts the timeouts of all live sessions and lists them as idle, as an election does.
// Those already listed keep their idle times.
func (s *Sessions) Restart(all iter.Seq2[proto.SessionID, int32], now proto.Millis) {
	l := &s.idle
	l.nextDue, l.mayInherit = 0, false
	for id := range all {
		if isAlive := s.Tracker.Touch(id, now); isAlive {
			l.add(id)
		}
	}
}

// Inherit takes over the idle times from known, the newest list that a quorum has reported. The
// previous leader may have kept running after this one started. So each session gets the longer of
// its two idle times, not their sum.
func (s *Sessions) Inherit(known *IdleList) {
	l := &s.idle
	if !l.mayInherit {
		return
	}
	l.mayInherit, l.nextDue = false, 0
	for id, before := range known.since {
		since := l.clock - (known.clock - before)
		if own, isListed := l.since[id]; isListed && since < own {
			l.since[id] = since
			l.added = append(l.added, id)
		}
	}
}

// Due appends the sessions that must expire to dst: those of [session.Tracker.Due], and those that
// have been idle too long. A session can appear twice. The expiry time of an idle session is not
// rounded up to the next tick, because the leader that last renewed it may already have rounded it.
func (s *Sessions) Due(now proto.Millis, dst []proto.SessionID) []proto.SessionID {
	dst = s.Tracker.Due(now, dst)
	l, first := &s.idle, len(dst)
	if l.clock < l.nextDue {
		return dst
	}
	l.nextDue = math.MaxInt64
	for id, since := range l.since {
		if !s.Alive(id) {
			continue
		}
		timeout, _ := s.Timeout(id)
		due := since + session.LeaseTime(timeout)
		if due <= l.clock {
			dst = append(dst, id)
		}
		l.nextDue = min(l.nextDue, due)
	}
	slices.Sort(dst[first:])
	return dst
}

// MayResume reports whether a client may resume a session immediately: the session is alive, and no
// removal from the followers' idle lists has to be confirmed by a quorum first.
func (s *Sessions) MayResume(id proto.SessionID) bool {
	return s.Alive(id) && !s.idle.unconfirmedRemoval && !s.idle.maybeSentToFollowers(id)
}

// HasUnsentRemovals reports whether the followers have yet to be told that a renewed session has
// left the idle list. It is also true for a new list, which replaces their old ones.
func (s *Sessions) HasUnsentRemovals() bool { return s.idle.unsentRemoval }

// ConfirmRemovals records that a quorum has received all changes that [Sessions.TakeIdleChanges]
// has returned.
func (s *Sessions) ConfirmRemovals() { s.idle.unconfirmedRemoval = s.idle.unsentRemoval }

// TakeIdleChanges returns the changes of the idle list since the last call, as an ASK of the given
// kind for the followers. The ASK also advances their idle times, so ok is false only if there are
// no changes and the list is empty.
func (s *Sessions) TakeIdleChanges(kind int32) (changes proto.Ask, ok bool) {
	l := &s.idle
	var entries []byte
	slices.Sort(l.added) // Inherit adds sessions in random order
	for _, id := range l.removed {
		entries = appendEntry(entries, id, removed)
	}
	l.added = slices.DeleteFunc(slices.Compact(l.added), func(id proto.SessionID) bool {
		since, isListed := l.since[id]
		isShared := isListed && l.clock-since >= minIdleToSend
		if isShared {
			entries = appendEntry(entries, id, l.clock-since)
		}
		return !isListed || isShared
	})
	l.removed, l.unsentRemoval = nil, false
	if len(entries) == 0 && len(l.since) == 0 {
		return proto.Ask{}, false
	}
	l.version++
	return l.ask(kind, entries), true
}

// SharedIdleList returns, as an ASK of the given kind, the whole list that the followers have after
// [Sessions.TakeIdleChanges]. The leader sends it to a follower that has just joined.
func (s *Sessions) SharedIdleList(kind int32) proto.Ask {
	return s.idle.encode(kind, minIdleToSend)
}

// IdleList returns the leader's list, for the member to keep when the role ends. Its version is
// newer than that of the followers' copies, so the next leader prefers it.
func (s *Sessions) IdleList() IdleList {
	list := s.idle.IdleList
	if list.version != 0 {
		list.version++
	}
	return list
}
