package replica

import (
	"errors"
	"fmt"

	"zebu/election"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/quorum"
	"zebu/session"
	"zebu/zab"
)

// MemberOptions configure one server of an ensemble. Configurations must have passed
// [quorum.Config.Check].
type MemberOptions struct {
	ID        proto.ServerID
	Committed *quorum.Config // the committed configuration
	LastSeen  *quorum.Config // the last proposed one; nil if it is the committed one
	Rules     quorum.Rules   // the rules for reconfigurations
	Reconfig  bool           // reconfigEnabled
	LogSync   bool           // learners may be synchronised from the log on disk
	SnapSync  bool           // learners get only snapshots (forceSnapshotSync)
	ReadOnly  bool           // readonlymode.enabled: serve reads if no leader is found in time
	Oracle    bool           // there is an oracle to ask; see [Member.AsksOracle]
	// LastSeenCommitted says that LastSeen is committed, although the files name an older
	// configuration as the one in force. That happens if zoo.cfg cannot be written.
	LastSeenCommitted bool
	// FastFailover (zebu.fastFailover) turns on heartbeats, and keeps clients connected during an
	// election. Without it, the member has ZooKeeper's timing, like one of an older release.
	FastFailover bool
	// ObserverCache has the same meaning as in [zab.ObserverMasterOptions]. With 0, this server
	// serves no observers when it is a follower.
	ObserverCache int
	Timing        zab.Timing
	// MinNotification and MaxNotification are as in [election.Options]. MaxSnapSyncs and
	// MaxDiffSyncs are as in [zab.LeaderOptions].
	MinNotification, MaxNotification proto.Millis
	MaxSnapSyncs, MaxDiffSyncs       int
	EpochWait                        proto.Millis
	LastCounter                      uint32 // as in [zab.LeaderOptions]
	MaxBuffer                        int32  // jute.maxbuffer, sent to other servers
	SendWindow                       int    // as in [zab.LeaderOptions]
}

// Disk is what a member has read from its disk besides the state.
type Disk struct {
	AcceptedEpoch, CurrentEpoch proto.Epoch    // as in the files, 0 if missing
	Log                         *zab.CommitLog // ends with the last transaction, or is empty
	// Lost says that the history is incomplete, or that there may have been one that is gone. This
	// server must not vote until it has received a leader's state; see package zab.
	Lost bool
	// Voting is the last result of [Member.Voting] that has become durable.
	Voting Voting
	// KeysDiffer says that the etcd key space was found to differ from another member's; see
	// [KeyState.Differs].
	KeysDiffer bool
}

// phase is the state of a member between two elections.
type phase uint8

const (
	inElection phase = iota
	dialing          // a learner that has no link to its leader yet
	inRole           // has a zab.Leader or zab.Learner
	ending           // the role has ended, but its writes are not complete
)

// Member is one server of an ensemble. It takes part in elections, plays the role that results from
// them, and keeps its replica up to date.
//
// Like the cores that it is composed of, it does no I/O. The caller passes in inputs and then calls
// [Member.Run]. Only the goroutine that plans and applies transactions may call the methods.
type Member struct {
	o   MemberOptions
	r   *Replica
	log *zab.CommitLog

	// What this server has on disk, besides the replica's state.
	accepted, current   proto.Epoch
	committed, lastSeen *quorum.Config
	lastVoters          string // see [Voting]
	// needsSnapshot means that the next history must be a leader's snapshot. lost means the same,
	// and that this server must not vote until then.
	lost, needsSnapshot bool

	// Elections, and who may take part in them.
	el            *election.Election
	electionTimer electionTimer
	empty         emptyState
	origins       originState
	absent        absentVoters
	oracle        oracleState
	beats         heartbeatState

	// The role. At most one of leader and learner is set.
	phase    phase
	leader   *zab.Leader
	learner  *zab.Learner
	master   *zab.ObserverMaster // nil unless this follower serves observers
	leaderID proto.ServerID
	serving  bool
	readOnly bool     // serves reads without a leader
	incoming *Replica // loaded from the leader's snapshot, and not installed yet

	// The other servers.
	peers     peerInfo
	owners    map[proto.ServerID]session.Owner // numbers of the learners' links
	lastOwner session.Owner

	// Exchanges with them that take several steps.
	reconfig      reconfigState
	transfer      leaderTransfer
	handOver      handOverState
	revalidations revalidations
	renewals      renewals
	keys          keyCheck
	space         spaceCheck
	readers       []pendingReadPoint // wait for a read point, by ticket

	// Work that passes between the steps of [Member.Run] and the caller.
	writes     pendingWrites
	disk       diskWatch
	nextReady  pendingReady
	toDeliver  pendingDeliver
	toContinue pendingContinue
	snapshots  []Snapshot // wait for [Member.TakeSnapshots]

	// Memory that is reused.
	arena   []byte        // holds planned transactions
	touches []proto.Touch // holds the sessions of the last packet
}

