package sim

import (
	"zebu/proto"
	"zebu/storage"
)

// This file has what a server does for learners that catch up: it models the time that large data
// takes on a link, and reports the progress to the members.

// packetOverhead is the size of a packet without its data.
const packetOverhead = 20

func (l *link) send(p *proto.QuorumPacket) {
	l.checkEarlyRules(p)
	l.transmit(p, packetOverhead+len(p.Data))
}

// transmit sends a message of n bytes behind the earlier ones.
func (l *link) transmit(m any, n int) {
	w := l.h.w
	l.freeAt = max(l.freeAt, w.now)
	if w.o.Bandwidth != 0 {
		l.freeAt += Time(n) * Second / Time(w.o.Bandwidth)
	}
	if l.e.open {
		l.e.push(m, l.freeAt-w.now)
	}
}

// reportSent tells the member when the messages so far have left the server.
func (l *link) reportSent() {
	h := l.h
	h.later(max(0, l.freeAt-h.w.now), func() {
		if h.links[l.id-1] == l {
			h.input(func() { h.m.BatchSent(l.id) })
		}
	})
}

// reportCongestion is called for each packet. From time to time, it tells the member that much
// waits for the link, so that a learner that serves clients gets transactions from the log.
//
// Congestion slows a link down. So it stops when the faults are repaired, unless the timeouts are
// long enough for such a link.
func (l *link) reportCongestion(p *proto.QuorumPacket) {
	h, every := l.h, l.h.w.o.CongestEvery
	if every == 0 || (p.Type != proto.PacketProposal && p.Type != proto.PacketInform) {
		return
	}
	if h.w.repaired && !h.w.o.hasGenerousTimeouts() {
		return
	}
	l.txns++
	if l.txns%every != 0 {
		return
	}
	l.freeAt += 2 * (h.w.o.Latency + h.w.o.Fsync) // more is committed meanwhile
	h.later(0, func() {
		if h.links[l.id-1] == l {
			h.w.check.count("congested links")
			h.input(func() { h.m.Congested(l.id) })
		}
	})
}

// reportReceiving tells the learner twice a tick that parts of a snapshot arrive, until a time.
func (l *link) reportReceiving(until Time) {
	w, learner := l.h.w, l.h.w.host(l.id)
	w.after(Time(w.o.Tick)*Millisecond/2, func() {
		toLeader := learner.leaderLink
		if w.now >= until || !l.e.open || toLeader == nil || toLeader.e != l.e.peer {
			return
		}
		if !w.cut[l.h.node][learner.node] && !learner.paused {
			learner.input(func() { learner.m.Receiving(toLeader.id) })
		}
		l.reportReceiving(until)
	})
}

// purge removes the old snapshots and logs that no learner needs.
func (h *Host) purge() error {
	h.store.RetainLogsAfter(h.m.NeededLog())
	return h.store.Purge(storage.MinRetain, storage.Period{})
}
