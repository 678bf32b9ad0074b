package server

import (
	"time"

	"go.uber.org/zap"

	"zebu/election"
	"zebu/internal/monitor/journal"
	"zebu/internal/monitor/status"
	"zebu/proto"
	"zebu/quorum"
	"zebu/replica"
	"zebu/zab"
)

// roleState is the current role of this server in its ensemble. It does not change after it has
// been published.
type roleState struct {
	mode              status.Mode
	serving           bool
	leader            proto.ServerID
	vote              election.Vote
	accepted, current proto.Epoch
	config            *quorum.Config
	self              *quorum.Member
	state             proto.PeerState
	stage             status.Stage
	syncStart         proto.Millis // see [status.Ensemble]
	leaderSince       time.Time    // when this server became the leader
	learners          zab.LearnerCounts
	master            proto.ServerID // the server from which an observer learns
	servesObservers   bool           // this follower serves observers
	priorities        string         // see [replica.Member.Priorities]
}

// hasLeader reports whether this server leads or follows a leader.
func (p *roleState) hasLeader() bool { return p.serving && p.state != proto.Looking }

// setRole begins a role or an election.
func (e *ensemble) setRole(r *replica.Role) {
	e.acceptClients(false) // before clients are disconnected, because they reconnect at once
	e.clients.SetRole(r.State)
	e.snapshots.interruptExtra()
	if r.State == proto.Leading {
		e.snapshots.requestExtra(e.replica.LastLogged())
	}
	if r.State == proto.Leading && !e.env.Config.Quorum.LeaderServes {
		e.member.SendClientsAway()
	}
	e.links.SetRole(r)
}

// setConfig activates a committed configuration. It stores it on disk, updates the peers of the
// election, and opens other ports if the addresses of this server have changed.
func (e *ensemble) setConfig(c *quorum.Config) error {
	e.save(func() error { return e.files.Activate(c) })
	e.links.RecordMembers(c)
	before := e.links.Self()
	if after := c.Member(before.ID); after != nil {
		e.clients.MovePorts(before, after)
	}
	return asPortError(e.links.SetConfig(c))
}

// publish makes the state of the member known to the rest of the server.
func (e *ensemble) publish() {
	e.voting.update(e)
	e.tree.update(e)
	e.publishEtcd()
	e.treeWatch.recordContact(e.member, e.now)
	e.remains.update(e)
	p := e.describe()
	e.links.UpdateSecurity()
	e.links.CountUnreachable()
	e.links.LogEarlyCommitChanges()
	if save := e.keys.SetKeyState(e.member.KeyComparison(), e.member.RefusesKeys()); save != nil {
		e.save(save)
	}
	e.clients.SetUsesLeases(e.member.UsesSessionLeases())
	e.acceptClients(p.serving)
	e.links.RecordService()
	old := e.role.Load()
	if *old == p {
		return
	}
	changed := p // the copy is allocated only if something has changed
	e.role.Store(&changed)
	if p.hasLeader() && (!old.hasLeader() || old.current != p.current) {
		e.env.Etcd.LeaderChanges.Inc()
	}
	if p.state == proto.Leading && p.priorities != old.priorities && p.priorities != "" {
		text := "priorities: " + p.priorities
		e.env.Journal.Record(journal.Event{Kind: journal.Priority, Text: text, Routine: true})
	}
	if p.serving {
		e.links.ForgetSpaceProblem()
	}
	e.clients.LimitRequests(p.state, p.config.Voters().Len())
	if old.mode != p.mode || old.serving != p.serving || old.leader != p.leader {
		e.env.Log.Info("role changed",
			zap.String("state", p.state.String()),
			zap.Bool("serving", p.serving),
			zap.Int64("leader", max(-1, int64(p.leader))), // -1 during an election
			zap.Int64("epoch", int64(p.current)),
			zap.Stringer("zxid", e.replica.LastLogged()))
	}
}

// describe returns the current role, and tells the statistics its stage.
func (e *ensemble) describe() roleState {
	m, stats := e.member, e.links.Stats()
	p := roleState{
		mode:            mode(m.State()),
		serving:         m.Serving() && !m.WaitsForQuorum(),
		leader:          m.Leader(),
		vote:            m.Vote(),
		config:          m.Config(),
		self:            e.links.Self(),
		state:           m.State(),
		stage:           status.Election,
		learners:        m.LearnerCounts(),
		master:          m.Leader(),
		servesObservers: m.ServesObservers(),
	}
	p.accepted, p.current = m.Epochs()
	p.priorities, _ = m.Priorities()
	if stage, engaged := m.Stage(); engaged {
		p.stage = stages[stage]
	}
	if p.stage == status.Synchronization {
		p.syncStart = e.links.SyncStart()
	}
	stats.SetStage(p.stage, p.state)
	p.leaderSince = stats.LeaderSince()
	if p.state == proto.Observing {
		p.master = e.links.Master(p.serving)
	}
	if m.ReadOnly() {
		p.mode, p.serving = status.ReadOnly, true
	}
	return p
}

var stages = [...]status.Stage{
	zab.Discovery:       status.Discovery,
	zab.Synchronization: status.Synchronization,
	zab.Broadcast:       status.Broadcast,
}

// acceptClients lets new connections through, or makes them wait.
func (e *ensemble) acceptClients(on bool) {
	if e.open != on {
		e.open = on
		e.service.Set(on)
		if !on && e.env.Config.Quorum.FastFailover {
			e.service.ExpectLeader()
		}
	}
}

func mode(s proto.PeerState) status.Mode {
	switch s {
	case proto.Leading:
		return status.Leader
	case proto.Following:
		return status.Follower
	case proto.Observing:
		return status.Observer
	}
	return ""
}
