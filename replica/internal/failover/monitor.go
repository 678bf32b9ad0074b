// Package failover decides when a member ends its role before ZAB's timeouts would: because
// heartbeats show that the leader or its quorum is gone, because its disk hangs, or because it has
// another reason not to lead. ZAB stays safe whenever a role ends, as it does when a link breaks.
// So safety does not depend on clocks, or on the accuracy of a heartbeat.
package failover

import (
	"errors"
	"fmt"
	"slices"

	"zebu/election"
	"zebu/proto"
	"zebu/quorum"
	"zebu/replica/internal/learners"
	"zebu/replica/internal/phase"
	"zebu/zab"
)

// With heartbeats, a role ends as soon as it is known that it cannot commit, without waiting for
// syncLimit (docs/protocol/election.md#heartbeats):
//
//   - A leader ends its role when the voters that it can reach do not follow it. If it can reach no
//     quorum at all, its followers may only be paused; see wait.go.
//   - A learner leaves when a quorum cannot reach its leader, or when the leader says that it no
//     longer leads. One follower's observation is not enough, because the fault may be its own.
//   - A voter that knows that a leader's epoch has ended reports that in its heartbeats, and all
//     other members then leave that leader too.
//
// The failure timeout is how long a peer may send no heartbeat; see [election.Peers.Limit]. A
// leader ends its role after that long without a quorum of followers. A learner believes that its
// leader does not lead once the link has been idle for that long. It also leaves a leader that
// becomes unresponsive before proposing an epoch.

// Reasons why heartbeats have ended a learner's role.
var (
	errLeaderSilent = fmt.Errorf("%w: a quorum cannot reach the leader", zab.ErrSilence)
	errLeaderGone   = errors.New("the leader stepped down or lost its followers")
)

// maxRoleEndWait is how long the last disk writes of an ended role may take before the member's
// heartbeats say that it abstains, so that the election does not wait for its vote.
const maxRoleEndWait proto.Millis = 100

// noPeersCheckInterval is the time between two checks of the role while no peer is known. It is
// long, so that the process can sleep. A heartbeat from another server causes an earlier check.
const noPeersCheckInterval proto.Millis = 60_000

// Status is the member's current state, which it passes to the methods of [Monitor].
type Status struct {
	Now        proto.Millis
	Phase      phase.Phase
	Leader     proto.ServerID // [proto.NoServer] during elections
	Epoch      proto.Epoch    // the current epoch
	LastLogged proto.Zxid
	// Abstains says that the member will not vote in the current election.
	Abstains bool
	// Discovering says that a learner has not agreed on an epoch with its leader yet.
	Discovering bool
	// GetsPings says that the member is a serving follower, and that its leader pings it several
	// times per second.
	GetsPings bool
}

// Monitor decides from heartbeats when a role must end, and when to send this member's own
// heartbeat. It keeps its information about peers in [election.Peers], which the election uses too.
type Monitor struct {
	self proto.ServerID
	el   *election.Election

	sent            proto.Report     // the status in the last heartbeat
	unreachable     []proto.ServerID // the unreachable voters in the last heartbeat
	nextHeartbeatAt proto.Millis     // when the next heartbeat is due
	checkAt         proto.Millis     // when the role must be checked again
	isPingHeartbeat bool             // true for every second heartbeat, when a leader also pings

	phase  phase.Phase      // the member's phase at the last RecordPhase
	leader proto.ServerID   // its leader at that time
	served proto.Leadership // the last leader and epoch under which this server served
	// phaseSince is when the phase began. confirmedAt is when a leader last had a quorum, or when a
	// learner last received anything from its leader. Both use [election.Peers.Clock].
	phaseSince, confirmedAt proto.Millis
	// leaderHadQuorumAt is the last time, on [election.Peers.Clock], at which this learner had no
	// heartbeat saying that its leader cannot reach a quorum.
	leaderHadQuorumAt proto.Millis
	// dissenters are the voters that are still in the election, and do not vote for this leader.
	dissenters quorum.Set
}

// NewMonitor returns the Monitor of a member at startup.
func NewMonitor(self proto.ServerID, el *election.Election) *Monitor {
	return &Monitor{self: self, el: el}
}

// Wake returns when the role must be checked again. 0 means as soon as possible.
func (m *Monitor) Wake() proto.Millis { return m.checkAt }

// CheckSoon makes the next check due immediately, because something has changed.
func (m *Monitor) CheckSoon() { m.checkAt = 0 }

// HeardLeader records that this learner has received something from its leader.
func (m *Monitor) HeardLeader() { m.confirmedAt = m.el.Peers().Clock() }

// RecordVote records, on a leader that does not serve yet, whether a voter dissents: its last
// notification was a vote for another server or round. A ZooKeeper server that dissents joins the
// leader only after a quorum has, so it cannot help to form that quorum.
func (m *Monitor) RecordVote(from proto.ServerID, dissents bool) {
	if dissents && m.phase != phase.Serving && m.el.Voters().Has(from) {
		m.dissenters.Add(from)
	} else {
		m.dissenters.Remove(from)
	}
}

