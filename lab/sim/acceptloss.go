package sim

import (
	"math"
	"slices"

	"zebu/proto"
	"zebu/quorum"
	"zebu/quorum/recovery"
	"zebu/storage/filenames"
)

// This file has an operator who runs "zebu recover --accept-loss" on a server that has fallen
// behind. The other members are empty, damaged or older, and must follow it. Those with later
// writes must stay outside.

// acceptLoss runs that disaster.
func (w *World) acceptLoss(x *disaster) {
	r, voters := x.random, x.config.Voters().IDs()
	h := w.host(voters[r.intn(len(voters))])
	h.restoreDisk(x.copies[h.index])
	followers, rival, later := w.prepareOthers(x, h)
	if rival != nil && !w.acceptLossOnRival(rival) {
		return
	}
	if !w.acceptLossOn(h) {
		return
	}
	if rival != nil && !w.letRivalsMeet(h, rival) {
		return
	}
	if !w.joinRecovered(h, followers, r) {
		return
	}
	if !w.Await(w.recoveryTimeout(), func() bool { return len(w.check.orphans(h)) == 0 }) {
		w.recordFailure("sessions of the old ensemble still have ephemeral nodes")
	}
	for _, o := range later {
		if !w.checkLaterStaysOutside(o) || !w.emptyAndJoin(o) {
			return
		}
	}
}

// recoverFirstWrite follows the advice of "zebu status" for a new ensemble whose first write was
// never committed, and whose other servers look wiped. It reports whether that advice was given.
// All servers must then serve that write, and the run ends.
func (w *World) recoverFirstWrite() bool {
	if w.failure != "" || len(w.check.committed) > 0 || !w.o.allEtcd {
		return false
	}
	var reports []recovery.Report
	for _, h := range w.members() {
		if !h.up {
			return false
		}
		r := h.m.Report()
		r.Quorum = h.m.Config().Verifier()
		reports = append(reports, r)
	}
	steps := recovery.Next(reports)
	if len(steps) != 1 || steps[0].Action != recovery.AcceptLoss || steps[0].On.Has.Zxid <= 0 {
		return false
	}
	w.check.count("first writes recovered")
	w.dismissClients()
	h := w.host(steps[0].On.ID)
	others := slices.DeleteFunc(w.members(), func(o *Host) bool { return o == h })
	for _, o := range others {
		o.foreignUntil, o.lost, o.keysChanged = math.MaxInt64, true, true
	}
	h.switchOff()
	w.disaster = nil
	if w.acceptLossOn(h) {
		w.joinRecovered(h, others, newRandom(0, 0))
	}
	return true
}

// prepareOthers gives the other members their disks. rival is a follower on which the command is run
// too, or nil. The followers are a quorum together with h.
func (w *World) prepareOthers(x *disaster, h *Host) (followers []*Host, rival *Host, later []*Host) {
	r, rest := x.random, x.config.Voters().Clone()
	for _, o := range w.members() {
		if o == h {
			continue
		}
		o.restoreDisk(x.copies[o.index])
		// A server may have more than the checkers know, so only its files say where it ends.
		own, others := h.lastOnDisk(), o.lastOnDisk()
		isIntact := r.chance(2)
		switch rest.Remove(o.id); {
		case isIntact && others > own && hasQuorum(x.config, rest):
			later = append(later, o)
			o.foreignUntil, o.lost, o.keysChanged = math.MaxInt64, true, true
			continue
		case isIntact && others < own && rival == nil && x.config.Voters().Has(o.id):
			rival = o
		case isIntact && others <= own:
			w.check.count("older members follow")
		case r.chance(2) && len(o.files(filenames.HistoryEnd)) > 0:
			for _, name := range append(o.files(filenames.Log), o.files(filenames.Snapshot)...) {
				o.destroy(missingFile, name, 0)
			}
			w.check.count("damaged members follow")
		default:
			o.LoseDisk()
		}
		if x.config.Voters().Has(o.id) {
			rest = rest.Union(quorum.NewSet(o.id))
		}
		o.foreignUntil, o.lost, o.keysChanged = math.MaxInt64, true, true
		followers = append(followers, o)
	}
	return followers, rival, later
}

// lastOnDisk returns the zxid with which a stopped server would start.
func (h *Host) lastOnDisk() proto.Zxid {
	defer h.restoreDisk(h.copyDisk())
	if err := h.open(h.disk); err != nil {
		h.w.recordFailure("server %d cannot be read: %v", h.id, err)
		return 0
	}
	h.history.Replayed = nil
	r, err := h.history.Recover(h.clock())
	if err != nil {
		h.w.recordFailure("server %d cannot be read: %v", h.id, err)
		return 0
	}
	h.stop(false)
	h.emptyDisk()
	return r.Replica.Applied()
}

// acceptLossOn runs the command on the server whose history must win.
func (w *World) acceptLossOn(h *Host) bool {
	if err := h.recoverDisk(true); err != nil {
		w.recordFailure("server %d cannot accept the loss: %v", h.id, err)
	}
	w.check.count("losses accepted")
	return w.failure == ""
}

// acceptLossOnRival runs the command on a server with less data.
func (w *World) acceptLossOnRival(h *Host) bool {
	_, err := h.replaceHistory(true)
	if err != nil {
		w.recordFailure("server %d cannot accept the loss: %v", h.id, err)
	}
	h.stop(false)
	w.check.count("losses accepted twice")
	return err == nil
}

// letRivalsMeet starts both servers. Until they have met, either could get a quorum.
func (w *World) letRivalsMeet(h, rival *Host) bool {
	h.keptOff, rival.keptOff = false, false
	rival.start()
	h.start()
	hasYielded := func() bool {
		return rival.up && (rival.m.Recovery().Joins != 0 || rival.m.Serving())
	}
	if !w.Await(w.recoveryTimeout(), hasYielded) {
		w.recordFailure("server %d does not give up its history: %s", rival.id, w.describe())
	}
	return w.failure == ""
}

// joinRecovered starts h and then its followers, and reports whether they all serve.
func (w *World) joinRecovered(h *Host, followers []*Host, r random) bool {
	all := append([]*Host{h}, followers...)
	// With early commit, a follower may be the first to reach a state. So the checkers must see all
	// that it applies once it has the recovered history.
	w.hooks.packet = func(o *Host, p *proto.QuorumPacket) {
		if p.Type == proto.PacketUpToDate && o.rep.Tree().Origin() == h.rep.Tree().Origin() {
			o.foreignUntil = 0
		}
	}
	defer func() { w.hooks.packet = nil }()
	// Older members would elect a leader among themselves if they did not hear h.
	h.keptOff = false
	h.start()
	for _, o := range followers {
		o.keptOff = false
		w.after(Second+drawDelay(r, Second), o.start)
	}
	w.RunUntil(w.now + 2*Second)
	if !w.startAndServe(all) {
		return false
	}
	origin := h.rep.Tree().Origin()
	for _, o := range all {
		if got := o.rep.Tree().Origin(); got != origin {
			w.recordFailure("server %d serves the history of %s, not that of %s", o.id,
				lazyZxid(got), lazyZxid(origin))
		}
		o.foreignUntil = 0
	}
	return w.failure == ""
}

// checkLaterStaysOutside starts a member that has writes which the ensemble has given up.
func (w *World) checkLaterStaysOutside(h *Host) bool {
	h.keptOff = false
	h.start()
	at := h.logged
	w.RunUntil(w.now + 3*Second)
	if h.up && (h.m.Serving() || h.logged != at) {
		w.recordFailure("server %d has given up its later writes", h.id)
	}
	w.check.count("later members outside")
	return w.failure == ""
}
