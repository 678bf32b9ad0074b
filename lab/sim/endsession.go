package sim

import (
	"zebu/proto/adminaction"
	"zebu/replica"
)

// addSessionEnds lets an administrator end sessions, in some of the plans whose clients take locks.
func (p *Plan) addSessionEnds(r random) {
	if !p.Options.Locking || !r.chance(3) {
		return
	}
	for at := 2 * Second; at < p.Length; at += Time(r.intn(int(4 * Second))) {
		p.add(r, at, sessionEnd)
	}
}

// orderSessionEnd asks a server to end the session of a random client.
func (w *World) orderSessionEnd(r random, h *Host) {
	if len(w.clients) == 0 || !h.up || h.paused || h.m == nil {
		return
	}
	s := w.clients[r.intn(len(w.clients))].session
	w.tracef("server %d is asked to end session %v", h.id, s)
	w.check.orderedToEnd[s] = true
	req := adminaction.Request{Action: adminaction.EndSession, Session: s}
	h.administer(&replica.Call{Admin: &replica.AdminAction{Request: req}})
}

// checkCutOff checks that no connection has a session whose end the server knows to be ordered.
// A handshake that waits for the leader does not have its session yet.
func (h *Host) checkCutOff() {
	for _, s := range h.rep.AdminActions().Sessions {
		_, exists := h.rep.Sessions().Timeout(s)
		for c := range h.rep.Conns {
			if exists && c.Session == s {
				h.w.recordFailure("server %d serves session %v, whose end is ordered", h.id, s)
			}
		}
	}
}
