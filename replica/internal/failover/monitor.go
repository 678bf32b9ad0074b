// Package failover decides when a member gives up its role before ZAB's timeouts would end it:
// because heartbeats show that it is useless, because its disk hangs, or because it has another
// reason not to lead. A role may end at any moment without harm to ZAB's guarantees, as it does
// when a link breaks. So nothing here depends on clocks or on the truth of a heartbeat for safety.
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

// With heartbeats, a role ends as soon as it is known to be useless, and not only after syncLimit
// (docs/protocol/election.md#heartbeats):
//
//   - A leader ends its role when the voters that it hears do not follow it. If it hears no quorum
//     at all, its followers may only have paused; see wait.go.
//   - A learner leaves when a quorum cannot reach its leader, or the leader says that it leads no
//     more. What one follower alone finds is not enough, because the fault may be its own.
//   - A voter that knows that a leadership is over says so, and all others then leave it too.
//
// The leader's rule applies after one failure timeout without a quorum of followers. A learner
// leaves when the leader has reported for one timeout that it does not lead, or is silent before it
// has named an epoch.

// Reasons why heartbeats end a role.
var (
	errLeaderSilent = fmt.Errorf("%w: a quorum cannot reach the leader", zab.ErrSilence)
	errLeaderGone   = errors.New("the leader stepped down or lost its followers")
)

// slowEnd is how long the last writes of a role may take before the member tells the others not to
// wait for its vote.
const slowEnd proto.Millis = 100

// aloneInterval lets the only member of an ensemble sleep. A heartbeat from another wakes it.
const aloneInterval proto.Millis = 60_000

// Status describes the member at one moment.
type Status struct {
	Now     proto.Millis
	Phase   phase.Phase
	Leader  proto.ServerID // [proto.NoServer] during elections
	Epoch   proto.Epoch    // the current one
	Applied proto.Zxid
	// Abstains says that the member will not vote in the current election.
	Abstains bool
	// Discovering says that a learner has not agreed on an epoch with its leader yet.
	Discovering bool
	// GetsPings says that this is a follower that serves, and whose leader pings it with
	// heartbeats.
	GetsPings bool
}

// Monitor applies the rules for heartbeats. It shares what is known about the peers with the
// election.
type Monitor struct {
	self proto.ServerID
	el   *election.Election

	sent        proto.Report     // was in the last heartbeat
	unreachable []proto.ServerID // was in the last heartbeat
	nextAt      proto.Millis     // when the next one is due
	checkAt     proto.Millis     // when the rules must be applied again
	pingsNext   bool             // a leader pings its followers with every second heartbeat

	phase  phase.Phase // the fields below hold for this phase and leader
	leader proto.ServerID
	served proto.Leadership // the last one under which this server has served
	// since is when the phase began. confirmedAt is when a leader last had a quorum, or a learner
	// last got something from its leader. Both are times of [election.Peers.Clock].
	since, confirmedAt proto.Millis
	// leaderHeardAt is when a learner last had no sign that its leader hears no quorum.
	leaderHeardAt proto.Millis
	// dissenters are the voters that are still in the election, and do not vote for this leader.
	dissenters quorum.Set
}

// NewMonitor returns the monitor of a server that starts.
func NewMonitor(self proto.ServerID, el *election.Election) *Monitor {
	return &Monitor{self: self, el: el}
}

// Wake returns when the rules must be applied again. 0 means at the next opportunity.
func (m *Monitor) Wake() proto.Millis { return m.checkAt }

// CheckSoon reports news about a peer.
func (m *Monitor) CheckSoon() { m.checkAt = 0 }

// HeardLeader reports a sign of life of the leader.
func (m *Monitor) HeardLeader() { m.confirmedAt = m.el.Peers().Clock() }

// NoteVote records whether a voter's last notification to a new leader was a different vote.
// ZooKeeper then joins that leader only after a quorum has, so it cannot complete that quorum.
func (m *Monitor) NoteVote(from proto.ServerID, dissents bool) {
	if dissents && m.phase != phase.Serving && m.el.Voters().Has(from) {
		m.dissenters.Add(from)
	} else {
		m.dissenters.Remove(from)
	}
}