// electionTimer has the times of a member's current or next election.
type electionTimer struct {
	start    proto.Millis // when the member entered the phase inElection
	delay    proto.Millis // before the next election; see [Member.DelayElection]
	delayEnd proto.Millis // 0 if no delay is in progress
}

// Role tells the caller what the member does from now on. If State is Looking, the caller closes
// all quorum links. If it is Leading, the caller accepts learners. If it is Following or Observing,
// the caller connects to Leader.
type Role struct {
	State  proto.PeerState
	Leader proto.ServerID
	Err    error // why the previous role has ended, if State is Looking
}

// Snapshot is the state that follows a SNAP packet to a learner.
type Snapshot struct {
	To    proto.ServerID
	Image *Image
	// Etcd says that the learner gets the etcd key space too. This is the content of the storage
	// once Marks are committed, followed by the transactions in Tail.
	Etcd  bool
	Marks []*mvcc.Batch
	Tail  []EtcdTxn
}

// Ready is what the caller must do. It is valid until the next call of any other method.
type Ready struct {
	Notifications []election.Message // to send through the mesh
	Role          *Role              // nil if it has not changed
	Writes        []zab.Write        // to make durable, in order
	Messages      []zab.Message      // to send over quorum links
	Drop          []zab.Drop         // links to close after the messages have been sent
	Queries       []zab.LogQuery     // to answer with [Member.LogAnswer]
	// Config is a configuration that is in force from now on, or nil.
	Config *quorum.Config
	// Deliver says that [Member.Deliver] has work to do.
	Deliver bool
	// Observers is set once, when this follower starts to serve observers. Until its role ends, the
	// caller reports observers' links like those of a leader's learners.
	Observers bool
	// DeliverFirst says that Deliver must run before the writes and messages, because they need its
	// results: the images for SNAP messages, or the state to install.
	DeliverFirst bool
	// Wake is the latest time for the next call of Advance; 0 means that no call is needed.
	Wake proto.Millis
}

// NewMember returns a member. r must contain what is on the disk. The member does nothing before
// [Member.Start].
func NewMember(o MemberOptions, r *Replica, d Disk) *Member {
	if o.LastSeen != nil && o.LastSeen.Version <= o.Committed.Version {
		o.LastSeen, o.LastSeenCommitted = nil, false // the file has no proposal
	}
	r.repairConfigNode(o.LastSeen)
	return &Member{
		o:             o,
		r:             r,
		log:           d.Log,
		accepted:      d.AcceptedEpoch,
		current:       d.CurrentEpoch,
		lost:          d.Lost,
		committed:     o.Committed,
		lastSeen:      o.LastSeen,
		owners:        map[proto.ServerID]session.Owner{},
		peers:         newPeerInfo(),
		revalidations: revalidations{byLearner: map[proto.ServerID]int{}},
		lastVoters:    d.Voting.LastVoters,
		empty:         newEmptyState(d.Voting),
		origins:       originState{strangers: map[proto.ServerID]stranger{}},
		keys:          newKeyCheck(d.KeysDiffer),
		el: election.New(election.Options{
			ID:              o.ID,
			Committed:       o.Committed,
			LastSeen:        o.LastSeen,
			Reconfig:        o.Reconfig,
			MinNotification: o.MinNotification,
			MaxNotification: o.MaxNotification,
			Heartbeats:      o.FastFailover,
			MaxSilence:      o.Timing.Tick * proto.Millis(o.Timing.SyncLimit),
		}),
	}
}

