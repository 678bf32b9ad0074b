package sim

import (
	"maps"
	"math"
	"slices"

	"zebu/proto"
)

// This file has an operator who restores a quorum from copies that are older than the last
// elections. The ensemble then uses epochs and zxids again, for other transactions. The other
// members return later with the history that was given up.

// mayReuseZxids reports whether the ensemble has no election unless the operator causes one.
// A member that returns during an election cannot be recognised.
func (o *Options) mayReuseZxids() bool { return o.hasGenerousTimeouts() && o.LastCounter == 0 }

// reuseZxids runs such a restore, with up to two restarts before and after it.
func (w *World) reuseZxids(x *disaster) {
	r := x.random
	if !w.restartAndWrite(w.members(), r, 1+r.intn(3)) {
		return
	}
	for _, h := range w.members() {
		h.switchOff()
		h.keptOff = true
	}
	w.forgetEpochsAfter(x)
	restored, away := w.splitQuorum(x)
	for _, h := range away {
		if h.config.Member(h.id).Observer && w.o.ObserverMasters {
			restored = append(restored, h) // it compares nothing with a follower
		}
	}
	away = slices.DeleteFunc(away, func(h *Host) bool { return slices.Contains(restored, h) })
	for _, h := range restored {
		h.restoreDisk(x.copies[h.index])
	}
	for _, h := range away {
		h.foreignUntil, h.lost, h.keysChanged = math.MaxInt64, true, true
	}
	w.check.count("zxids used again")
	if !w.restartAndWrite(restored, r, 1+r.intn(3)) {
		return
	}
	for _, h := range away {
		if !w.letReturn(h, restored, r) {
			return
		}
		restored = append(restored, h)
	}
}

// restartAndWrite restarts servers several times, and writes after most of the starts.
func (w *World) restartAndWrite(hosts []*Host, r random, times int) bool {
	for range times {
		for _, h := range hosts {
			h.switchOff()
		}
		if !w.startAndServe(hosts) || !w.writeNodes(r, r.intn(4)) {
			return false
		}
	}
	return true
}

// writeNodes lets a new client of the leader write, and waits until all servers have applied that.
func (w *World) writeNodes(r random, n int) bool {
	c := w.clients[0]
	isAnswered := func() bool { return c.ready && len(c.pending) == 0 }
	if n > 0 {
		c.resetSession()
		c.stopped, c.idle, c.preferredServer = false, true, -1
		c.connect()
		w.Await(w.recoveryTimeout(), isAnswered)
	}
	for ; n > 0 && c.ready; n-- {
		key := r.intn(w.o.Keys)
		c.create(key, proto.Persistent)
		c.set(key, -1)
		w.Await(w.recoveryTimeout(), isAnswered)
	}
	c.leave()
	return w.RunUntil(w.now + Second)
}

// forgetEpochsAfter makes the checkers forget all that has happened after the copies were made.
func (w *World) forgetEpochsAfter(x *disaster) {
	c := &w.check
	c.forgetCommitsAfter(x.kept)
	deleteEpochsAfter(c.txns, x.epoch)
	deleteEpochsAfter(c.states, x.epoch)
	deleteEpochsAfter(w.etcd.bodies, x.epoch)
	deleteEpochsAfter(w.etcd.logged, x.epoch)
	deleteEpochsAfter(w.etcd.at, x.epoch)
	maps.DeleteFunc(c.epochStarts, func(e proto.Epoch, _ epochStart) bool { return e > x.epoch })
	c.epoch, w.keysMayDiffer, w.treesMayDiffer = x.epoch, true, true
}

func deleteEpochsAfter[T any](m map[proto.Zxid]T, e proto.Epoch) {
	maps.DeleteFunc(m, func(z proto.Zxid, _ T) bool { return z.Epoch() > e })
}