// HandleHeartbeat handles a heartbeat.
func (m *Monitor) HandleHeartbeat(from proto.ServerID, h *proto.Heartbeat, s Status) {
	busy := m.el.Peers().Recv(from, h)
	if busy && from == s.Leader {
		m.HeardLeader() // it cannot ping either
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

// NotePhase records the end of a phase, and the beginning of the next. epoch is the current one.
func (m *Monitor) NotePhase(p phase.Phase, leader proto.ServerID, epoch proto.Epoch) {
	if p == phase.ReadOnly {
		p = phase.Looking // the others see no difference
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
	m.since = peers.Clock()
	m.confirmedAt, m.leaderHeardAt = peers.Clock(), peers.Clock()
	m.CheckSoon()
}

// isOver reports whether a voter has said that the leadership under which this server serves is
// over.
func (m *Monitor) isOver(s Status) bool {
	return s.Phase == phase.Serving && m.el.Ended() == m.served
}

// Followers is what a leader knows about its learners.
type Followers struct {
	Links *learners.Links
	// MayBeAlone says that the leader needs no followers now.
	MayBeAlone bool
	// Patient are the leader and the followers for which it may wait if they are silent.
	Patient []proto.ServerID
}

// CheckFollowers returns an error if a leader must end its role for lack of a quorum. isSilent says
// that it hears no quorum, but may wait for it. Voters without heartbeats count here unless
// they dissent, because syncLimit applies to them.
func (m *Monitor) CheckFollowers(s Status, f Followers) (isSilent bool, err error) {
	if m.isOver(s) {
		return false, fmt.Errorf("%w: a quorum cannot reach this server", zab.ErrNoQuorum)
	}
	if f.MayBeAlone {
		return false, nil
	}
	peers := m.el.Peers()
	var heard, following []proto.ServerID
	var patience proto.Millis
	for _, id := range m.el.Voters().IDs() {
		if id != m.self && peers.Silent(id) {
			continue
		}
		heard = append(heard, id)
		patience = max(patience, peers.Limit(id))
		if m.follows(s, id, f.Links.Has(id)) {
			following = append(following, id)
		}
	}
	isSilent = !m.el.IsQuorum(heard)
	switch {
	case m.el.IsQuorum(following):
		m.confirmedAt = peers.Clock()
	case isSilent && !m.el.IsQuorum(f.Patient):
		return false, fmt.Errorf("%w: it has contact only with %s", zab.ErrNoQuorum, nameServers(heard))
	case isSilent && !m.holdsLearners(f.Links):
		m.confirmedAt = peers.Clock()
	case peers.Clock()-m.confirmedAt >= patience:
		return false, fmt.Errorf("%w: it is followed only by %s",
			zab.ErrNoQuorum, nameServers(following))
	}
	return isSilent, nil
}

// nameServers returns a text such as "server 2" or "the servers 1,2".
func nameServers(ids []proto.ServerID) string {
	if len(ids) == 1 {
		return fmt.Sprintf("server %d", ids[0])
	}
	return "servers " + quorum.NewSet(ids...).String()
}

// follows reports whether a server follows this leader, or may do so for all that is known.
func (m *Monitor) follows(s Status, id proto.ServerID, linked bool) bool {
	h := m.el.Peers().Last(id)
	if h != nil && s.Phase == phase.Serving && h.Epoch > s.Epoch {
		return false // the end of its link has not arrived
	}
	if h != nil && h.Serving && slices.Contains(h.Unreachable, m.self) {
		return false // its link is dead, and it does not leave on its own finding
	}
	mayJoin := m.el.Peers().Plain(id) && !m.dissenters.Has(id)
	return id == m.self || linked || mayJoin || (h != nil && h.Leader == m.self)
}

// CheckLeader returns an error if a learner must leave its leader, because it is of no more use.
func (m *Monitor) CheckLeader(s Status) error {
	m.noteWhatLeaderHears(s)
	reason := m.reasonToLeave(s)
	// The limit may have grown by a moment since this server has told the others.
	isCutOff := m.isLinkSilent(s) || (s.GetsPings && slices.Contains(m.unreachable, s.Leader))
	if reason != nil && isCutOff && !m.el.Peers().Silent(s.Leader) {
		m.el.Unreachable(s.Now, s.Leader) // its votes still arrive
	}
	return reason
}

func (m *Monitor) reasonToLeave(s Status) error {
	peers, leader := m.el.Peers(), s.Leader
	h := peers.Last(leader)
	// A server that has just been elected may not know it yet.
	denies := h != nil && h.State != proto.Leading && m.LinkIdleFor() >= peers.Limit(leader)
	switch {
	case denies, m.isOver(s):
		return errLeaderGone
	case m.el.QuorumCannotReach(leader, peers.Silent(leader) || m.isUseless(s)):
		// the leader listens only to voters
		if s.Phase == phase.Serving && m.el.Voters().Has(m.self) {
			m.el.SetEnded(m.served)
		}
		return errLeaderSilent
	case s.Discovering && peers.Silent(leader):
		return fmt.Errorf("%w: the elected server is unresponsive", zab.ErrSilence)
	}
	return nil
}

// LinkIdleFor returns for how long a learner has got nothing from its leader.
func (m *Monitor) LinkIdleFor() proto.Millis { return m.el.Peers().Clock() - m.confirmedAt }

// isLinkSilent reports whether this follower's link should have carried pings, and has not.
func (m *Monitor) isLinkSilent(s Status) bool {
	return s.GetsPings && m.LinkIdleFor() >= m.el.Peers().LinkLimit(s.Leader)
}

// Beat makes the election send a heartbeat if one is due, or if it differs from the last one. It
// returns true if a leader must ping its followers too.
func (m *Monitor) Beat(s Status) (ping bool) {
	report, unreachable := m.report(s), m.unreachableVoters(s)
	due := s.Now >= m.nextAt
	if due || report != m.sent || !slices.Equal(unreachable, m.unreachable) {
		m.sent, m.unreachable = report, unreachable
		m.el.SendHeartbeats(report, unreachable)
	}
	if due {
		m.nextAt = s.Now + election.HeartbeatInterval
		m.pingsNext = !m.pingsNext
	}
	m.checkAt = m.nextAt
	if silence := m.el.Peers().NextSilence(); silence != 0 {
		m.checkAt = min(m.checkAt, silence)
	}
	if m.el.Peers().Len() == 0 {
		m.checkAt = s.Now + aloneInterval
	}
	return due && m.pingsNext
}

// report returns what this server says about itself.
func (m *Monitor) report(s Status) proto.Report {
	r := proto.Report{
		State:  proto.Looking,
		Leader: proto.NoServer,
		Epoch:  s.Epoch,
		Ended:  m.el.Ended(),
	}
	switch {
	case s.Phase.InElection():
		r.Zxid = s.Applied
		r.Abstains = s.Abstains
		r.StandsBack = m.el.Obstacle().Exists()
	case s.Phase == phase.Ending:
		r.Abstains = m.el.Peers().Clock()-m.since >= slowEnd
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
		follows := s.Leader == m.self && h != nil && h.Leader == m.self // even if it is avoided
		if (m.el.Peers().Unreachable(id) && !follows) || (id == s.Leader && m.isUseless(s)) {
			ids = append(ids, id)
		}
	}
	return ids
}