// HandleHeartbeat records a peer's heartbeat, including its report that a leadership has ended.
func (m *Monitor) HandleHeartbeat(from proto.ServerID, h *proto.Heartbeat, s Status) {
	busy := m.el.Peers().Recv(from, h)
	if busy && from == s.Leader {
		m.HeardLeader() // a leader whose loop is busy cannot send pings
	}
	isNews := h.Ended.Epoch > m.el.Ended().Epoch
	if s.Phase == phase.Serving {
		isNews = h.Ended == m.served
	}
	if isNews && m.el.Voters().Has(from) {
		m.el.SetEnded(h.Ended)
	}
	m.CheckSoon()
}

// RecordPhase records the member's phase and leader, and restarts the timers if either has changed.
// epoch is the current epoch.
func (m *Monitor) RecordPhase(p phase.Phase, leader proto.ServerID, epoch proto.Epoch) {
	if p == phase.ReadOnly {
		p = phase.Looking // peers need not distinguish the two
	}
	if p == m.phase && leader == m.leader {
		return
	}
	peers := m.el.Peers()
	wasJoining := m.phase == phase.Dialing || m.phase == phase.Syncing
	switch {
	case p == phase.Serving:
		m.served = proto.Leadership{Leader: leader, Epoch: epoch}
		peers.Served(leader)
	case m.phase == phase.Serving && m.leader == m.self:
		m.el.SetEnded(m.served)
	case wasJoining && p != phase.Syncing:
		peers.Failed(m.leader)
	}
	m.phase, m.leader = p, leader
	m.dissenters.Clear()
	m.phaseSince = peers.Clock()
	m.confirmedAt, m.leaderHadQuorumAt = peers.Clock(), peers.Clock()
	m.CheckSoon()
}

// leadershipEnded reports whether a voter has said that the leadership under which this server
// serves is over.
func (m *Monitor) leadershipEnded(s Status) bool {
	return s.Phase == phase.Serving && m.el.Ended() == m.served
}

// Followers is the leader's input to [Monitor.CheckFollowers].
type Followers struct {
	Links *learners.Links // the leader's links to its learners
	// MayBeAlone says that the leader may continue without followers, for example because an oracle
	// (oraclePath) can replace the quorum.
	MayBeAlone bool
	// MayWaitFor lists the leader, and the followers that qualify for the wait described in
	// wait.go. Unless they form a quorum, a leader that cannot reach a quorum ends its role at
	// once.
	MayWaitFor []proto.ServerID
}

// CheckFollowers returns an error if a leader must end its role for lack of a quorum. isSilent says
// that too many voters are unresponsive for a quorum, but the leader keeps its role and waits. A
// voter that sends no heartbeats is assumed to follow unless it votes for another server; syncLimit
// detects its failure instead.
func (m *Monitor) CheckFollowers(s Status, f Followers) (isSilent bool, err error) {
	if m.leadershipEnded(s) {
		return false, fmt.Errorf("%w: a quorum cannot reach this server", zab.ErrNoQuorum)
	}
	if f.MayBeAlone {
		return false, nil
	}
	peers := m.el.Peers()
	var heard, following []proto.ServerID
	var failureTimeout proto.Millis
	for _, id := range m.el.Voters().IDs() {
		if id != m.self && peers.IsUnresponsive(id) {
			continue
		}
		heard = append(heard, id)
		failureTimeout = max(failureTimeout, peers.Limit(id))
		if m.follows(s, id, f.Links.Has(id)) {
			following = append(following, id)
		}
	}
	isSilent = !m.el.IsQuorum(heard)
	switch {
	case m.el.IsQuorum(following):
		m.confirmedAt = peers.Clock()
	case isSilent && !m.el.IsQuorum(f.MayWaitFor):
		return false, fmt.Errorf("%w: it has contact only with %s",
			zab.ErrNoQuorum, formatServers(heard))
	case isSilent && !m.blocksOtherLeader(f.Links):
		m.confirmedAt = peers.Clock()
	case peers.Clock()-m.confirmedAt >= failureTimeout:
		return false, fmt.Errorf("%w: it is followed only by %s",
			zab.ErrNoQuorum, formatServers(following))
	}
	return isSilent, nil
}

// formatServers returns a text such as "server 2" or "servers 1,2".
func formatServers(ids []proto.ServerID) string {
	if len(ids) == 1 {
		return fmt.Sprintf("server %d", ids[0])
	}
	return "servers " + quorum.NewSet(ids...).String()
}

// follows reports whether a server follows this leader, or might as far as the leader knows. linked
// says that the server has a link to it.
func (m *Monitor) follows(s Status, id proto.ServerID, linked bool) bool {
	h := m.el.Peers().Last(id)
	if h != nil && s.Phase == phase.Serving && h.Epoch > s.Epoch {
		return false // it is in a later epoch, although its link still looks open
	}
	if h != nil && h.Serving && slices.Contains(h.Unreachable, m.self) {
		return false // its link is dead, but it waits for a quorum to agree before leaving
	}
	mayJoin := m.el.Peers().Plain(id) && !m.dissenters.Has(id)
	return id == m.self || linked || mayJoin || (h != nil && h.Leader == m.self)
}

