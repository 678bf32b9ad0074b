package replica

import (
	"math"

	"zebu/proto"
	"zebu/replica/internal/extension"
	"zebu/replica/internal/failover"
	"zebu/replica/internal/phase"
	"zebu/zab"
)

func (m *Member) failoverStatus() failover.Status {
	stage, inRole := m.Stage()
	s := failover.Status{
		Now:         m.now(),
		Phase:       m.phase,
		Leader:      m.leaderID,
		Epoch:       m.current,
		Applied:     m.r.LastLogged(),
		Abstains:    m.electionTimer.wake() != 0 || m.voter.AbstainsUntilSynced(),
		Discovering: inRole && stage == zab.Discovery,
		GetsPings:   m.Serving() && m.getsPings(),
	}
	if m.voter.GivesUp() { // the server whose history it joins must not stand back for this one
		s.Epoch, s.Applied = 0, 0
	}
	return s
}

// getsPings reports whether this is a follower whose leader pings it several times a second.
func (m *Member) getsPings() bool {
	isFollower := m.learner != nil && !m.learner.Observer()
	return isFollower && m.peers.Shares(m.leaderID, proto.ExtHeartbeats)
}

// HandleHeartbeat handles a heartbeat.
func (m *Member) HandleHeartbeat(from proto.ServerID, h *proto.Heartbeat) {
	if !m.o.FastFailover || from == m.o.ID || m.voter.IsForeign(from) {
		return
	}
	m.monitor.HandleHeartbeat(from, h, m.failoverStatus())
	if h.Renewed != nil && from == m.leaderID && m.Serving() {
		m.r.conns.SetLeaseAnswer(*h.Renewed)
	}
}

// LinkActive reports that bytes have arrived on a link. The packet may be far from complete.
func (m *Member) LinkActive(id proto.ServerID) {
	m.el.Peers().Heard(id)
	if id == m.leaderID {
		m.monitor.HeardLeader()
	}
}

// PacketsWaiting reports that packets have arrived which the caller cannot pass in yet.
func (m *Member) PacketsWaiting() {
	if m.learner != nil {
		m.monitor.HeardLeader()
	}
}

// Silent reports whether the heartbeats of a server have stopped.
func (m *Member) Silent(id proto.ServerID) bool { return m.el.Peers().Silent(id) }

// discountPause keeps a time in which this process has not run from counting against its peers and
// its clients. A member without peers sleeps for long, and that is no pause.
func (m *Member) discountPause(d proto.Millis) {
	if m.el.Peers().Len() == 0 || !m.leaderGrantsLeases() {
		return
	}
	m.paused += d
	m.r.conns.ProcessResumed()
	m.r.kv.ProcessPaused(d)
	// In ZooKeeper's timing, such a pause ends with a new leader, which begins with full timeouts.
	if m.r.planning != nil && d >= m.disk.SyncTimeout {
		m.r.restartTimeouts()
	}
}

// mayBeReplacedAfter reports whether the others find a leader silent that has paused for so long.
func (m *Member) mayBeReplacedAfter(pause proto.Millis) bool {
	return m.o.FastFailover && pause >= m.el.Peers().Limit(m.o.ID)
}

// MasterSilent reports whether nothing arrives from the follower from which this observer learns.
func (m *Member) MasterSilent(id proto.ServerID) bool {
	return m.Silent(id) && m.monitor.LinkIdleFor() >= m.el.Peers().LinkLimit(id)
}

// ConnectLimit returns how long it may take to connect to a leader, or 0 if only initLimit applies.
func (m *Member) ConnectLimit(leader proto.ServerID) proto.Millis {
	return m.el.Peers().ConnectLimit(leader)
}

// NeverSilent is the result of [Member.LeaderHeard] if silence says nothing about the leader.
const NeverSilent proto.Millis = math.MaxInt64

// LeaderHeard returns when this member has last heard from the leader with which it serves. It
// returns [NeverSilent] unless this member gets several pings a second: on the leader, on an
// observer, and under a leader without heartbeats. A leader that waits for its quorum returns since
// when it does.
func (m *Member) LeaderHeard() proto.Millis {
	if m.WaitsForQuorum() {
		return m.leader.wait.since
	}
	if !m.getsPings() {
		return NeverSilent
	}
	return m.fromRoleTime(m.learner.LastHeard())
}

func (m *Member) notePhase() {
	if m.o.FastFailover {
		m.monitor.NotePhase(m.phase, m.leaderID, m.current)
	}
}

// watchPeers ends a role that heartbeats show to be useless, and sends a heartbeat if one is due or
// there is news.
func (m *Member) watchPeers() {
	m.notePhase()
	if !m.o.FastFailover || m.now() < m.monitor.Wake() {
		return
	}
	m.el.SetDiskTime(m.diskTime(), m.Serving())
	switch {
	case m.phase.InRole() && m.leader != nil:
		m.leader.SetDiskTime(m.disk.LagAllowance())
		m.checkFollowers()
	case m.phase.InRole():
		if err := m.monitor.CheckLeader(m.failoverStatus()); err != nil {
			m.learner.Leave(err)
		}
	case m.phase == phase.Dialing:
		if err := m.monitor.CheckLeader(m.failoverStatus()); err != nil {
			m.LinkDown(m.leaderID, err)
		}
	}
	m.el.ApplyHeartbeats(m.now())
	if ping := m.monitor.Beat(m.failoverStatus()); ping && m.leader != nil {
		m.shareIdleSessions()
		m.leader.pingFollowers(&m.peers)
	}
}

// diskTime returns how long this member's next write may take. That is at least as long as the one
// in progress has taken, for which an election would have to wait too.
func (m *Member) diskTime() proto.Millis {
	if m.writes.complete() {
		return m.disk.Allowance()
	}
	return max(m.disk.Allowance(), m.disk.WritingFor(m.now()))
}

// pingFollowers keeps the links busy. So a follower can tell a dead link from an idle one, and both
// sides hear each other if only the election connection fails.
func (l *leaderRole) pingFollowers(peers *extension.Peers) {
	for _, id := range l.InSync().IDs() {
		if peers.Has(id, proto.ExtHeartbeats) {
			l.Ping(id)
		}
	}
}
