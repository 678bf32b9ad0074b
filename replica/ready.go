package replica

import (
	"errors"
	"fmt"
	"slices"

	"zebu/election"
	"zebu/proto"
	"zebu/quorum"
	"zebu/session"
	"zebu/zab"
	"zebu/znode"
)

// pendingReady contains outputs for the next [Member.Ready].
type pendingReady struct {
	role   *Role
	config *quorum.Config
	drops  []zab.Drop // learners that may not join or have sent invalid packets
}

// pendingDeliver is the work for [Member.Deliver].
type pendingDeliver struct {
	queue        []zab.Delivery // the deliveries of the last Ready
	done         int            // number of entries of queue that have been handled
	startService bool           // service starts before the deliveries
	stopService  bool           // service stops after the deliveries
	movedConns   []*Conn        // are closed before the deliveries; see [Member.refuseMoved]
}

// pendingContinue is the work that Deliver leaves for [Member.Continue].
type pendingContinue struct {
	packets        []zab.Delivery    // to be answered through the leader or learner
	orphanSessions []proto.SessionID // own ephemeral nodes but do not exist
}

// Ready returns what has become due since the last call. [Member.Run] calls it and carries out the
// result. It has five steps:
//
//  1. It closes the batch of planned transactions, so a later sync needs a later commit. A leader
//     gets what has waited for it: answers to learners, and requests to confirm that it leads.
//  2. It takes the output of the election: notifications, a newer configuration that another server
//     has reported, and the decision. A decision starts a role.
//  3. It takes the output of the role. A learner first forwards its clients' requests.
//  4. It sorts that output. Messages go to the caller. So do writes, which it records in order to
//     know when they are complete. Deliveries stay here for [Member.Deliver].
//  5. It notes that service begins, or that the role has ended.
//
// These invariants hold:
//
//   - Ready applies no transaction, and makes no reply for a ZooKeeper client. Deliver does that.
//     So the caller needs no exclusive access to the state here.
//   - A message that promises that something is on disk is returned only after [Member.Synced] or
//     [Member.Wrote] has reported it. So the caller may start writes and send messages at once.
//   - Each call replaces the deliveries of the previous one. Deliver must have handled them all.
//   - A role that has ended stays until its writes are durable and its deliveries are handled. Only
//     then does [Member.Continue] start an election or the next role. So a vote describes what a
//     restart would read from the disk.
func (m *Member) Ready() (out Ready) {
	// Step 1: the batch.
	m.r.EndBatch()
	m.confirmLeaseAnswers()
	m.checkSpace()
	m.answerAsks()
	m.exchangeKeeperReports()
	m.requestQuorumChecks()
	leasesDue := m.requestLeases()

	// Step 2: the election.
	e := m.el.Ready()
	out.Notifications = m.describeHistory(e.Messages)
	if e.Config != nil {
		m.setCommitted(e.Config)
	}
	if e.Decision != nil {
		m.startRole(e.Decision)
	}

	// Step 3: the role.
	var z zab.Ready
	switch {
	case m.leader != nil:
		z = m.leader.Ready()
	case m.learner != nil:
		m.forwardRequests()
		z = m.learner.Ready()
		m.addObserverMasterOutput(&z)
		m.relayRenewals(&z)
	}
	out.Wake = minDeadline(m.nextWake(e.Wake, z.Wake), leasesDue)

	// Step 4: deliveries, messages and writes.
	m.toDeliver.queue, m.toDeliver.done = z.Deliver, 0
	if z.Confirmed != 0 {
		m.revalidations.confirmed = z.Confirmed
		m.answerReaders(z.Confirmed)
	}
	out.Messages, out.Queries = z.Messages, z.Queries
	out.Drop = append(z.Drop, m.nextReady.drops...)
	m.nextReady.drops = m.nextReady.drops[:0]
	out.Writes, out.DeliverFirst = m.trackWrites(z.Writes)
	m.empty.checkWrites(out.Writes)
	for i := range z.Deliver {
		out.DeliverFirst = out.DeliverFirst || z.Deliver[i].Kind == zab.TakeImage
	}

	// Step 5: the beginning of service, and the end of the role.
	if z.Serving {
		m.serve(z.Leader)
		out.Observers = m.master != nil
	}
	if z.Ended != nil && m.phase == inRole {
		m.endRole(z.Ended)
	}
	m.finishTransfer()
	out.Wake = minDeadline(out.Wake, m.handOverWake())
	out.Deliver = m.mustDeliver() || m.keeperFlagsDue()
	out.Role, m.nextReady.role = m.nextReady.role, nil
	out.Config, m.nextReady.config = m.nextReady.config, nil
	return out
}