// letReturn starts a member that has the history which was given up. The others must keep their
// leader and their state. It reports whether the member has that state in the end.
func (w *World) letReturn(h *Host, others []*Host, r random) bool {
	w.awaitPreferredLeader(others)
	leader := w.newestLeader()
	if leader == nil {
		w.recordFailure("the restored servers have lost their leader: %s", w.describe())
		return false
	}
	epoch, roleChanges := leader.entered, leader.roleChanges
	h.keptOff = false
	isLater := h.entered > epoch
	h.start()
	last := h.logged
	isLater = isLater && !h.m.Lost() && h.hasData()
	if isLater {
		w.Await(w.recoveryTimeout(), func() bool { return h.voting.OutsideIn != 0 })
	} else {
		w.Await(w.recoveryTimeout(), func() bool { return h.hasStateOf(leader) })
	}
	if !isLater && h.entered > epoch { // it has no data, so the leader may resign for it
		return w.emptyAndJoin(h)
	}
	if leader.roleChanges != roleChanges {
		w.recordFailure("server %d has ended the role of the restored leader", h.id)
	}
	// If the copies are older than the ensemble's id, the restored servers have made another one.
	id, other := h.rep.EnsembleID(), leader.rep.EnsembleID()
	if !w.disaster.hasID && id != "" && other != "" && id != other && !h.m.Serving() {
		return w.emptyAndJoin(h)
	}
	if isLater {
		return w.checkStaysOutside(h, last, others, r) && w.emptyAndJoin(h)
	}
	if !h.hasStateOf(leader) {
		w.recordFailure("server %d has not got the state of the quorum: %s", h.id, w.describe())
	}
	if len(h.files("diverged.")) > 0 {
		w.check.count("trees replaced")
	}
	h.foreignUntil = h.rep.Applied()
	return w.failure == ""
}

// awaitPreferredLeader lets the leader hand over to the voter with the highest priority, since that
// is an election too. It does not require a handover, which has further conditions.
func (w *World) awaitPreferredLeader(hosts []*Host) {
	if w.o.priorities == 0 {
		return
	}
	w.Await(w.recoveryTimeout(), func() bool {
		leader := w.newestLeader()
		return leader != nil && !slices.ContainsFunc(hosts, func(h *Host) bool {
			return leader.config.Voters().Has(h.id) && w.o.priorityOf(h) > w.o.priorityOf(leader)
		})
	})
}

func (h *Host) hasData() bool {
	var root proto.Stat
	h.rep.Tree().Stat(h.rep.Tree().Lookup("/"), &root)
	return h.logged.Counter() > 0 || root.Pzxid != 0
}

// hasStateOf reports whether a server serves the state of its leader, and knows that.
func (h *Host) hasStateOf(leader *Host) bool {
	if !h.up || !h.m.Intact() || h.rep.Reached() != leader.rep.Reached() {
		return false
	}
	if keys := h.rep.Etcd(); keys != nil && keys.Digest() != leader.rep.Etcd().Digest() {
		return false
	}
	return h.w.check.checksumsOf(h) == h.w.check.checksumsOf(leader)
}

// checkStaysOutside restarts all servers until the others have passed the epoch of h. It must
// neither join them nor lose its history, which ends at last.
func (w *World) checkStaysOutside(h *Host, last proto.Zxid, others []*Host, r random) bool {
	for epoch := h.entered; w.check.epoch <= epoch; {
		h.switchOff()
		h.start()
		if !w.restartAndWrite(others, r, 1) {
			return false
		}
		if h.m.Exclusions().OutsideIn != epoch || h.rep.LastLogged() != last {
			w.recordFailure("server %d has not stayed outside at %s: %s", h.id, lazyZxid(last),
				w.describe())
			return false
		}
	}
	w.check.count("members outside")
	return true
}

// emptyAndJoin does what an operator does who wants to keep the history of the others.
func (w *World) emptyAndJoin(h *Host) bool {
	h.switchOff()
	h.LoseDisk()
	h.foreignUntil = 0
	return w.startAndServe([]*Host{h})
}

// isForeign reports whether the state of a server may be from a history that was given up.
func (h *Host) isForeign() bool { return h.foreignUntil > 0 && h.rep.Applied() < h.foreignUntil }
