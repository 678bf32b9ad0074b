package replica

import (
	"errors"
	"fmt"

	"zebu/proto"
	"zebu/replica/internal/phase"
)

// The invariants in this file hold whenever [Member.Run] returns. Some are false between two steps
// of Run. For example, a role ends in Ready, but service for its clients ends only in Deliver.

// checkCheapInvariants checks the invariants that take constant time. Run calls it in production
// too, because a member that violates one could vote or respond wrongly. After a violation the
// server stops, and reloads its state from disk when it restarts.
func (m *Member) checkCheapInvariants() error {
	if err := errors.Join(m.checkPhase(), m.checkWrites()); err != nil {
		return fmt.Errorf("replica: an invariant is broken, which is a bug in zebu: %w", err)
	}
	return nil
}

// CheckInvariants checks the invariants that are too expensive for production, or whose violation
// does not justify stopping a server. The simulator and the exhaustive search call it after each
// [Member.Run].
func (m *Member) CheckInvariants() error {
	return errors.Join(m.checkEpochs(), m.checkConfigs(), m.checkNoWorkLeft(),
		m.r.checkInvariants())
}

// checkPhase checks that the role and the replica's mode agree with the phase.
func (m *Member) checkPhase() error {
	hasRole := m.leader != nil || m.learner != nil
	needsRole := m.phase.InRole() || m.phase == phase.Ending
	switch {
	case m.leader != nil && m.learner != nil:
		return errors.New("the member is a leader and a learner")
	case hasRole != needsRole:
		return fmt.Errorf("having a role is %t in the phase %v", hasRole, m.phase)
	case m.leader != nil && m.leaderID != m.o.ID:
		return fmt.Errorf("the member leads, but takes server %d for its leader", m.leaderID)
	case m.r.lacksKeys() && m.Serving() && (m.leader != nil || m.SharesEtcd(m.leaderID)):
		return errors.New("the member serves without etcd keys")
	case m.r.mode != m.wantedMode():
		return fmt.Errorf("the replica is %s in the phase %v", m.r.mode, m.phase)
	}
	return nil
}

// checkWrites checks that a member votes only with a history that is durable, and serves only after
// it has applied its tail.
func (m *Member) checkWrites() error {
	w, last := &m.writes, m.r.LastLogged()
	if m.phase.InElection() && (w.lastLogged != last || w.durable != last) {
		return fmt.Errorf("the member votes with %v, but has logged %v and synced %v",
			last, w.lastLogged, w.durable)
	}
	if m.r.mode != idle && last != m.r.Applied() {
		return fmt.Errorf("the member serves at %v, but has logged %v", m.r.Applied(), last)
	}
	return nil
}

// checkEpochs checks that the accepted epoch, the current epoch and the last zxids are consistent.
func (m *Member) checkEpochs() error {
	switch {
	case m.current > m.accepted:
		return fmt.Errorf("epoch %d is current, but only %d is accepted", m.current, m.accepted)
	case m.Serving() && m.current != m.accepted:
		return fmt.Errorf("the member serves in epoch %d, but has accepted %d", m.current,
			m.accepted)
	case m.Serving() && m.r.epochStart != proto.MakeZxid(m.current, 0):
		return fmt.Errorf("the replica serves from %v on, in epoch %d", m.r.epochStart, m.current)
	case m.Serving() && m.r.Applied().Epoch() > m.current:
		return fmt.Errorf("%v is applied in epoch %d", m.r.Applied(), m.current)
	case m.Serving() && m.Lost():
		return errors.New("the member serves although its history is incomplete")
	case m.Serving() && m.leader != nil && m.r.proposed+1 != m.leader.NextZxid():
		return fmt.Errorf("%v is planned, but the next zxid is %v", m.r.proposed,
			m.leader.NextZxid())
	case m.phase.InElection() && m.log.Len() > 0 && m.log.Max() > m.r.LastLogged():
		return fmt.Errorf("the committed log ends with %v, the history with %v", m.log.Max(),
			m.r.LastLogged())
	}
	return nil
}

// checkConfigs checks that the election and the ZAB leader use the same configurations as package
// membership. The simulator separately checks them against the configuration files.
func (m *Member) checkConfigs() error {
	committed, newest := m.Config().Version, m.members.Newest().Version
	if ofElection := m.el.Committed().Version; ofElection != committed {
		return fmt.Errorf("the election has configuration %v instead of %v", ofElection, committed)
	}
	if m.phase.InElection() { // only here, because building the sets is expensive
		if got, want := m.el.Voters(), m.members.Voters(); !got.Equal(want) {
			return fmt.Errorf("the election has the voters %v instead of %v", got, want)
		}
		if !m.members.MayKeepProposal(m.r.history(), m.voter.Damaged()) {
			return fmt.Errorf("the member votes with proposal %v, which its history lacks", newest)
		}
	}
	if m.Serving() && m.leader != nil {
		c, p := m.leader.Configs()
		if c.Version != committed || p.Version != newest {
			return fmt.Errorf("the leader has the configurations %v and %v instead of %v and %v",
				c.Version, p.Version, committed, newest)
		}
	}
	if m.learner == nil && m.members.FromLeader() != nil {
		return errors.New("the configuration of NEWLEADER has outlived its role")
	}
	return m.members.CheckInvariants()
}

// checkNoWorkLeft checks that Run has finished all work that its steps pass to each other. Leftover
// work would be delayed until the next input.
func (m *Member) checkNoWorkLeft() error {
	stoppedLeading := m.leader != nil && m.r.mode != leading
	switch {
	case m.delivered != len(m.deliveries):
		return errors.New("a delivery is left")
	case len(m.packets) > 0:
		return errors.New("a packet is not answered")
	case m.toActivate != nil:
		return errors.New("a committed configuration is not in force")
	case m.mustResign:
		return errors.New("the role has not been resigned")
	case m.newRole != nil:
		return errors.New("the caller does not know the role")
	case len(m.snapshots) > 0:
		return errors.New("a snapshot is not sent")
	case stoppedLeading && m.leader.calls.Len()+m.leader.handshakes.Len() > 0:
		return errors.New("a client waits for a role that has ended")
	}
	return nil
}

// checkInvariants checks the replica's mode, its client connections and its pending etcd calls.
func (r *Replica) checkInvariants() error {
	return errors.Join(
		r.checkMode(),
		r.conns.CheckInvariants(r.mode != idle),
		r.kv.CheckInvariants(r.hasLeader(), r.Reached()),
	)
}

// checkMode checks that the replica has planning state only while it leads, and requests for a
// leader only while it forwards. A leader must also track every session.
func (r *Replica) checkMode() error {
	awaitsLeader := len(r.uplink.packets) > 0 || len(r.uplink.revalidations) > 0
	switch {
	case (r.planning != nil) != (r.mode == leading):
		return fmt.Errorf("having a planner does not fit a replica that is %s", r.mode)
	case r.mode != forwarding && awaitsLeader:
		return fmt.Errorf("requests wait for a leader in a replica that is %s", r.mode)
	case r.mode != leading:
		return nil
	case r.Applied() > r.proposed:
		return fmt.Errorf("%v is applied, but only %v is planned", r.Applied(), r.proposed)
	}
	for id := range r.state.Sessions.All {
		if _, tracked := r.planning.sessions.Timeout(id); !tracked {
			return fmt.Errorf("session %v can never expire", id)
		}
	}
	return nil
}
