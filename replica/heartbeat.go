package replica

import (
	"errors"
	"fmt"
	"slices"

	"zebu/election"
	"zebu/proto"
	"zebu/quorum"
	"zebu/zab"
)

// With heartbeats, a role ends as soon as it is known to be useless, and not only after syncLimit
// (docs/protocol/election.md#heartbeats):
//
//   - A leader ends its role when it has no quorum of followers that it hears.
//   - A learner leaves when a quorum cannot reach its leader, or the leader says that it leads no
//     more. What one follower alone finds is not enough, because the fault may be its own.
//   - A voter that knows that a leadership is over says so, and all others then leave it too.
//
// A role may end at any moment without harm to ZAB's guarantees, as it does when a link breaks. So
// no rule in this file depends on clocks or on the truth of a heartbeat for safety.

// Reasons why heartbeats end a role.
var (
	errLeaderSilent = fmt.Errorf("%w: a quorum does not reach the leader", zab.ErrSilence)
	errLeaderGone   = errors.New("the leader has given up, or the others have left it")
)

// slowEnd is how long the last writes of a role may take before the member tells the others not to
// wait for its vote.
const slowEnd proto.Millis = 100

// aloneInterval lets the only member of an ensemble sleep. A heartbeat from another wakes it.
const aloneInterval proto.Millis = 60_000

// heartbeatState is what a member keeps for its heartbeats.
type heartbeatState struct {
	sent        proto.Report     // was in the last heartbeat
	unreachable []proto.ServerID // was in the last heartbeat
	nextAt      proto.Millis     // when the next one is due
	checkAt     proto.Millis     // when the rules must be applied again
	pingsNext   bool             // a leader pings its followers with every second heartbeat

	role   roleKey          // the role for which the fields below hold
	served proto.Leadership // the last one under which this server has served
	// since is when the role or phase began. confirmedAt is when a leader last had a quorum, or a
	// learner last got something from its leader. Both are times of [election.Peers.Clock].
	since, confirmedAt proto.Millis
}

// roleKey changes whenever a member has something new to report.
type roleKey struct {
	phase   phase
	leader  proto.ServerID
	serving bool
}

// HandleHeartbeat handles a heartbeat.
func (m *Member) HandleHeartbeat(from proto.ServerID, h *proto.Heartbeat) {
	if !m.o.FastFailover || from == m.o.ID || m.origins.has(from) {
		return
	}
	b, peers := &m.beats, m.el.Peers()
	busy := peers.Recv(from, h)
	if busy && from == m.leaderID {
		b.confirmedAt = peers.Clock() // it cannot ping either
	}
	isNews := h.Ended.Epoch > m.el.Ended().Epoch
	if m.serving {
		isNews = h.Ended == b.served
	}
	if isNews && m.el.Voters().Has(from) {
		m.el.SetEnded(h.Ended)
	}
	b.checkAt = 0
}

// LinkActive reports that bytes have arrived on a link. The packet may be far from complete.
func (m *Member) LinkActive(id proto.ServerID) {
	m.el.Peers().Heard(id)
	if id == m.leaderID {
		m.beats.confirmedAt = m.el.Peers().Clock()
	}
}

// PacketsWaiting reports that packets have arrived which the caller cannot pass in yet.
func (m *Member) PacketsWaiting() {
	if m.learner != nil {
		m.beats.confirmedAt = m.el.Peers().Clock()
	}
}

// Silent reports whether the heartbeats of a server have stopped.
func (m *Member) Silent(id proto.ServerID) bool { return m.el.Peers().Silent(id) }

// MasterSilent reports whether nothing arrives from the follower from which this observer learns.
func (m *Member) MasterSilent(id proto.ServerID) bool {
	return m.el.Peers().Silent(id) && m.linkQuietFor() >= m.el.Peers().LinkLimit(id)
}

// ConnectLimit returns how long it may take to connect to a leader, or 0 if only initLimit applies.
func (m *Member) ConnectLimit(leader proto.ServerID) proto.Millis {
	return m.el.Peers().ConnectLimit(leader)
}

