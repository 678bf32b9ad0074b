// Package replica composes the cores (the znode tree and its planner, sessions, watches and others)
// into the state machine of one server. It does no I/O, reads no clock and starts no goroutine. A
// server calls it from one loop and, under a lock, from the goroutines that read from clients. The
// simulator calls it from its event loop.
// This package is a part of the zebu server, and is not meant for other modules.
//
// Writes go through [Replica.Submit] and [Replica.Connect]. They plan a transaction and append it
// to the log batch that the caller lends. When that batch is durable and committed, the caller
// passes the same bytes to [Replica.Apply]. Reads go through [Replica.Read]. What is to be sent to
// clients is returned as bytes in a buffer that the caller lends, with a list of [Output].
//
// A [Member] adds elections and ZAB to a replica. Its example runs an ensemble of three.
//
// Locking is up to the caller. There are three groups of methods:
//
//   - Methods that only read the state, such as [Replica.Read] and the getters, may run
//     concurrently.
//   - Planning (Submit, Tick) changes nothing that the first group reads, so both may run at the
//     same time.
//   - All other methods need exclusive access to the state.
//
// Only one goroutine may plan and apply.
package replica

import (
	"zebu/proto"
	"zebu/session"
	"zebu/watch"
	"zebu/znode"
)

// Log receives planned transactions in the order of their zxids; a storage batch is one. Begin
// returns a buffer to append a transaction to, and End completes the transaction.
type Log interface {
	Begin() []byte
	End(buf []byte, z proto.Zxid)
}

// role is how the replica handles writes.
type role uint8

const (
	idle       role = iota // serves no clients
	leading                // plans them
	forwarding             // forwards them to the leader
	readOnly               // refuses them, because there is no leader
)

// Options configure a replica.
type Options struct {
	ServerID proto.ServerID
	// QuorumSync (zebu.sync.quorum) makes a sync wait for the commit of a later proposal.
	QuorumSync        bool
	Tick              proto.Millis // expiry granularity (tickTime)
	LocalSessions     bool         // localSessionsEnabled, in an ensemble
	UpgradeLocal      bool         // localSessionsUpgradingEnabled
	MinSessionTimeout int32        // milliseconds
	MaxSessionTimeout int32
	MaxNeverUsed      proto.Millis // znode.container.maxNeverUsedIntervalMs, 0 = never
	ReapInterval      proto.Millis // znode.container.checkIntervalMs
	ReapPerCheck      int          // most containers and TTL nodes removed after one check
	ReapPerMinute     int          // znode.container.maxPerMinute, 0 = all at once
	// StrictDigest makes a digest that differs from the log's an error. Otherwise it is only
	// counted.
	StrictDigest bool
	// Etcd says that there is an etcd key space, or that there will be one; see
	// [Replica.AttachEtcd].
	Etcd      bool
	AllEtcd   bool       // every server of the ensemble is known to have a key space
	SyncLimit int        // the ensemble's syncLimit, in ticks
	Compact   Compaction // automatic compaction of the etcd key space
	// Audit records ephemeral nodes that are deleted with their session (TakeEnded), and writes
	// whose connection is closed.
	Audit bool
	Znode znode.Options
	// MaxExpired limits the sessions that one call of Tick closes. 0 means no limit.
	MaxExpired int
}

// Compaction says how much history of the etcd key space is kept: that of a period, or a number of
// revisions, or everything if both are 0.
type Compaction struct {
	Period proto.Millis
	Keep   int64
}

// Clock is the current time, which the caller passes in.
type Clock struct {
	Mono proto.Millis // monotonic: for session expiry
	Wall proto.Millis // since the Unix epoch: for transactions and stats
}

// Replica is the replicated state of one server, with its sessions, watches and unfinished writes.
type Replica struct {
	opt    Options
	now    Clock
	counts Counts

	// The replicated state. It is the same on all servers that have applied the same zxid.
	applied proto.Zxid // last zxid applied
	tree    *znode.Tree
	table   session.Table
	kv      keySpace // also has this server's calls of the etcd API

	keeperWrites bool // every voter can plan Keeper's writes; see [Member.updateKeeperFlags]

	// Checks of the tree's digest.
	digests digestRing
	// digestError is set if the snapshot's digest was wrong. It is cleared when a transaction's
	// digest is right.
	digestError error
	loadedAt    proto.Zxid // zxid of the snapshot from which the tree was loaded
	fuzzyUntil  proto.Zxid // while replaying: the snapshot may contain effects up to here

	// The role.
	role       role
	epochStart proto.Zxid // all transactions of earlier epochs are applied
	standalone bool       // a standalone server: no other server can lead
	// transferInProgress means that the leader transfers leadership. Planned transactions may never
	// be proposed.
	transferInProgress bool

	// Writes that are not applied yet.
	planner        *znode.Planner
	log            Log
	proposed       proto.Zxid // last zxid planned
	pending        pendingQueue
	leaderRequests leaderRequests // only a learner has any
	// barrier is the transaction that syncs wait for. It was planned since the last
	// [Replica.EndBatch]; 0 means that there is none.
	barrier proto.Zxid

	// The beginning and end of sessions, and the removal of containers and TTL nodes.
	ids               *session.IDs
	tracker           *session.Tracker
	locals            *session.Tracker // tracks local sessions; nil if there are none
	past              pastSessions     // a leader keeps them if there are local sessions
	reap              reaper
	lastTick          proto.Millis // last call of Tick
	expiryPausedUntil proto.Millis // nothing expires before this time

	// This server's clients.
	conns     []*Conn // by slot; nil = free
	free      []watch.ConnID
	paceUntil proto.Millis   // see ephemeralpace.go
	unswept   []watch.ConnID // slots that are not free yet; see sweep.go
	bySession map[proto.SessionID]*Conn
	watches   *watch.Registry
	runnable  []*Conn // have queued reads that can run
	// newRevalidations are clients that wait until this server is confirmed as the leader.
	newRevalidations []pendingRevalidation

	// Clients that stay connected between two roles, and the leases of their sessions.
	keepsClients    bool // see [MemberOptions].FastFailover
	suspension      suspension
	revalidateLater []revalidation // wait for the next leader
	senders         []*Conn        // have kept requests that can be sent now
	holders         []*Conn        // may have held output
	bodies          []byte         // see keepBody
	claims          uint16         // counts the claims
	leases          leases

	// Outputs that the caller takes.
	buf       []byte
	out       []Output
	ended     []Ended
	triggered []TriggeredWatch
	postponed []TriggeredWatch // become triggered when service begins
	ttlCounts znode.TTLCounts
	endings   endings

	// Memory that is reused, to avoid allocations for each request.
	request  znode.Request
	res      znode.Result
	watchers []watch.ConnID
	due      []proto.SessionID
}

