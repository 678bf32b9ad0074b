package replica

import (
	"zebu/proto"
	"zebu/quorum"
	"zebu/replica/internal/eligibility"
	"zebu/replica/internal/phase"
)

// electionTimer has the times of a member's current or next election.
type electionTimer struct {
	start    proto.Millis // when the member lost its last leader
	delay    proto.Millis // before the next election; see [Member.DelayElection]
	delayEnd proto.Millis // 0 if no delay is in progress
	// abstainUntil is when a member without keys that has found no successor votes again, or 0.
	abstainUntil proto.Millis
}

// wake returns when the member ends a time in which it does not vote, or 0 if it is in none.
func (t *electionTimer) wake() proto.Millis { return earliest(t.delayEnd, t.abstainUntil) }

// prepareElection prepares the member for the next role. The history in memory equals the one on
// disk.
func (m *Member) prepareElection() {
	last := m.r.LastLogged()
	m.phase = phase.Looking
	m.role = role{leaderID: proto.NoServer}
	m.electionTimer.start = m.now()
	m.current = max(m.current, last.Epoch())
	m.accepted = max(m.accepted, m.current)
	m.writes.lastLogged, m.writes.durable = last, last
	m.members.BeforeElection(m.r.history(), m.voter.Damaged())
	m.shareConfigs()
	m.voter.BeforeElection()
	m.el.SetOldest(0, 0)
	m.oracle.granted = false
	m.el.SetOracle(m.now(), quorum.Oracle{})
}

// DelayElection sets a delay between the end of the current or next role and the election that
// follows. It keeps a large number of observers from returning all at once
// (observer.election.DelayMs).
func (m *Member) DelayElection(d proto.Millis) { m.electionTimer.delay = d }

// scheduleElection starts an election, after the delay if there is one.
func (m *Member) scheduleElection() {
	if t := &m.electionTimer; t.delay > 0 {
		t.delayEnd = m.now() + t.delay
		t.delay = 0
		return
	}
	m.elect()
}

// elect starts an election. A server with an incomplete history is not a candidate.
func (m *Member) elect() {
	zxid, epoch := m.r.LastLogged(), m.current
	if m.voter.YieldsToHistory() {
		zxid = 0
	}
	if m.voter.Abstains() || m.electionTimer.abstainUntil != 0 {
		zxid, epoch = -1, 0
	}
	if m.voter.GivesUp() {
		zxid, epoch = 0, 0
	}
	if origin := m.voter.Joins(); origin != 0 {
		m.el.SetOldest(origin.Epoch(), origin)
	}
	m.el.Start(m.now(), zxid, epoch)
}

// restartElection starts a new round, unless an election is about to start anyway.
func (m *Member) restartElection() {
	if m.electionTimer.delayEnd == 0 {
		m.elect()
	}
}

// chooseOffer lets a member without a leader give up its history for a recovered one, or go back.
func (m *Member) chooseOffer() {
	isLooking := m.phase.InElection() && m.el.State() == proto.Looking
	if isLooking && m.voter.HasOffers() && m.voter.ChooseOffer(m.voterFacts(), m.Silent) {
		m.el.SetOldest(0, 0)
		m.restartElection()
	}
}

func (m *Member) advanceElection() {
	m.chooseOffer()
	m.el.Tick(m.now())
	if t := &m.electionTimer; t.delayEnd != 0 && m.now() >= t.delayEnd {
		t.delayEnd = 0
		m.elect()
	}
	if t := &m.electionTimer; t.abstainUntil != 0 && m.now() >= t.abstainUntil {
		t.abstainUntil = 0
		if m.el.State() == proto.Looking {
			m.restartElection()
		}
	}
	if at := m.readOnlyAt(); at != 0 && m.now() >= at {
		m.phase = phase.ReadOnly
	}
}

// readOnlyAt returns when this server will serve reads if no leader is found until then, or 0 if it
// will not. A server without any state has nothing to serve.
func (m *Member) readOnlyAt() proto.Millis {
	if !m.o.ReadOnly || m.phase != phase.Looking {
		return 0
	}
	noState := m.Lost() && m.r.LastLogged() == 0
	if noState || m.voter.Excluded() {
		return 0
	}
	return m.electionTimer.start + max(2000, m.o.Timing.Tick)
}