// Start starts the first election.
func (m *Member) Start() {
	m.r.log, m.r.keepsClients = m, m.o.FastFailover
	m.r.kv.keepsWrites = m.o.FastFailover
	m.prepareElection()
	m.elect()
}

func (m *Member) now() proto.Millis { return m.r.now.Mono }

// prepareElection prepares the member for the next role. The state in memory equals the one on
// disk.
func (m *Member) prepareElection() {
	m.phase, m.leaderID = inElection, proto.NoServer
	m.electionTimer.start = m.now()
	m.current = max(m.current, m.r.applied.Epoch())
	m.accepted = max(m.accepted, m.current)
	m.writes.lastLogged, m.writes.durable = m.r.applied, m.r.applied
	m.takeProposalFromHistory()
	m.empty.forgetReports()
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
	if m.electionTimer.delay > 0 {
		m.electionTimer.delayEnd, m.electionTimer.delay = m.now()+m.electionTimer.delay, 0
		return
	}
	m.elect()
}

// elect starts an election. A server with an incomplete history does not vote and is not a
// candidate.
func (m *Member) elect() {
	zxid, epoch := m.r.applied, m.current
	if m.abstains() {
		zxid, epoch = -1, 0
	}
	m.el.Start(m.now(), zxid, epoch)
}

// abstains reports whether this server must not vote.
func (m *Member) abstains() bool { return m.Lost() || m.origins.supersededBy != nil }

// Advance passes in the time. It must be called before the inputs of that time.
func (m *Member) Advance(now Clock) {
	m.r.Advance(now)
	m.el.Tick(m.now())
	if m.electionTimer.delayEnd != 0 && m.now() >= m.electionTimer.delayEnd {
		m.electionTimer.delayEnd = 0
		m.elect()
	}
	if m.readOnlyPending() && m.now() >= m.electionTimer.start+m.readOnlyDelay() {
		m.readOnly, m.toDeliver.startService = true, true
	}
	switch {
	case m.leader != nil:
		m.leader.Tick(m.now())
		m.resignIfReplaced()
	case m.learner != nil:
		m.learner.Tick(m.now())
		if m.master != nil {
			m.master.Tick(m.now())
		}
	}
}

// readOnlyPending reports whether this server will serve reads if no leader is found in time. A
// server without any state has nothing to serve.
func (m *Member) readOnlyPending() bool {
	noState := (m.Lost() && m.r.applied == 0) || m.origins.supersededBy != nil
	return m.o.ReadOnly && m.phase == inElection && !m.readOnly && !noState
}

// readOnlyDelay returns how long an election may take before this server serves reads without a
// leader.
func (m *Member) readOnlyDelay() proto.Millis { return max(2000, m.o.Timing.Tick) }

// Tick expires sessions and removes nodes that are due, if that is this server's task. During a
// leadership transfer it does nothing: the leader might report a session as expired although the
// transaction that closes it is never proposed.
func (m *Member) Tick() {
	m.origins.expire(m.now())
	m.tickKeyCheck()
	m.r.checkClients()
	if m.leader == nil || !m.leader.Transferring() {
		m.r.Tick()
	}
}

// HandleNotification handles a notification. The error is only for the log.
func (m *Member) HandleNotification(from proto.ServerID, n *proto.Notification) error {
	if !m.checkOrigin(from, n) {
		return nil
	}
	m.el.Peers().Announced(from, n.Heartbeats)
	m.beats.checkAt = 0
	m.recordVote(from, n)
	m.abstainIfEmpty(from, n)
	err := m.el.Recv(m.now(), from, n)
	m.voteIfNew()
	if m.leader != nil && n.State == proto.Looking {
		m.leader.Looking(from)
	}
	return err
}