// CheckLeader returns an error if a learner must leave its leader, because the leader is
// unreachable or no longer leads.
func (m *Monitor) CheckLeader(s Status) error {
	m.recordLeaderQuorum(s)
	reason := m.reasonToLeave(s)
	// The link also counts as dead if this member's last heartbeat listed the leader as
	// unreachable, because the adaptive timeout may have grown slightly since.
	isCutOff := m.isLinkSilent(s) || (s.GetsPings && slices.Contains(m.unreachable, s.Leader))
	if reason != nil && isCutOff && !m.el.Peers().IsUnresponsive(s.Leader) {
		m.el.Unreachable(s.Now, s.Leader) // its votes still arrive, but do not elect it again
	}
	return reason
}

// reasonToLeave returns why this learner must leave its leader, or nil. If a quorum cannot reach
// the leader, a serving voter also announces that the leadership has ended.
func (m *Monitor) reasonToLeave(s Status) error {
	peers, leader := m.el.Peers(), s.Leader
	h := peers.Last(leader)
	// The leader's heartbeat says that it does not lead. Wait for one timeout before believing
	// that, because a server that has just been elected may not know it yet.
	denies := h != nil && h.State != proto.Leading && m.LinkIdleFor() >= peers.Limit(leader)
	switch {
	case denies, m.leadershipEnded(s):
		return errLeaderGone
	case m.el.QuorumCannotReach(leader, peers.IsUnresponsive(leader) || m.leaderCannotServe(s)):
		// Tell the others that the leadership has ended. They accept that only from a voter.
		if s.Phase == phase.Serving && m.el.Voters().Has(m.self) {
			m.el.SetEnded(m.served)
		}
		return errLeaderSilent
	case s.Discovering && peers.IsUnresponsive(leader):
		return fmt.Errorf("%w: the elected server is unresponsive", zab.ErrSilence)
	}
	return nil
}

// LinkIdleFor returns how long ago this learner last received anything from its leader.
func (m *Monitor) LinkIdleFor() proto.Millis { return m.el.Peers().Clock() - m.confirmedAt }

// isLinkSilent reports whether the pings that this follower expects from its leader are overdue.
func (m *Monitor) isLinkSilent(s Status) bool {
	return s.GetsPings && m.LinkIdleFor() >= m.el.Peers().LinkLimit(s.Leader)
}

// SendHeartbeatIfDue makes the election send a heartbeat if one is due, or if this member's status
// has changed. It schedules the next check, and returns true if a leader must also ping its
// followers.
func (m *Monitor) SendHeartbeatIfDue(s Status) (ping bool) {
	report, unreachable := m.report(s), m.unreachableVoters(s)
	due := s.Now >= m.nextHeartbeatAt
	if due || report != m.sent || !slices.Equal(unreachable, m.unreachable) {
		m.sent, m.unreachable = report, unreachable
		m.el.SendHeartbeats(report, unreachable)
	}
	if due {
		m.nextHeartbeatAt = s.Now + election.HeartbeatInterval
		m.isPingHeartbeat = !m.isPingHeartbeat
	}
	m.checkAt = m.nextHeartbeatAt
	if silence := m.el.Peers().NextSilence(); silence != 0 {
		m.checkAt = min(m.checkAt, silence)
	}
	if m.el.Peers().Len() == 0 {
		m.checkAt = s.Now + noPeersCheckInterval
	}
	return due && m.isPingHeartbeat
}

// report returns this member's status for its heartbeat.
func (m *Monitor) report(s Status) proto.Report {
	r := proto.Report{
		State:  proto.Looking,
		Leader: proto.NoServer,
		Epoch:  s.Epoch,
		Ended:  m.el.Ended(),
	}
	switch {
	case s.Phase.InElection():
		r.Zxid = s.LastLogged
		r.Abstains = s.Abstains
		r.StandsBack = m.el.StandBackReason().Exists()
	case s.Phase == phase.Ending:
		r.Abstains = m.el.Peers().Clock()-m.phaseSince >= maxRoleEndWait
	default:
		r.State = m.el.State()
		r.Leader = s.Leader
		r.Serving = s.Phase == phase.Serving
	}
	return r
}

// unreachableVoters returns the voters that this server cannot reach.
func (m *Monitor) unreachableVoters(s Status) (ids []proto.ServerID) {
	for _, id := range m.el.Voters().IDs() {
		h := m.el.Peers().Last(id)
		// This leader's follower is reachable, even if the election avoids it as a candidate.
		follows := s.Leader == m.self && h != nil && h.Leader == m.self
		isUnreachable := m.el.Peers().Unreachable(id) && !follows
		if isUnreachable || (id == s.Leader && m.leaderCannotServe(s)) {
			ids = append(ids, id)
		}
	}
	return ids
}