func (m *Member) voterFacts() eligibility.Facts {
	f := eligibility.Facts{
		Now:        m.now(),
		Looking:    m.el.State() == proto.Looking,
		Serving:    m.Serving(),
		Accepted:   m.accepted,
		Current:    m.current,
		LastLogged: m.r.LastLogged(),
		Origin:     m.r.Tree().Origin(),
		Committed:  m.members.Committed(),
		Proposed:   m.members.Proposed(),

		EmptySnapshot:            m.r.isEmptySnapshot(),
		AbstainsWithOnlySessions: m.abstainsWithOnlySessions(),
		HasContent:               !m.r.state.HasNoData() || m.r.kv.Used(),
		LacksKeys:                m.r.lacksKeys(),
		KeysDiffer:               m.keys.State.Differs(),
	}
	if basis, ok := m.r.Tree().Basis(); ok {
		f.Basis = &basis
	}
	return f
}

func (m *Member) abstainsWithOnlySessions() bool {
	return m.electionTimer.abstainUntil != 0 && m.r.keyExtensions()&proto.ExtOnlySessions != 0
}

func (r *Replica) isEmptySnapshot() bool {
	mayHaveKeys := r.kv.Used() || r.lacksKeys()
	return r.state.IsEmptySnapshot() && !mayHaveKeys && len(r.tail) == 0
}

// HandleNotification handles a notification. The error is only for the log.
func (m *Member) HandleNotification(from proto.ServerID, n *proto.Notification) error {
	if n.Recovery.Offers {
		m.el.Peers().Heard(from) // its heartbeats are ignored while it is foreign
	}
	// An offer comes first, because a member that takes it is neither superseded nor foreign.
	wasExcluded := m.voter.Excluded()
	m.voter.NoticeOffer(from, n, m.voterFacts())
	m.chooseOffer()
	m.voter.NoticeSuperseded(from, n, m.voterFacts())
	if m.voter.Excluded() && !wasExcluded && m.el.State() == proto.Looking {
		if m.phase == phase.ReadOnly {
			m.phase = phase.Looking
		}
		m.restartElection()
	}
	m.noticeLaterEpoch(from, n)
	m.noticeCommits(from, n)
	if !m.voter.AdmitVote(from, n, m.voterFacts()) {
		return nil
	}
	m.el.Peers().Announced(from, n.Heartbeats)
	m.monitor.CheckSoon()
	if !m.o.Reconfig && m.el.State() != proto.Looking && n.State == proto.Looking {
		m.voter.RecordJoiner(from, n, m.Config())
	}
	if limit, ok := m.voter.BeforeCount(from, n, m.voterFacts(), m.Silent); ok {
		if votedTooOld := m.el.SetOldest(limit.Epoch, limit.Zxid); votedTooOld || limit.Abstain {
			m.restartElection()
		}
	}
	err := m.el.Recv(m.now(), from, n)
	if m.voter.AfterCount(m.voterFacts()) {
		m.restartElection()
	}
	// A voter that has missed a vote repeats its own, and joins when it gets the answers. If the
	// leader gave up at that moment, each election could end in the same way.
	votesForThisRole := n.Leader == m.o.ID && n.Round == m.el.Round()
	dissents := m.leader != nil && n.State == proto.Looking && !votesForThisRole
	m.monitor.NoteVote(from, dissents)
	if dissents {
		m.leader.Looking(from)
	}
	return err
}

// PeerUp reports that the mesh has a connection to a peer.
func (m *Member) PeerUp(id proto.ServerID) {
	m.voter.PeerUp(id)
	m.el.PeerUp(m.now(), id)
}

// PeerDown reports that a peer's election port refuses connections.
func (m *Member) PeerDown(id proto.ServerID) {
	m.voter.PeerDown(id)
	m.el.PeerDown(m.now(), id)
}

// oracleState is what a member knows of its oracle.
type oracleState struct {
	askAt   proto.Millis // when to ask again
	granted bool         // the last answer in this election
}

// AsksOracle reports whether the caller must now ask the oracle of a two-server ensemble
// (oraclePath, docs/protocol/election.md#quorums) and call [Member.SetOracleAnswer]. The caller
// checks this in each iteration of its loop, before [Member.Ready].
func (m *Member) AsksOracle() bool {
	if !m.o.Oracle {
		return false
	}
	wanted := m.el.State() == proto.Looking && m.members.Voters().Len() <= 2
	if m.leader != nil {
		wanted = m.leader.AsksOracle()
	}
	if !wanted {
		m.oracle.askAt = 0
	}
	return wanted && m.now() >= m.oracle.askAt
}

// SetOracleAnswer passes in the oracle's answer. It is valid until the next one.
func (m *Member) SetOracleAnswer(grants bool) {
	m.oracle.askAt = m.now() + m.o.Timing.Tick/2
	if m.leader != nil {
		m.leader.SetOracleAnswer(grants)
		return
	}
	m.oracle.granted = grants
	m.el.SetOracle(m.now(), quorum.Oracle{Needed: true, Grants: grants})
}
