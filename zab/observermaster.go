package zab

import (
	"errors"
	"fmt"
	"slices"

	"zebu/proto"
	"zebu/quorum"
)

// ObserverMasterOptions configure a follower that serves observers.
type ObserverMasterOptions struct {
	ID      proto.ServerID
	Leader  proto.ServerID
	Epoch   proto.Epoch    // the leader's
	Applied proto.Zxid     // the last transaction applied
	Config  *quorum.Config // the committed configuration
	Log     *CommitLog     // the server's own; it may be ahead of Applied
	// Cache is how many bytes of transactions are kept for new observers. The first ones come from
	// Log.
	Cache    int
	LogSync  bool // observers may be synchronised from the log on disk
	SnapSync bool // observers get only snapshots
	Timing   Timing
	// MaxSnapSyncs and MaxDiffSyncs have the same meaning as in [LeaderOptions].
	MaxSnapSyncs, MaxDiffSyncs int
	// SendWindow has the same meaning as in [LeaderOptions]. If it is not 0, the caller reports
	// with [ObserverMaster.Logged] how far the log is durable.
	SendWindow int
	// Extensions are the capabilities of this server. An observer is sent those that it has too.
	Extensions proto.Extensions
}

// ObserverMaster makes a follower serve observers that connect to it instead of the leader
// (observerMasterPort, docs/protocol/zab.md#broadcast). It starts when the follower's [Learner]
// serves, and ends with it. It sends observers the transactions that the follower has applied, and
// forwards their requests to the leader. It also finds out which observer each of the leader's
// answers is for.
type ObserverMaster struct {
	o       ObserverMasterOptions
	now     proto.Millis
	peers   peers
	cache   *CommitLog
	applied proto.Zxid
	logged  proto.Zxid // the follower's log is durable up to this zxid

	// syncs and revalidations are the requests that the leader has not answered yet, in the order
	// in which they were sent.
	syncs          []*peer // nil means the follower itself
	revalidations  []forwardedRevalidation
	activeSessions []proto.Touch // active on observers since the last report to the leader
	isActive       map[proto.SessionID]struct{}

	// owners has the server that last asked for each session: this follower or one of its
	// observers. The leader cannot tell them apart. Entries are kept for longer than an observer
	// may be silent. After that, no request sent before the session moved can still arrive.
	owners, previousOwners map[proto.SessionID]proto.ServerID
	rotateOwnersAt         proto.Millis

	nextPing proto.Millis
	ready    Ready
}

// forwardedRevalidation is a REVALIDATE that the leader has not answered yet.
type forwardedRevalidation struct {
	from  *peer // nil means the follower itself
	touch proto.Touch
}

// NewObserverMaster starts to serve observers.
func NewObserverMaster(o ObserverMasterOptions, now proto.Millis) *ObserverMaster {
	if o.MaxSnapSyncs <= 0 {
		o.MaxSnapSyncs = DefaultMaxSnapSyncs
	}
	if o.MaxDiffSyncs <= 0 {
		o.MaxDiffSyncs = DefaultMaxDiffSyncs
	}
	return &ObserverMaster{
		o:        o,
		now:      now,
		cache:    newCache(o.Cache, o.Log, o.Applied),
		applied:  max(o.Applied, proto.MakeZxid(o.Epoch, 0)),
		isActive: map[proto.SessionID]struct{}{},
		owners:   map[proto.SessionID]proto.ServerID{},
		nextPing: now + o.Timing.pingInterval(),
	}
}

// SetConfig sets the committed configuration.
func (m *ObserverMaster) SetConfig(c *quorum.Config) { m.o.Config = c }

// LearnerCounts counts the observers.
func (m *ObserverMaster) LearnerCounts() LearnerCounts {
	c := LearnerCounts{Learners: len(m.peers)}
	for _, p := range m.peers {
		if p.inSync() {
			c.SyncedObservers++
		}
	}
	return c
}

// Ready returns what is due and clears it: messages to observers and to the leader, links to close,
// queries and images. An image must show the state before the transactions that the [Learner]
// delivers at the same time. The result is valid until the next input.
func (m *ObserverMaster) Ready() Ready {
	// Observers that wait for a transaction are synchronised only here, not as soon as this server
	// has it. The server may be about to apply more, and an image would contain that too.
	for _, p := range slices.Clone(m.peers) {
		if p.phase == epochAcked && !m.isAhead(p) {
			syncLearner(m, p)
		}
	}
	r := m.ready
	if len(m.peers) > 0 {
		r.Wake = m.nextPing
	}
	m.ready = Ready{
		Deliver:  m.ready.Deliver[:0],
		Messages: m.ready.Messages[:0],
		Drop:     m.ready.Drop[:0],
		Queries:  m.ready.Queries[:0],
	}
	return r
}

