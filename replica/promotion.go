package replica

import (
	"fmt"

	"zebu/proto"
)

// This file is about servers with etcd's flags.
//
// A quorum of the new voters must acknowledge a reconfiguration. So the second voter must already
// get proposals when it is added, and observers get none. Therefore the observers of a single voter
// connect to it as followers. They count for no quorum until a configuration makes them voters.

// connectsAsObserver reports whether this learner asks the leader only for committed transactions.
func (m *Member) connectsAsObserver() bool {
	return m.el.State() == proto.Observing && !m.observersFollow()
}

// observersFollow reports whether observers connect as followers.
func (m *Member) observersFollow() bool {
	return m.r.opt.AllEtcd && m.committed.Voters().Len() == 1
}

// promoteIfWaiting makes a learner that is in sync a voter, if it was added as one.
func (m *Member) promoteIfWaiting(id proto.ServerID) {
	if !m.r.opt.AllEtcd {
		return
	}
	committed, lastSeen := m.leader.Configs()
	learner := committed.Member(id)
	if learner == nil || !learner.AwaitsPromotion() || lastSeen.Version > committed.Version {
		return
	}
	// An observer of an earlier version does not follow a single voter.
	if m.observersFollow() && !m.leader.InSync().Has(id) {
		return
	}
	voter := *learner
	voter.Observer = false
	m.Call(&Call{Kind: Reconfigure, Joining: fmt.Sprintf("server.%d=%s", id, voter.String())})
}
