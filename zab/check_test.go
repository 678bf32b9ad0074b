package zab

import (
	"slices"
	"zebu/quorum"
)

// This file has the checks that the world of sim_test.go makes.

// checkServing checks that a server that starts to serve has everything that was committed.
func (w *world) checkServing(h *host) {
	if h.leader == nil {
		w.checkApplied(h)
		return
	}
	e := h.leader.Epoch()
	if other, ok := w.established[e]; ok {
		w.fail("epoch %d: both %d and %d lead", e, other, h.id)
	}
	w.established[e] = h.id
	w.checkApplied(h)
}

// checkApplied compares what a serving server has applied with what the others have.
func (w *world) checkApplied(h *host) {
	switch {
	case !h.serving || len(w.fake) > 0: // it is unknown what fake servers have committed
	case h.leader == nil && !isPrefix(h.memory, w.committed):
		w.fail("server %d applied %s, committed is %s", h.id, hist(h.memory), hist(w.committed))
	case h.leader != nil && !isPrefix(w.committed, h.memory):
		w.fail("leader %d has %s, committed is %s", h.id, hist(h.memory), hist(w.committed))
	case h.leader != nil:
		w.committed = slices.Clone(h.memory)
		w.checkDurable()
	}
}

// checkDurable checks that a quorum could restart with everything that is committed. After damage
// it checks less: there must be no quorum of undamaged servers without it.
func (w *world) checkDurable() {
	var have, lack quorum.Set
	damaged := false
	for _, h := range w.hosts {
		switch {
		case h.disk.incomplete:
			damaged = true
		case isPrefix(w.committed, h.disk.history()):
			have.Add(h.id)
		default:
			lack.Add(h.id)
		}
	}
	if damaged {
		if w.config.Verifier().HasQuorum(lack) {
			w.fail("%v can elect a leader without %s", lack, hist(w.committed))
		}
		return
	}
	oracle := quorum.Oracle{Needed: w.oracle, Grants: have.Len() > 0}
	if !oracle.HasQuorum(w.config.Verifier(), have) {
		w.fail("committed %s is on the disks of %v only", hist(w.committed), have)
	}
}

// checkDisk checks a history for gaps and lost commits.
func (w *world) checkDisk(h *host) {
	txns := h.disk.history()
	for i := 1; i < len(txns); i++ {
		if !follows(txns[i-1].Zxid, txns[i].Zxid) {
			w.fail("server %d: %v after %v in its log", h.id, txns[i].Zxid, txns[i-1].Zxid)
		}
	}
	w.checkDurable()
}
