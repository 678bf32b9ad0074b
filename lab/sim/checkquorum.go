package sim

import (
	"zebu/proto"
	"zebu/quorum"
)

// Some answers are true only if no other server has begun to lead: a read index, the time of a
// lease, a sync by a quorum, and the report that a session has expired. A leader that answers on
// its own is wrong only in the rare moments after it was replaced. So this file checks the cause,
// which shows each time: a quorum must have followed a leader after the question arrived.

// recordFollowing records when a server has sent a packet that its leader gets now.
func (l *link) recordFollowing() {
	if l.h.role == proto.Leading {
		sender := l.h.w.hosts[l.e.peer.node]
		sender.followedAt = max(sender.followedAt, l.e.lastSentAt)
	}
}

// checkConfirmed checks an answer to a question that the server got at the given time.
func (h *Host) checkConfirmed(answer string, asked Time) {
	w := h.w
	isChanging := w.configuredAt >= asked || h.m.LastSeen() != nil
	if w.o.Oracle || w.dismissed || isChanging {
		return
	}
	var heard quorum.Set
	for _, o := range w.hosts {
		if o == h || o == w.check.epochStarts[h.entered].leader || o.followedAt >= asked {
			heard.Add(o.id)
		}
	}
	if !hasQuorum(w.check.config, heard) {
		w.recordFailure("server %d answers %s from %v, but only %v have followed since",
			h.id, answer, asked, heard)
	}
}