// PeerUp reports that the mesh has a connection to a peer.
func (m *Member) PeerUp(id proto.ServerID) {
	m.origins.remove(id) // it may have been emptied
	m.absent.set(id, false)
	m.el.PeerUp(m.now(), id)
}

// PeerDown reports that a peer's election port refuses connections.
func (m *Member) PeerDown(id proto.ServerID) {
	m.absent.set(id, true)
	m.el.PeerDown(m.now(), id)
}

// LinkUp reports a link to the leader or from a learner. It replaces an older link of the same
// server.
func (m *Member) LinkUp(id proto.ServerID) {
	switch {
	case m.leader != nil:
		m.lastOwner--
		m.owners[id] = m.lastOwner
		m.leader.LinkUp(id)
	case m.phase == dialing && id == m.leaderID:
		m.phase = inRole
		m.learner = zab.NewLearner(m.learnerOptions(), m.now())
	case m.master != nil && id != m.leaderID:
		m.master.LinkUp(id)
	}
}

func (m *Member) learnerOptions() zab.LearnerOptions {
	o := zab.LearnerOptions{
		ID:            m.o.ID,
		Leader:        m.leaderID,
		Observer:      m.connectsAsObserver(),
		AcceptedEpoch: m.accepted,
		CurrentEpoch:  m.current,
		Last:          m.r.applied,
		Log:           m.log,
		Refetch:       m.needsSnapshot || m.Lost(),
		Timing:        m.o.Timing,
		Extensions:    m.localExtensions(),
		MaxBuffer:     m.o.MaxBuffer,
	}
	if m.o.Reconfig {
		o.ConfigVersion = m.committed.Version
	}
	return o
}

// LinkDown reports that a link is closed, or that none to the leader could be opened.
func (m *Member) LinkDown(id proto.ServerID, err error) {
	switch {
	case m.leader != nil:
		delete(m.owners, id)
		m.leader.LinkDown(id)
		if s := m.reconfig.nextRole; s != nil && s.leader == id && s.resignAt == 0 {
			s.resignAt = m.now() + m.o.Timing.Tick/2
		}
		m.resignIfReplaced()
	case m.learner != nil && id == m.leaderID:
		m.learner.LinkDown()
	case m.master != nil:
		m.master.LinkDown(id)
	case m.phase == dialing && id == m.leaderID:
		m.nextReady.role = &Role{State: proto.Looking, Err: err}
		m.prepareElection()
		m.noteRole() // the election may end at once, with the same leader
		m.scheduleElection()
	}
}

// Unreachable reports that the elected leader cannot be reached: it neither answers nor refuses.
func (m *Member) Unreachable(id proto.ServerID, err error) {
	m.el.Unreachable(m.now(), id)
	m.LinkDown(id, err)
}

// Recv handles a packet from a link. The member keeps the packet's data.
func (m *Member) Recv(from proto.ServerID, p proto.QuorumPacket) {
	m.peers.record(from, &p)
	m.LinkActive(from)
	switch {
	case m.hasOtherOrigin(&p):
		m.rejectStranger(from)
	case !m.mayJoin(from, &p):
		m.rejectLearner(from)
	case m.joinsNonMember(from, &p):
		m.closeLink(from, errNoMember)
	case p.Type == proto.PacketRenew:
		m.recvRenewal(from, p)
	case m.leader != nil:
		m.leader.Recv(from, p)
	case m.learner != nil && from == m.leaderID:
		if p.Type == proto.PacketLeaderInfo {
			m.requestRightKeys()
		}
		m.learner.Recv(p)
	case m.master != nil:
		m.master.Recv(from, p)
	}
}

// LogAnswer passes in the answer to a query about the log on disk.
func (m *Member) LogAnswer(q zab.LogQuery, a zab.LogAnswer) {
	switch {
	case m.leader != nil:
		m.leader.LogAnswer(q, a)
	case m.master != nil:
		m.master.LogAnswer(q, a)
	}
}