// nextWake returns when the member must act next, given the times of its election and its role.
func (m *Member) nextWake(ofElection, ofRole proto.Millis) proto.Millis {
	wake := ofElection
	if ofRole != 0 {
		wake = ofRole
	} else if m.readOnlyPending() {
		wake = minDeadline(wake, m.electionTimer.start+m.readOnlyDelay())
	}
	return minDeadline(minDeadline(wake, m.electionTimer.delayEnd), m.beats.checkAt)
}

// mustDeliver reports whether [Member.Deliver], or the step after it, has work to do.
func (m *Member) mustDeliver() bool {
	return len(m.toDeliver.queue) > 0 || m.toDeliver.startService ||
		m.toDeliver.stopService || len(m.r.kv.remoteResults) > 0 || len(m.toDeliver.movedConns) > 0 ||
		m.countConfirmed(m.revalidations.clients) > 0 || m.hasRenewalWork() || m.r.suspension.void
}

// minDeadline returns the earlier of two times. 0 means none.
func minDeadline(a, b proto.Millis) proto.Millis {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}

// Empty reports whether there is nothing to do but wait.
func (r *Ready) Empty() bool {
	return len(r.Notifications) == 0 && r.Role == nil && len(r.Writes) == 0 &&
		len(r.Messages) == 0 && len(r.Drop) == 0 && len(r.Queries) == 0 &&
		r.Config == nil && !r.Deliver
}

// startRole starts the role that an election has decided on.
func (m *Member) startRole(d *election.Decision) {
	m.leaderID = d.Vote.Leader
	if m.readOnly {
		m.readOnly, m.toDeliver.startService, m.toDeliver.stopService = false, false, true
	}
	if d.State != proto.Leading {
		m.phase = dialing
		m.nextReady.role = &Role{State: d.State, Leader: m.leaderID}
		return
	}
	m.phase = inRole
	m.leader = zab.NewLeader(zab.LeaderOptions{
		ID:            m.o.ID,
		AcceptedEpoch: m.accepted,
		CurrentEpoch:  m.current,
		Last:          m.r.applied,
		Log:           m.log,
		Committed:     m.committed,
		LastSeen:      m.lastSeen,
		Reconfig:      m.o.Reconfig,
		LogSync:       m.o.LogSync,
		SnapSync:      m.o.SnapSync,
		Oracle:        m.o.Oracle,
		Granted:       m.oracle.granted,
		EpochWait:     m.o.EpochWait,
		Timing:        m.o.Timing,
		MaxSnapSyncs:  m.o.MaxSnapSyncs,
		MaxDiffSyncs:  m.o.MaxDiffSyncs,
		SendWindow:    m.o.SendWindow,
		LastCounter:   m.o.LastCounter,
		MaxBuffer:     m.o.MaxBuffer,
		Extensions:    m.localExtensions() | m.keyExtensions(false),
	}, m.now())
	m.nextReady.role = &Role{State: proto.Leading, Leader: m.o.ID}
}

// serve starts service in an epoch that is established.
func (m *Member) serve(designated proto.ServerID) {
	m.serving, m.toDeliver.startService = true, true
	var c *quorum.Config
	leader := m.leaderID
	if m.leader != nil {
		m.el.Synced(m.leader.Epoch())
		c, _ = m.leader.Configs()
		leader = designated
	} else {
		m.el.Synced(m.learner.Epoch())
		m.serveObservers()
		c = m.committedNewLeaderConfig()
	}
	// A learner may have the same configuration already, for example from a notification. It must
	// still activate it, because only that completes it on disk.
	unchanged := m.leader != nil && c == m.committed
	if m.o.Reconfig && c != nil && !unchanged {
		m.activate(committedReconfig{config: c, leader: leader, zxid: c.Version})
	}
	m.recordVoters()
	// Learners are not informed of the designated leader, as they would be with a commit. They find
	// it with an election.
	if m.leader != nil && designated != m.o.ID {
		m.reconfig.nextRole, m.reconfig.mustResign = nil, true
	}
}

// endRole handles the end of the role.
func (m *Member) endRole(err error) {
	m.phase, m.serving = ending, false
	m.toDeliver.startService, m.toDeliver.stopService = false, true
	m.needsSnapshot = m.needsSnapshot || errors.Is(err, zab.ErrNoHistory)
	m.reconfig.fromLeader, m.master = nil, nil
	if errors.Is(err, zab.ErrLeadershipTransferred) {
		m.setSuccessor(m.leader.Successor())
	}
	m.nextReady.role = &Role{State: proto.Looking, Err: err}
}