// Obstacle returns why this server is no candidate in the current election.
func (m *Member) Obstacle() *election.Obstacle { return m.el.Obstacle() }

// watchPeers applies the rules, and sends a heartbeat if one is due or there is news.
func (m *Member) watchPeers() {
	b := &m.beats
	m.noteRole()
	if !m.o.FastFailover || m.now() < b.checkAt {
		return
	}
	switch {
	case m.phase == inRole && m.leader != nil:
		m.checkFollowers()
	case m.phase == inRole, m.phase == dialing:
		m.checkLeader()
	}
	m.el.ApplyHeartbeats(m.now())
	m.beat()
	b.checkAt = minDeadline(b.nextAt, m.el.Peers().NextSilence())
	if m.el.Peers().Len() == 0 {
		b.checkAt = m.now() + aloneInterval
	}
}

// noteRole records the end of a role or phase, and the beginning of the next.
func (m *Member) noteRole() {
	b, peers := &m.beats, m.el.Peers()
	before, role := b.role, roleKey{m.phase, m.leaderID, m.serving}
	if role == before || !m.o.FastFailover {
		return
	}
	wasJoining := (before.phase == dialing || before.phase == inRole) && !before.serving
	switch {
	case role.serving:
		b.served = proto.Leadership{Leader: m.leaderID, Epoch: m.current}
		peers.Served(m.leaderID)
	case before.serving && before.leader == m.o.ID:
		m.el.SetEnded(b.served)
	case wasJoining && role.phase != inRole:
		peers.Failed(before.leader)
	}
	b.role, b.checkAt = role, 0
	b.since, b.confirmedAt = peers.Clock(), peers.Clock()
}

// checkFollowers ends the role of a leader without a quorum. Voters without heartbeats always count
// here, because syncLimit applies to them.
func (m *Member) checkFollowers() {
	b, peers := &m.beats, m.el.Peers()
	if m.serving && m.el.Ended() == b.served {
		m.leader.Leave(fmt.Errorf("%w: a quorum does not reach this server", zab.ErrNoQuorum))
		return
	}
	// An oracle can replace the quorum. A leader that a reconfiguration has replaced waits for its
	// learners to leave.
	if m.o.Oracle || m.reconfig.nextRole != nil {
		return
	}
	var heard, following []proto.ServerID
	var patience proto.Millis
	for _, id := range m.el.Voters().IDs() {
		if id != m.o.ID && peers.Silent(id) {
			continue
		}
		heard = append(heard, id)
		patience = max(patience, peers.Limit(id))
		if m.follows(id) {
			following = append(following, id)
		}
	}
	switch {
	case m.el.IsQuorum(following):
		b.confirmedAt = peers.Clock()
	case !m.el.IsQuorum(heard):
		m.leader.Leave(fmt.Errorf("%w: it hears only from %s", zab.ErrNoQuorum, nameServers(heard)))
	case peers.Clock()-b.confirmedAt >= patience:
		m.leader.Leave(fmt.Errorf("%w: it leads only %s", zab.ErrNoQuorum, nameServers(following)))
	}
}

// nameServers returns a text such as "server 2" or "the servers 1,2".
func nameServers(ids []proto.ServerID) string {
	if len(ids) == 1 {
		return fmt.Sprintf("server %d", ids[0])
	}
	return "the servers " + quorum.NewSet(ids...).String()
}

// follows reports whether a server follows this leader, or may do so for all that is known.
func (m *Member) follows(id proto.ServerID) bool {
	_, linked := m.owners[id]
	h := m.el.Peers().Last(id)
	if h != nil && h.Serving && slices.Contains(h.Unreachable, m.o.ID) {
		return false // its link is dead, and it does not leave on its own finding
	}
	return id == m.o.ID || linked || m.el.Peers().Plain(id) || (h != nil && h.Leader == m.o.ID)
}