// NewLoader returns a loader for a snapshot from the leader.
func (m *Member) NewLoader() *Loader { return New(m.r.opt).Loader() }

// SnapshotLoaded passes in the snapshot that followed a SNAP packet with zxid z. After an error,
// the snapshot is not used.
func (m *Member) SnapshotLoaded(l *Loader, z proto.Zxid) error {
	if m.learner == nil {
		return nil
	}
	if store := m.r.kv.store; l.Etcd == nil && store != nil && !store.Empty() {
		return errWithoutEtcd
	}
	if err := m.checkReceivedKeys(l.Etcd); err != nil {
		return err
	}
	if err := l.Finish(z); err != nil {
		return err
	}
	m.incoming = l.r
	m.incoming.fuzzyUntil = unknownZxid // it may contain later transactions than its zxid says
	m.learner.SnapshotLoaded()
	return nil
}

// Staged returns the state that an InstallSnapshot write must make durable.
func (m *Member) Staged() *Image { return m.incoming.Image() }

// StagedTail returns the etcd transactions of that state that are not in its key space yet.
func (m *Member) StagedTail() []EtcdTxn { return m.incoming.EtcdTail() }

// Submit handles a client's request that must keep its place in its session's order; see
// [Replica.Submit].
func (m *Member) Submit(c *Conn, req *Request) {
	if req.Op == proto.OpReconfig {
		m.updatePlanner()
	}
	m.r.Submit(c, req)
}

// State returns the server's role, or Looking during elections.
func (m *Member) State() proto.PeerState { return m.el.State() }

// Serving reports whether clients are served by a leader or one of its learners.
func (m *Member) Serving() bool { return m.serving }

// ReadOnly reports whether clients are served only reads, because there is no leader.
func (m *Member) ReadOnly() bool { return m.readOnly }

// Leader returns the elected leader, or [proto.NoServer] during elections.
func (m *Member) Leader() proto.ServerID { return m.leaderID }

// Vote returns the server's vote.
func (m *Member) Vote() election.Vote { return m.el.Vote() }

// Epochs returns the accepted and the current epoch.
func (m *Member) Epochs() (accepted, current proto.Epoch) { return m.accepted, m.current }

// Config returns the configuration in force.
func (m *Member) Config() *quorum.Config { return m.committed }

// MaxBuffer returns the jute.maxbuffer that another server has reported, or 0.
func (m *Member) MaxBuffer(of proto.ServerID) int32 { return m.peers.maxBuffers[of] }

// Lost reports whether this server needs a leader's state before it may vote.
func (m *Member) Lost() bool { return m.lost || m.empty.abstains }

// LastSeen returns the last proposed configuration, or nil if that is in force.
func (m *Member) LastSeen() *quorum.Config { return m.lastSeen }

// Begin and End implement [Log]: the member proposes the transactions that its replica plans.
func (m *Member) Begin() []byte {
	const chunk, minFree = 64 << 10, 1 << 10
	if cap(m.arena)-len(m.arena) < minFree {
		m.arena = make([]byte, 0, chunk)
	}
	return m.arena[len(m.arena):len(m.arena):cap(m.arena)]
}

// End proposes a transaction. If the role has just ended, the transaction is lost, like others
// that the role has not committed.
func (m *Member) End(buf []byte, z proto.Zxid) {
	if len(buf) <= cap(m.arena)-len(m.arena) { // buf is still in the arena
		m.arena = m.arena[:len(m.arena)+len(buf)]
	}
	p := zab.Proposal{Txn: zab.Txn{Zxid: z, Data: buf}, Config: m.r.planner.ProposedConfig()}
	err := m.leader.Propose(p)
	if err != nil && !errors.Is(err, zab.ErrEnded) && !errors.Is(err, zab.ErrRollover) {
		// The planner and the leader disagree about this epoch.
		panic(fmt.Sprintf("proposal: %v", err))
	}
}