// Deliver handles at most n of the deliveries of the last Ready, and starts or ends service for
// clients. It reports whether there is more to do. It changes the state and appends outputs, so it
// needs exclusive access to the state. An error means that the state is corrupt and the server must
// stop.
func (m *Member) Deliver(n int) (more bool, err error) {
	if m.r.suspension.void {
		m.r.closeClients()
	}
	m.closeMovedConns()
	m.updateKeeperFlags()
	if m.toDeliver.startService {
		m.toDeliver.startService = false
		if err := m.beginService(); err != nil {
			return false, err
		}
	}
	for ; n > 0 && m.toDeliver.done < len(m.toDeliver.queue); n-- {
		if m.toDeliver.done%znode.PrefetchSize == 0 {
			next := m.toDeliver.queue[m.toDeliver.done:]
			m.r.tree.PrefetchTxns(len(next), func(i int) []byte { return next[i].Txn.Data })
		}
		d := &m.toDeliver.queue[m.toDeliver.done]
		m.toDeliver.done++
		if err := m.deliver(d); err != nil {
			return false, err
		}
	}
	if m.toDeliver.done < len(m.toDeliver.queue) {
		return true, nil
	}
	m.answerClients()
	m.r.takeLeases()
	if m.toDeliver.stopService {
		m.toDeliver.stopService = false
		m.dropRevalidations()
		m.r.stopServing()
		m.failReaders()
		m.stopKeyCheck()
		m.renewals = renewals{}
	}
	if m.serving && m.r.suspension.active {
		m.r.continueService()
	}
	return false, nil
}

func (m *Member) beginService() error {
	// The epoch is the same if only the link to the leader was lost.
	sameEpoch := m.current <= m.r.suspension.epoch
	if m.r.suspension.active && (m.readOnly || sameEpoch) {
		m.r.closeClients()
	}
	m.r.reportPostponed()
	m.setConfigNode()
	m.r.startLeases(m.leaderGrantsLeases())
	if m.readOnly {
		return m.r.startReadOnly()
	}
	m.startKeyCheck()
	if m.leader == nil {
		err := m.r.startForwarding(proto.MakeZxid(m.learner.Epoch(), 0))
		m.sendClientURL()
		return err
	}
	m.toContinue.orphanSessions = m.r.orphans()
	return m.r.lead(m.leader.NextZxid() - 1)
}

func (m *Member) deliver(d *zab.Delivery) error {
	switch d.Kind {
	case zab.Apply:
		if m.incoming != nil {
			return m.incoming.replay(d.Txn.Data)
		}
		if d.Activate {
			// A server that cannot parse a configuration continues with the one that it has; see
			// [Member.parseProposal].
			if c, err := quorum.ParseConfig(string(reconfigTxn(d.Txn.Data))); err == nil {
				m.reconfig.toActivate = &committedReconfig{
					config: c,
					leader: d.Leader,
					zxid:   d.Txn.Zxid,
				}
			}
		}
		if err := m.r.Apply(d.Txn.Data); err != nil {
			return err
		}
		if m.master == nil {
			return m.confirmBacklog(&d.Txn)
		}
		m.rejectObservers()
		return m.master.Committed(d)
	case zab.Replay:
		return m.r.replayAtEnd(d.Txn.Data)
	case zab.TakeImage:
		m.snapshots = append(m.snapshots, m.snapshotFor(d.From))
	case zab.Pass:
		switch {
		case m.leader != nil || d.Packet.Type == proto.PacketPing:
			m.toContinue.packets = append(m.toContinue.packets, *d)
		case d.Packet.Type == proto.PacketTransfer:
			if successor, err := proto.DecodeSuccessor(d.Packet.Data); err == nil {
				m.setSuccessor(successor, d.Packet.Zxid)
				m.toContinue.packets = append(m.toContinue.packets, *d)
			}
		default:
			m.handleLeaderAnswer(&d.Packet)
		}
	}
	return nil
}

// handleLeaderAnswer handles ASK, SYNC and REVALIDATE on a learner.
func (m *Member) handleLeaderAnswer(p *proto.QuorumPacket) {
	if m.master != nil {
		if forwarded := m.forwardToObserver(*p); forwarded {
			return
		}
	}
	switch p.Type {
	case proto.PacketAsk:
		if handled := m.handleKeeperAsk(p.Data); handled {
			return
		}
		if a, err := proto.DecodeAsk(p.Data); err == nil {
			m.handleLeaderAsk(a)
		}
	case proto.PacketSync:
		m.r.answerSync()
	case proto.PacketRevalidate:
		if v, err := proto.DecodeRevalidation(p.Data); err == nil {
			m.r.handleRevalidation(v)
		}
	}
}

