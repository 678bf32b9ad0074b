package replica

import (
	"errors"
	"fmt"

	"zebu/proto"
)

// The invariants in this file hold whenever [Member.Run] returns. Between two steps of Run, some of
// them are false: a role ends in Ready, for example, and its clients learn of that in Deliver.

// checkCheapInvariants checks the invariants that take constant time. Run calls it in every server,
// because a member that has broken one could vote or answer wrongly. A restart reads its state from
// the disk again.
func (m *Member) checkCheapInvariants() error {
	if err := errors.Join(m.checkRole(), m.checkService(), m.checkWrites()); err != nil {
		return fmt.Errorf("replica: an invariant is broken, which is a bug in zebu: %w", err)
	}
	return nil
}

// CheckInvariants checks the invariants that are too costly for a server, or too strict to stop one
// for. The simulator and the search call it after each [Member.Run].
func (m *Member) CheckInvariants() error {
	return errors.Join(
		m.checkEpochs(),
		m.checkConfigs(),
		m.checkNoWorkLeft(),
		m.checkNothingAwaitsEndedRole(),
		m.r.checkInvariants(),
	)
}

// checkRole checks that the phase agrees with the role.
func (m *Member) checkRole() error {
	hasRole := m.leader != nil || m.learner != nil
	needsRole := m.phase == inRole || m.phase == ending
	switch {
	case m.leader != nil && m.learner != nil:
		return errors.New("the member is a leader and a learner")
	case hasRole != needsRole:
		return fmt.Errorf("having a role is %t in phase %d", hasRole, m.phase)
	case m.master != nil && m.learner == nil:
		return errors.New("an observer master does not follow")
	case m.incoming != nil && m.learner == nil:
		return errors.New("a received snapshot has outlived its role")
	case m.leader != nil && m.leaderID != m.o.ID:
		return fmt.Errorf("the member leads, but takes server %d for its leader", m.leaderID)
	}
	return nil
}

// checkService checks that the replica handles writes as the member's role requires.
func (m *Member) checkService() error {
	want := idle
	switch {
	case m.serving && m.phase != inRole:
		return fmt.Errorf("the member serves in phase %d", m.phase)
	case m.readOnly && m.phase != inElection:
		return fmt.Errorf("the member is read-only in phase %d", m.phase)
	case m.serving && m.leader != nil:
		want = leading
	case m.serving:
		want = forwarding
	case m.readOnly:
		want = readOnly
	}
	if m.r.role != want {
		return fmt.Errorf("the replica has role %d instead of %d", m.r.role, want)
	}
	return nil
}

// checkWrites checks that a member votes with the history that a restart would read.
func (m *Member) checkWrites() error {
	w := &m.writes
	if m.phase == inElection && (w.lastLogged != m.r.applied || w.durable != m.r.applied) {
		return fmt.Errorf("the member votes with %v, but has logged %v and synced %v",
			m.r.applied, w.lastLogged, w.durable)
	}
	return nil
}

// checkEpochs checks the epochs and the end of the history against each other.
func (m *Member) checkEpochs() error {
	switch {
	case m.current > m.accepted:
		return fmt.Errorf("epoch %d is current, but only %d is accepted", m.current, m.accepted)
	case m.serving && m.current != m.accepted:
		return fmt.Errorf("the member serves in epoch %d, but has accepted %d", m.current, m.accepted)
	case m.serving && m.r.epochStart != proto.MakeZxid(m.current, 0):
		return fmt.Errorf("the replica serves from %v on, in epoch %d", m.r.epochStart, m.current)
	case m.serving && m.r.applied.Epoch() > m.current:
		return fmt.Errorf("%v is applied in epoch %d", m.r.applied, m.current)
	case m.serving && m.Lost():
		return errors.New("the member serves although its history is incomplete")
	case m.serving && m.leader != nil && m.r.proposed+1 != m.leader.NextZxid():
		return fmt.Errorf("%v is planned, but the next zxid is %v", m.r.proposed, m.leader.NextZxid())
	case m.phase == inElection && m.log.Len() > 0 && m.log.Max() > m.r.applied:
		return fmt.Errorf("the committed log ends with %v, the state with %v", m.log.Max(), m.r.applied)
	}
	return nil
}

// checkConfigs checks that all copies of the configuration agree. The simulator compares them with
// the files.
func (m *Member) checkConfigs() error {
	committed, newest := m.committed.Version, m.newestConfig().Version
	if m.lastSeen != nil && newest <= committed {
		return fmt.Errorf("configuration %v is proposed, but %v is committed", newest, committed)
	}
	if ofElection := m.el.Committed().Version; ofElection != committed {
		return fmt.Errorf("the election has configuration %v instead of %v", ofElection, committed)
	}
	if m.phase == inElection { // the sets are costly to build after every step
		want := m.committed.Voters().Union(m.newestConfig().Voters())
		if got := m.el.Voters(); !got.Equal(want) {
			return fmt.Errorf("the election has the voters %v instead of %v", got, want)
		}
	}
	if m.serving && m.leader != nil {
		c, p := m.leader.Configs()
		if c.Version != committed || p.Version != newest {
			return fmt.Errorf("the leader has the configurations %v and %v instead of %v and %v",
				c.Version, p.Version, committed, newest)
		}
	}
	if m.phase == inElection && m.lastSeen != nil && m.historyDecides(m.lastSeen) {
		if !m.isLastInHistory(newest, m.r.lastReconfig()) {
			return fmt.Errorf("the member votes with proposal %v, which its history lacks", newest)
		}
	}
	return nil
}

// checkNoWorkLeft checks that no step of Run has left work for another. It would wait until the
// next input.
func (m *Member) checkNoWorkLeft() error {
	switch {
	case m.toDeliver.done != len(m.toDeliver.queue):
		return errors.New("a delivery is left")
	case m.toDeliver.startService || m.toDeliver.stopService:
		return errors.New("service has not begun or ended")
	case len(m.toContinue.packets) > 0:
		return errors.New("a packet is not answered")
	case m.reconfig.toActivate != nil:
		return errors.New("a committed configuration is not in force")
	case m.reconfig.mustSave || m.nextReady.config != nil:
		return errors.New("a configuration is not saved")
	case m.reconfig.mustResign:
		return errors.New("the role has not been resigned")
	case m.nextReady.role != nil:
		return errors.New("the caller does not know the role")
	case len(m.snapshots) > 0:
		return errors.New("a snapshot is not sent")
	}
	return nil
}

// checkNothingAwaitsEndedRole checks that what belongs to a role has ended with it. The next leader
// starts its tickets again, so it would confirm a leftover answer without asking a quorum.
func (m *Member) checkNothingAwaitsEndedRole() error {
	if m.leader == nil && len(m.owners) > 0 {
		return errors.New("a link of a learner has outlived the leader")
	}
	if m.learner == nil && m.reconfig.fromLeader != nil {
		return errors.New("the configuration of NEWLEADER has outlived its role")
	}
	if m.r.role == leading {
		return nil
	}
	v := &m.revalidations
	switch {
	case len(m.readers) > 0:
		return errors.New("a linearizable read waits for a role that has ended")
	case len(v.clients) > 0 || len(v.learners) > 0 || v.confirmed != 0:
		return errors.New("a revalidation waits for a role that has ended")
	case len(m.renewals.received) > 0 || len(m.renewals.answers) > 0:
		return errors.New("a request for session leases waits for a role that has ended")
	}
	return nil
}