// LinkUp reports that an observer has connected; see [Leader.LinkUp].
func (m *ObserverMaster) LinkUp(id proto.ServerID) {
	m.LinkDown(id)
	m.ready.Drop = slices.DeleteFunc(m.ready.Drop, func(d Drop) bool { return d.ID == id })
	m.peers.add(&peer{id: id, observer: true, since: m.now})
}

// LinkDown reports that an observer's link is closed. Packets to it that have not been sent are
// dropped.
func (m *ObserverMaster) LinkDown(id proto.ServerID) {
	if m.peers.remove(id) {
		m.ready.dropMessagesFor(id)
	}
}

func (m *ObserverMaster) drop(p *peer, err error) {
	m.LinkDown(p.id)
	m.ready.Drop = append(m.ready.Drop, Drop{p.id, err})
}

func (m *ObserverMaster) enqueue(to proto.ServerID, p proto.QuorumPacket) {
	m.ready.Messages = append(m.ready.Messages, Message{To: to, Packet: p})
}

func (m *ObserverMaster) send(p *peer, t proto.PacketType, z proto.Zxid, data []byte) {
	m.enqueue(p.id, proto.QuorumPacket{Type: t, Zxid: z, Data: data})
}

// epochStart returns the zxid at which the epoch begins.
func (m *ObserverMaster) epochStart() proto.Zxid { return proto.MakeZxid(m.o.Epoch, 0) }

// Recv handles a packet from an observer. The observer master keeps the packet's Data. After a
// protocol error, it closes the observer's link.
func (m *ObserverMaster) Recv(from proto.ServerID, p proto.QuorumPacket) {
	o := m.peers.get(from)
	if o == nil {
		return
	}
	o.since = m.now
	if err := m.recv(o, &p); err != nil {
		m.drop(o, fmt.Errorf("%v %v from observer %d: %w", p.Type, p.Zxid, from, err))
	}
}

// Observers returns the ids of the connected observers.
func (m *ObserverMaster) Observers() (ids []proto.ServerID) {
	for _, o := range m.peers {
		ids = append(ids, o.id)
	}
	return ids
}

func (m *ObserverMaster) recv(o *peer, p *proto.QuorumPacket) error {
	switch p.Type {
	case proto.PacketObserverInfo:
		return m.recvInfo(o, p)
	case proto.PacketAckEpoch:
		return m.recvAckEpoch(o, p)
	case proto.PacketAck:
		return m.recvAck(o, p.Zxid)
	case proto.PacketProgress:
		return recvProgress(m, o, p.Zxid)
	}
	if !o.synced {
		return errUnexpected
	}
	switch p.Type {
	case proto.PacketPing:
		o.answers++
		return m.recvTouches(p.Data)
	case proto.PacketRevalidate:
		return m.revalidate(o, p)
	case proto.PacketRequest:
		f, err := proto.DecodeForwardedRequest(p.Data)
		switch {
		case err != nil:
			return err
		case m.hasMoved(o.id, &f): // no packet can tell the observer that one session has moved
			return errMoved
		}
		m.forwardToLeader(o, p, f.Op)
		return nil
	}
	return errUnexpected
}

// recvInfo handles an observer's first packet. The epoch is already established.
func (m *ObserverMaster) recvInfo(o *peer, p *proto.QuorumPacket) error {
	if o.phase != unknown {
		return errUnexpected
	}
	info, err := proto.DecodeLearnerInfo(p.Data)
	switch {
	case err != nil:
		return err
	case info.ServerID != o.id:
		return fmt.Errorf("zab: the packet is from server %d", info.ServerID)
	case info.ProtocolVersion < proto.QuorumProtocolVersion:
		return errors.New("zab: the learner is older than ZooKeeper 3.4")
	case proto.Zxid(info.ConfigVersion) > m.o.Config.Version:
		return fmt.Errorf("%w: its configuration is %x", ErrAhead, info.ConfigVersion)
	}
	o.phase = epochSent
	shared := m.o.Extensions & proto.PacketExtensions(p)
	o.reportsProgress = shared&proto.ExtProgress != 0
	o.checksHistory = shared&proto.ExtChecksHistory != 0
	data := shared.Append(proto.AppendInt32(nil, proto.QuorumProtocolVersion))
	m.send(o, proto.PacketLeaderInfo, m.epochStart(), data)
	return nil
}