// checkLeader ends the role of a learner whose leader is of no more use.
func (m *Member) checkLeader() {
	b, peers, leader := &m.beats, m.el.Peers(), m.leaderID
	h := peers.Last(leader)
	// A server that has just been elected may not know it yet.
	denies := h != nil && h.State != proto.Leading && m.linkQuietFor() >= peers.Limit(leader)
	stage, _ := m.Stage()
	switch {
	case denies, m.serving && m.el.Ended() == b.served:
		m.leave(errLeaderGone)
	case m.el.QuorumCannotReach(leader, peers.Silent(leader) || m.isLinkSilent()):
		if m.serving && m.el.Voters().Has(m.o.ID) { // the leader listens only to voters
			m.el.SetEnded(b.served)
		}
		m.leave(errLeaderSilent)
	case stage == zab.Discovery && peers.Silent(leader):
		m.leave(fmt.Errorf("%w: the elected server is silent", zab.ErrSilence))
	}
}

func (m *Member) linkQuietFor() proto.Millis { return m.el.Peers().Clock() - m.beats.confirmedAt }

// isLinkSilent reports whether this follower's link should have carried pings, and has not.
func (m *Member) isLinkSilent() bool {
	if !m.serving || m.learner == nil || m.learner.Observer() {
		return false
	}
	pings := m.peers.extensions[m.leaderID]&proto.ExtHeartbeats != 0
	return pings && m.linkQuietFor() >= m.el.Peers().LinkLimit(m.leaderID)
}

// leave ends the role of a learner.
func (m *Member) leave(reason error) {
	if m.isLinkSilent() && !m.el.Peers().Silent(m.leaderID) {
		m.el.Unreachable(m.now(), m.leaderID) // its votes still arrive
	}
	if m.learner != nil {
		m.learner.Leave(reason)
	} else {
		m.LinkDown(m.leaderID, reason)
	}
}

// beat sends a heartbeat if one is due, or if it differs from the last one.
func (m *Member) beat() {
	b := &m.beats
	report, unreachable := m.report(), m.unreachable()
	due := m.now() >= b.nextAt
	if !due && report == b.sent && slices.Equal(unreachable, b.unreachable) {
		return
	}
	b.sent, b.unreachable = report, unreachable
	m.el.SendHeartbeats(report, unreachable)
	if !due {
		return
	}
	b.nextAt = m.now() + election.HeartbeatInterval
	b.pingsNext = !b.pingsNext
	if b.pingsNext && m.leader != nil {
		m.pingFollowers()
	}
}

// pingFollowers keeps the links busy. So a follower can tell a dead link from an idle one, and both
// sides hear each other if only the election connection fails.
func (m *Member) pingFollowers() {
	for _, id := range m.leader.InSync().IDs() {
		if m.peers.extensions[id]&proto.ExtHeartbeats != 0 {
			m.leader.Ping(id)
		}
	}
}

// report returns what this server says about itself.
func (m *Member) report() proto.Report {
	r := proto.Report{
		State:  proto.Looking,
		Leader: proto.NoServer,
		Epoch:  m.current,
		Ended:  m.el.Ended(),
	}
	switch m.phase {
	case inElection:
		r.Zxid = m.r.applied
		r.Abstains = m.electionTimer.delayEnd != 0 || m.abstainsUntilSynced()
		r.StandsBack = m.el.Obstacle().Exists()
	case ending:
		r.Abstains = m.el.Peers().Clock()-m.beats.since >= slowEnd
	default:
		r.State, r.Leader, r.Serving = m.el.State(), m.leaderID, m.serving
	}
	return r
}

// unreachable returns the voters that this server cannot reach.
func (m *Member) unreachable() (ids []proto.ServerID) {
	for _, id := range m.el.Voters().IDs() {
		if m.el.Peers().Unreachable(id) || (id == m.leaderID && m.isLinkSilent()) {
			ids = append(ids, id)
		}
	}
	return ids
}