// TakeSnapshots returns the snapshots that the last Deliver has taken for SNAP messages.
func (m *Member) TakeSnapshots() []Snapshot {
	taken := m.snapshots
	m.snapshots = nil
	return taken
}

// Continue handles the results of the deliveries. The caller calls it when Deliver has nothing more
// to do and everything in Ready has been passed on.
func (m *Member) Continue() {
	m.sendKept()
	m.continueHandOver()
	for i := range m.toContinue.packets {
		if m.leader != nil {
			m.serveLearner(&m.toContinue.packets[i])
		} else if m.learner != nil {
			p := m.toContinue.packets[i].Packet
			if p.Type == proto.PacketPing {
				p.Data = m.r.touches()
				if m.master != nil {
					p.Data = m.master.AppendTouches(p.Data)
				}
			}
			m.learner.Send(p)
		}
		m.toContinue.packets[i] = zab.Delivery{}
	}
	m.toContinue.packets = m.toContinue.packets[:0]
	m.answerLearners()
	m.serveRenewals()
	m.continueKeyCheck()
	for _, s := range m.toContinue.orphanSessions {
		if m.r.role == leading {
			m.r.plan(nil, 0, s, &Request{Op: proto.OpCloseSession})
		}
	}
	m.toContinue.orphanSessions = nil
	if a := m.reconfig.toActivate; a != nil {
		m.reconfig.toActivate = nil
		if m.o.Reconfig && m.phase == inRole {
			m.activate(*a)
			m.recordVoters()
		}
	}
	if m.reconfig.mustResign {
		m.resign()
	}
	written := len(m.writes.others) == 0 && m.writes.lastLogged == m.writes.durable
	delivered := m.toDeliver.done == len(m.toDeliver.queue)
	if m.phase == ending && written && delivered {
		m.dropRole()
	}
	m.watchPeers()
}

// dropRole leaves a role whose writes are all complete.
func (m *Member) dropRole() {
	m.leader, m.learner, m.incoming = nil, nil, nil
	clear(m.owners)
	s := m.reconfig.nextRole
	m.reconfig.nextRole = nil
	m.prepareElection()
	if s == nil {
		m.scheduleElection()
		return
	}
	m.electionTimer.delay = 0
	m.el.Designate(s.leader, s.zxid)
	m.startRole(&election.Decision{State: m.el.State(), Vote: m.el.Vote()})
}

// serveLearner handles a packet from a learner on the leader.
func (m *Member) serveLearner(d *zab.Delivery) {
	owner, ok := m.owners[d.From]
	if !ok || m.r.role != leading {
		return
	}
	if err := m.serveRequest(owner, d); err != nil {
		// The packet is invalid. Without an answer, the learner's client would wait forever, so
		// close the link.
		err = fmt.Errorf("%v from server %d: %w", d.Packet.Type, d.From, err)
		m.nextReady.drops = append(m.nextReady.drops, zab.Drop{ID: d.From, Err: err})
		m.leader.LinkDown(d.From)
	}
}

func (m *Member) serveRequest(owner session.Owner, d *zab.Delivery) (err error) {
	switch d.Packet.Type {
	case proto.PacketPing:
		m.checkMembership(d.From)
		if m.touches, err = proto.DecodeTouches(m.touches[:0], d.Packet.Data); err == nil {
			m.r.touchSessions(m.touches)
		}
		return err
	case proto.PacketRevalidate:
		if m.touches, err = proto.DecodeTouches(m.touches[:0], d.Packet.Data); err != nil {
			return err
		}
		for _, t := range m.touches {
			m.revalidate(d.From, owner, t)
		}
		return nil
	case proto.PacketAsk:
		if handled := m.handleKeeperAsk(d.Packet.Data); handled {
			return nil
		}
		return m.handleAsk(d.From, d.Packet.Data)
	}
	f, err := proto.DecodeForwardedRequest(d.Packet.Data)
	if err != nil {
		return err
	}
	switch f.Op {
	case proto.OpEtcd:
		return m.planForwardedEtcd(&f)
	case proto.OpSync:
		m.r.planBarrier()
		m.leader.Sync(d.From)
		return nil
	case proto.OpReconfig:
		m.updatePlanner()
		// Such a request belongs to no session.
		if slices.Contains(d.Packet.AuthInfo, gatewayIDs[0]) {
			owner = 0
		}
	}
	return m.r.planForwarded(owner, &f, d.Packet.AuthInfo)
}
