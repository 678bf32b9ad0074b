package sim

import (
	"slices"

	"zebu/proto"
	"zebu/quorum"
)

// This file checks progress while a fault lasts: if ZAB allows a leader, writes must succeed within
// a bound that does not depend on initLimit or syncLimit. With ZooKeeper's timing, the promise is
// ZooKeeper's: a server that has failed completely is replaced after these limits.

// steerInterval is how often clients are sent to the newest leader.
const steerInterval = 50 * Millisecond

// checkLastingFault causes a fault in a healthy ensemble, and checks progress while it lasts.
func (w *World) checkLastingFault(r random) {
	leader := w.newestLeader()
	if leader == nil || w.isReconfiguring(leader) {
		return
	}
	for range r.oneOf(1, 1, 2) {
		if w.o.allFailOverFast() {
			w.injectLastingFault(r, leader)
		} else {
			w.failCompletely(r, leader)
		}
		leader = r.host(w)
	}
	w.checkProgress()
}

// failCompletely makes a server fail for all others. ZooKeeper's election copes with nothing less:
// it elects the newest history again and again, even if no quorum can connect to that server.
func (w *World) failCompletely(r random, h *Host) {
	switch r.intn(3) {
	case 0:
		h.Crash(r.chance(2))
	case 1:
		h.Pause()
	default:
		w.Isolate(h, true, true)
	}
}

func (w *World) injectLastingFault(r random, h *Host) {
	switch r.intn(7) {
	case 0:
		h.Crash(true)
	case 1:
		h.Pause()
	case 2:
		both := r.intn(3)
		w.Isolate(h, both != 1, both != 2)
	case 3:
		h.blockQuorumPort()
	case 4:
		w.makeStar(r.host(w))
	default:
		for _, a := range w.hosts {
			for _, b := range w.hosts[a.index+1:] {
				if r.chance(2) {
					w.Cut(a.node, b.node)
					w.Cut(b.node, a.node)
				}
			}
		}
	}
}

// makeStar cuts all connections between servers except those of the hub.
func (w *World) makeStar(hub *Host) {
	for _, a := range w.hosts {
		for _, b := range w.hosts {
			if a != b && a != hub && b != hub {
				w.Cut(a.node, b.node)
			}
		}
	}
}

// blockQuorumPort drops everything for the quorum port of a server. Its election port still works.
func (h *Host) blockQuorumPort() {
	h.w.tracef("%d: the quorum port is blocked", h.id)
	h.portBlocked = true
	for _, l := range slices.Concat(h.links, h.newLinks) {
		if l != nil {
			l.e.closeWithoutReset()
			l.e.peer.closeWithoutReset()
		}
	}
}

// openQuorumPort ends the block. The links that it has cut stay dead until their ends time out.
func (h *Host) openQuorumPort() { h.portBlocked = false }

// isReconfiguring reports whether a change of the members is still in progress: the leader has not
// committed it, or a member has not heard of the commit.
func (w *World) isReconfiguring(leader *Host) bool {
	isBehind := func(h *Host) bool {
		return !h.up || h.m.Config().Version != leader.m.Config().Version
	}
	return leader.m.LastSeen() != nil || slices.ContainsFunc(w.members(), isBehind)
}

// newestLeader returns the running leader that serves in the highest epoch, or nil.
func (w *World) newestLeader() (leader *Host) {
	for _, h := range w.hosts {
		leads := h.up && !h.paused && h.m.Serving() && h.m.State() == proto.Leading
		if leads && (leader == nil || h.entered > leader.entered) {
			leader = h
		}
	}
	return leader
}

// checkProgress fails unless writes succeed again and again, or ZAB allows no leader.
func (w *World) checkProgress() {
	step := w.o.Latency + w.o.Fsync + w.o.Turn
	bound := w.failoverBound() + 100*step + 20*max(w.o.Think, w.o.calmThink)
	w.RunUntil(w.now + 20*step) // what was on its way may still be committed
	for range 3 {
		wasPossible := w.possibleLeader() != nil // the end of an earlier fault may change that
		if !w.awaitCommit(bound) {
			if h := w.possibleLeader(); h != nil && wasPossible {
				w.recordFailure("no write for %v, although server %d could lead: %s",
					bound, h.id, w.describe())
			}
			w.check.count("faults that allow no leader")
			return
		}
		w.RunUntil(w.now + Second)
	}
	w.check.count("progress during a fault")
}

// failoverBound returns the time to notice the fault, and for two elected servers in a row that
// cannot be reached. Such a server leads until one limit of silence after its last learner has
// given up connecting.
func (w *World) failoverBound() Time {
	if !w.o.allFailOverFast() || w.o.Oracle {
		limits := w.o.Tick * proto.Millis(w.o.SyncLimit+w.o.InitLimit)
		return 2*Time(limits+w.o.MaxNotification)*Millisecond + Second
	}
	var limit proto.Millis
	for _, h := range w.hosts {
		for _, o := range w.hosts {
			if h.up {
				limit = max(limit, h.m.ConnectLimit(o.id))
			}
		}
	}
	silence := limit / 3
	return Time(limit+2*(limit+silence))*Millisecond + Second
}

// awaitCommit sends the clients to the newest leader, and waits until something is committed.
func (w *World) awaitCommit(bound Time) bool {
	w.awaitsCommit = true
	defer func() { w.awaitsCommit = false }()
	before := len(w.check.committed)
	for end := w.now + bound; w.now < end && w.RunUntil(w.now+steerInterval); {
		if len(w.check.committed) > before && w.leaderHasApplied(w.check.committed[before]) {
			return true
		}
		leader := w.newestLeader()
		if leader == nil {
			continue
		}
		for _, c := range w.clients {
			c.preferredServer = leader.index
			if c.e != nil && c.e.peer.node != leader.node {
				c.disconnect("is sent to the leader")
			} else if c.ready && len(c.pending) == 0 {
				c.set(0, -1)
			}
		}
	}
	return false
}

// possibleLeader returns a voter that a quorum can reach, in which no history is newer than its
// own. It returns nil if there is none.
func (w *World) possibleLeader() *Host {
	running := slices.DeleteFunc(w.members(), func(h *Host) bool { return !h.up || h.paused })
	for _, h := range running {
		var followers quorum.Set
		for _, o := range running {
			connected := !w.cut[h.node][o.node] && !w.cut[o.node][h.node]
			if o == h || (connected && !h.portBlocked && !o.isAheadOf(h)) {
				followers.Add(o.id)
			}
		}
		config := h.m.Config()
		mayLead := config.Voters().Has(h.id) && config.Verifier().Weight(h.id) > 0
		if mayLead && (hasQuorum(config, followers) || w.mayContinueAlone(h)) {
			return h
		}
	}
	return nil
}

// mayContinueAlone reports whether an oracle would let a server lead without the other one.
func (w *World) mayContinueAlone(h *Host) bool {
	otherRuns := slices.ContainsFunc(w.hosts, func(o *Host) bool { return o != h && o.up })
	return w.o.Oracle && !otherRuns && (w.oracleGrantedTo == 0 || w.oracleGrantedTo == h.id)
}

// isAheadOf reports whether a server has a newer history than another one.
func (h *Host) isAheadOf(o *Host) bool {
	if h.entered != o.entered {
		return h.entered > o.entered
	}
	return h.logged > o.logged
}