func (m *ObserverMaster) recvAckEpoch(o *peer, p *proto.QuorumPacket) error {
	if o.phase != epochSent {
		return errUnexpected
	}
	o.last = p.Zxid
	o.phase = epochAcked
	if !m.isAhead(o) {
		syncLearner(m, o)
	}
	return nil
}

// isAhead reports whether an observer has transactions of this epoch that this follower does not
// have yet. The observer comes from a faster server. ZooKeeper's observer master makes it truncate
// them. Here the observer waits, because its transactions are committed, or will be if the epoch
// lasts.
func (m *ObserverMaster) isAhead(o *peer) bool {
	return o.last > m.applied && o.last.Epoch() == m.o.Epoch
}

func (m *ObserverMaster) localHistory() localHistory {
	return localHistory{
		log:     m.cache,
		applied: m.applied,
		disk:    m.o.LogSync,
		snap:    m.o.SnapSync,
		logged:  m.logged,
		window:  m.o.SendWindow,
		timing:  &m.o.Timing,
		now:     m.now,
	}
}

func (m *ObserverMaster) output() *Ready { return &m.ready }

// BytesInMemory is [Leader.BytesInMemory] for observers.
func (m *ObserverMaster) BytesInMemory() int64 { return int64(m.cache.bytes) }

// LogQueryResult passes in the answer to a [LogQuery]; see [Leader.LogQueryResult].
func (m *ObserverMaster) LogQueryResult(q LogQuery, a LogAnswer) {
	o := m.peers.get(q.ID)
	if o == nil || o.phase != waitingForLog || o.last != q.Last {
		return
	}
	sendLoggedHistory(m, o, q, a)
}

func (m *ObserverMaster) acquireSync(o *peer, plan syncPlan) bool {
	if m.peers.canSync(plan, m.o.MaxSnapSyncs, m.o.MaxDiffSyncs) {
		return true
	}
	m.drop(o, errTooManySyncs)
	return false
}

// sendThroughNewLeader sends the transactions after a zxid, and then NEWLEADER with the committed
// configuration. The observer activates the configuration in NEWLEADER, so it must not be one that
// is only proposed. The observer gets that one when it is committed.
func (m *ObserverMaster) sendThroughNewLeader(o *peer, after proto.Zxid) {
	for _, t := range m.cache.after(after) {
		m.send(o, proto.PacketProposal, t.Zxid, t.Data)
		m.send(o, proto.PacketCommit, t.Zxid, nil)
	}
	o.phase = following
	o.since = m.now
	m.send(o, proto.PacketNewLeader, m.epochStart(), []byte(m.o.Config.String()))
}

// recvAck handles the acknowledgement of NEWLEADER. Besides this, observers acknowledge only
// UPTODATE.
func (m *ObserverMaster) recvAck(o *peer, z proto.Zxid) error {
	if o.phase != following || !isEpochStart(z) {
		return errUnexpected
	}
	o.synced = true
	if o.backlog == nil && !o.upToDate {
		m.finishCatchUp(o, m.applied)
	}
	continueCatchUp(m, o)
	return nil
}

// recvTouches handles a list of sessions that are active on an observer.
func (m *ObserverMaster) recvTouches(data []byte) error {
	touches, err := proto.DecodeTouches(nil, data)
	for _, t := range touches {
		m.touch(t)
	}
	return err
}

func (m *ObserverMaster) touch(t proto.Touch) {
	if _, known := m.isActive[t.Session]; !known {
		m.isActive[t.Session] = struct{}{}
		m.activeSessions = append(m.activeSessions, t)
	}
}

// AppendTouches appends the observers' active sessions to those of the follower, for its answer to
// a PING.
func (m *ObserverMaster) AppendTouches(data []byte) []byte {
	data = proto.AppendTouches(data, m.activeSessions...)
	m.activeSessions = m.activeSessions[:0]
	clear(m.isActive)
	return data
}

// Forward sends the leader a request, or a REVALIDATE, of the follower's own clients. These packets
// must go through the observer master, because the leader's answers do not say which server asked.
// If the session of the request has moved to an observer, Forward sends nothing and returns false.
func (m *ObserverMaster) Forward(p proto.QuorumPacket) bool {
	if p.Type == proto.PacketRevalidate {
		_ = m.revalidate(nil, &p) // the follower's own packets are valid
		return true
	}
	f, _ := proto.DecodeForwardedRequest(p.Data)
	if m.hasMoved(m.o.ID, &f) {
		return false
	}
	m.forwardToLeader(nil, &p, f.Op)
	return true
}