// TriggeredWatch is a change, with the number of watches that it has triggered.
type TriggeredWatch struct {
	Type    proto.EventType // 0 if only the access control list has changed
	Path    string          // may point into the transaction
	Size    int             // the bytes of data that were written
	Watches int
}

// Ended is an ephemeral node that was deleted because its session ended.
type Ended struct {
	Session proto.SessionID
	Path    string
}

// Counts are totals since the start, for metrics.
type Counts struct {
	DigestMismatches int64
	ExpiredSessions  int64
	Transactions     int64 // applied, errors included
	FailedTxns       int64
	RemoteWrites     int64 // applied while serving, for clients of other servers
	Orphans          int64 // missing sessions whose ephemeral nodes Lead has deleted
}

// New returns a replica with an empty tree. To load a state, use [Replica.Loader] for a snapshot
// and [Replica.Replay] for transactions. Then call [Replica.Lead], or pass the replica to a
// [Member].
func New(opt Options) *Replica {
	return &Replica{
		opt:       opt,
		bySession: map[proto.SessionID]*Conn{},
		watches:   watch.New(),
		tree:      znode.New(opt.Znode),
	}
}

// Advance passes in the time. An earlier monotonic time than before is ignored.
func (r *Replica) Advance(now Clock) {
	now.Mono = max(now.Mono, r.now.Mono)
	r.now = now
}

// LendLog sets the batch for the next planned transactions.
func (r *Replica) LendLog(l Log) { r.log = l }

// LendBuffer sets the buffer for replies and events, and removes all previous outputs.
func (r *Replica) LendBuffer(b []byte) {
	r.buf = b
	clear(r.out)
	r.out = r.out[:0]
}

// Outputs returns the outputs since LendBuffer, in order, and the buffer that they refer to.
func (r *Replica) Outputs() ([]Output, []byte) { return r.out, r.buf }

// Applied returns the zxid of the newest transaction in the tree.
func (r *Replica) Applied() proto.Zxid { return r.applied }

// Proposed returns the zxid of the newest planned transaction.
func (r *Replica) Proposed() proto.Zxid { return r.proposed }

// Tree returns the tree. The caller must hold the state lock while it uses it.
func (r *Replica) Tree() *znode.Tree { return r.tree }

// Sessions returns the committed sessions.
func (r *Replica) Sessions() *session.Table { return &r.table }

// Tracker returns the expiry tracker.
func (r *Replica) Tracker() *session.Tracker { return r.tracker }

// LocalSessions returns the number of local sessions. Planning changes it, so only the goroutine
// that plans may call this.
func (r *Replica) LocalSessions() int {
	if r.locals == nil {
		return 0
	}
	return r.locals.Len()
}

// Watches returns the watch registry. To register watches, the caller needs a separate lock besides
// the state's read lock.
func (r *Replica) Watches() *watch.Registry { return r.watches }

// Conns yields every connection with a session, in the order of their slots. yield must not connect
// or disconnect any.
func (r *Replica) Conns(yield func(*Conn) bool) {
	for _, c := range r.conns {
		if c != nil && !yield(c) {
			return
		}
	}
}

// ConnOf returns the connection in the given slot, or nil if the slot is free.
func (r *Replica) ConnOf(id watch.ConnID) *Conn {
	if int(id) >= len(r.conns) {
		return nil
	}
	return r.conns[id]
}

// Counts returns the totals.
func (r *Replica) Counts() Counts { return r.counts }

// Outstanding returns the number of writes that are planned but not applied.
func (r *Replica) Outstanding() int { return r.pending.len() }

// TakeTTLCounts returns how many nodes with a TTL were created and deleted since the last call.
func (r *Replica) TakeTTLCounts() znode.TTLCounts {
	counts := r.ttlCounts
	r.ttlCounts = znode.TTLCounts{}
	return counts
}
