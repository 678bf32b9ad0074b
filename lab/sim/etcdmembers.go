package sim

import (
	"fmt"
	"slices"

	"zebu/proto"
	"zebu/quorum"
	"zebu/replica"
)

// This file changes the members as the gateway of "zebu etcd" does. A new member starts empty, with
// the configuration that lists it. An id is never used again, so a removed server stays out.

// joinInterval is how often a new server asks whether it has been added.
const joinInterval = 200 * Millisecond

// hasSpares reports whether the servers after the voters must be added before they start.
func (o *Options) hasSpares() bool { return o.allEtcd && o.Reconfigure > 0 }

// mayBeMember reports whether a server is in the first configuration, or was asked to be added.
func (h *Host) mayBeMember() bool { return !h.isSpare || h.isInvited }

// awaitAddition starts a new server when it is a member.
func (h *Host) awaitAddition() {
	config := h.w.check.config
	if config.Member(h.id) == nil {
		h.w.after(joinInterval, h.awaitAddition)
		return
	}
	h.w.check.count("etcd members added")
	h.config, h.isSpare = config, false
	h.start()
}

// changeEtcdMember adds, promotes or removes a server, through a random member.
func (w *World) changeEtcdMember(r random, h *Host) {
	members := w.members()
	via := members[r.intn(len(members))]
	if !via.up || via.paused || !via.m.Serving() {
		return
	}
	if !h.hasHistory() && slices.ContainsFunc(w.hosts, (*Host).isDamaged) {
		return // two members that cannot vote may leave no quorum
	}
	config := via.m.Config()
	change := &replica.Reconfiguration{}
	switch old := config.Member(h.id); {
	case old == nil && h.isSpare && config.Version == w.check.config.Version:
		h.isInvited = true
		added := w.newMember(h.index)
		added.Observer = r.chance(2)
		if !added.Observer && config.Voters().Len() == 1 {
			added.DeferVote()
		}
		change.Joining = fmt.Sprintf("server.%d=%v", h.id, &added)
	case old == nil:
		return
	case old.Observer && !r.chance(4):
		voter := *old
		voter.Observer = false
		change.Joining = fmt.Sprintf("server.%d=%v", h.id, &voter)
	case r.chance(2) && (old.Observer || config.Voters().Len() > 1):
		change.Leaving = fmt.Sprint(h.id)
	default:
		return
	}
	w.tracef("server %d is asked for +%s -%s", via.id, change.Joining, change.Leaving)
	via.administer(&replica.Call{Reconfig: change})
}

// countEtcdChange counts the rare steps in a change of the configuration in force at a leader.
func (w *World) countEtcdChange(from, to *quorum.Config) {
	for i := range from.Members {
		switch old := &from.Members[i]; {
		case to.Member(old.ID) == nil:
			w.check.count("etcd members removed")
		case old.AwaitsPromotion() && to.Voters().Has(old.ID):
			w.check.count("second voters promoted")
		}
	}
}

// checkAdmitted checks that a leader begins to synchronise only members. It answers a learner's
// first packet at once, so the commit of that learner's removal can follow in the same iteration.
func (c *checker) checkAdmitted(leader *Host, to proto.ServerID) {
	lists := func(config *quorum.Config) bool { return config != nil && config.Member(to) != nil }
	known := []*quorum.Config{
		leader.config, leader.inputConfig, leader.m.Config(), leader.m.LastSeen(),
	}
	if !slices.ContainsFunc(known, lists) {
		c.w.recordFailure("server %d sends its history to %d, which is no member", leader.id, to)
	}
}