var errMoved = errors.New("zab: the session has moved")

// hasMoved reports whether the session of a request now belongs to a server other than from. The
// leader assigns a session to the server that asked for it last. But it cannot distinguish this
// follower from its observers, so the check must be made here.
func (m *ObserverMaster) hasMoved(from proto.ServerID, f *proto.ForwardedRequest) bool {
	if f.Op == proto.OpCreateSession {
		return false
	}
	to, ok := m.owners[f.Session]
	if !ok {
		to, ok = m.previousOwners[f.Session]
	}
	return ok && to != from
}

// forwardToLeader forwards a request. For a sync it records which server gets the answer.
func (m *ObserverMaster) forwardToLeader(from *peer, p *proto.QuorumPacket, op proto.OpCode) {
	if op == proto.OpSync {
		m.syncs = append(m.syncs, from)
	}
	m.enqueue(m.o.Leader, *p)
}

func (m *ObserverMaster) revalidate(from *peer, p *proto.QuorumPacket) error {
	touches, err := proto.DecodeTouches(nil, p.Data)
	if err != nil {
		return err
	}
	id := m.o.ID
	if from != nil {
		id = from.id
	}
	for _, t := range touches {
		m.revalidations = append(m.revalidations, forwardedRevalidation{from, t})
		m.owners[t.Session] = id
	}
	m.enqueue(m.o.Leader, *p)
	return nil
}

// Synced handles the leader's answer to the oldest sync. It returns false if that sync is the
// follower's own.
func (m *ObserverMaster) Synced() (forObserver bool) {
	if len(m.syncs) == 0 {
		return false
	}
	o := m.syncs[0]
	m.syncs = m.syncs[1:]
	if o != nil && m.peers.get(o.id) == o {
		m.ready.sendInOrder(o, m.applied, proto.QuorumPacket{Type: proto.PacketSync})
	}
	return o != nil
}

// Revalidated handles the leader's answer to the oldest REVALIDATE of a session. It returns false
// if that request is the follower's own.
func (m *ObserverMaster) Revalidated(p proto.QuorumPacket) (forObserver bool) {
	v, err := proto.DecodeRevalidation(p.Data)
	if err != nil {
		return false
	}
	at := slices.IndexFunc(m.revalidations, func(r forwardedRevalidation) bool {
		return r.touch.Session == v.Session
	})
	if at < 0 {
		return false
	}
	r := m.revalidations[at]
	m.revalidations = slices.Delete(m.revalidations, at, at+1)
	if r.from == nil || m.peers.get(r.from.id) != r.from {
		return r.from != nil
	}
	m.ready.sendInOrder(r.from, m.applied, p)
	if v.Valid {
		m.touch(r.touch)
	}
	return true
}

// Committed sends observers a transaction that the follower has just applied. An error means that
// the history has a gap.
func (m *ObserverMaster) Committed(d *Delivery) error {
	if err := m.cache.Append(d.Txn); err != nil {
		return err
	}
	m.applied = d.Txn.Zxid
	for _, p := range m.peers {
		if p.phase == following && !p.addToBacklog(d, m.o.SendWindow, m.logged) {
			m.enqueue(p.id, inform(d))
		}
	}
	return nil
}

// Tick passes in the time. It sends pings twice a tick, and closes the links of observers that have
// been silent for too long or are far behind.
func (m *ObserverMaster) Tick(now proto.Millis) {
	m.now = max(m.now, now)
	for _, p := range slices.Backward(m.peers) {
		receives := p.sending && (!p.synced || m.o.SendWindow != 0) // a snapshot or a backlog
		checkPeer(m, p, p.phase == epochAcked || p.phase == waitingForLog || receives)
	}
	if m.now < m.nextPing {
		return
	}
	m.nextPing = m.now + m.o.Timing.pingInterval()
	if m.now >= m.rotateOwnersAt {
		m.previousOwners, m.owners = m.owners, map[proto.SessionID]proto.ServerID{}
		m.rotateOwnersAt = m.now + m.o.Timing.syncTimeout() + m.o.Timing.pingInterval()
	}
	for _, p := range m.peers {
		if p.phase == following {
			m.ping(p)
		}
	}
}

func (m *ObserverMaster) ping(p *peer) {
	if p.upToDate {
		p.pings++
	}
	m.send(p, proto.PacketPing, m.applied, nil)
}
