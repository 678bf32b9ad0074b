package replica

import (
	"zebu/proto"
	"zebu/replica/internal/conns"
	"zebu/replica/internal/etcdcalls"
	"zebu/replica/internal/expiry"
	"zebu/replica/internal/reads"
	"zebu/replica/internal/reports"
	"zebu/replica/internal/state"
	"zebu/session"
	"zebu/watch"
	"zebu/zab"
	"zebu/znode"
)

// Log receives planned transactions in the order of their zxids; a storage batch is one. Begin
// returns a buffer to append a transaction to, and End completes the transaction.
type Log interface {
	Begin() []byte
	End(buf []byte, z proto.Zxid)
}

// mode is how the replica handles writes. On a member it follows the phase, in [Member.Deliver].
type mode uint8

const (
	idle       mode = iota // serves no clients
	leading                // plans them
	forwarding             // forwards them to the leader
	readOnly               // refuses them, because there is no leader
)

func (m mode) String() string {
	return [...]string{"idle", "leading", "forwarding", "read-only"}[m]
}

// Options configure a replica.
type Options struct {
	ServerID proto.ServerID
	// QuorumSync (zebu.sync.quorum) makes a sync wait until a quorum has confirmed the leader.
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

// Clock is the current time, which the caller passes in.
type Clock struct {
	Mono proto.Millis // monotonic: for session expiry
	Wall proto.Millis // since the Unix epoch: for transactions and stats
}

// Replica is the replicated state of one server, with its sessions, watches and unfinished writes.
type Replica struct {
	opt Options
	now Clock

	// The replicated state. It is the same on all servers that have applied the same zxid.
	state  state.Machine
	kv     *etcdcalls.Dispatcher
	orders appliedOrders
	// tail follows the state in the log of a member that does not serve; see tail.go.
	tail []zab.Txn
	// snapshotMayHideKeys is as in [Disk]. It matters only while a member lacks its keys.
	snapshotMayHideKeys bool

	// This server's clients.
	reader  reads.Reader
	conns   *conns.Table
	ids     *session.IDs
	reports reports.Collector

	// The service. Its end drops planning and uplink whole.
	mode       mode
	epochStart proto.Zxid // all transactions of earlier epochs are applied
	standalone bool       // no other server can lead
	planning   *planning  // nil unless the mode is leading
	uplink     uplink     // empty unless the mode is forwarding

	log      Log
	proposed proto.Zxid // last zxid planned
	pause    expiry.PauseDetector
	counts   Counts // without those that the state has

	// Memory for results that the caller gets.
	outputs []Output
	changes []TriggeredWatch
}

// exclusive is a replica that no other goroutine reads. Its fields hide those of the replica, and
// add the methods that change what readers see.
type exclusive struct {
	*Replica
	state state.Exclusive
	kv    etcdcalls.Exclusive
	conns conns.Exclusive
}

// locked says that the caller holds the state lock for writing. Only the entry points that the
// package comment names may call it. A test checks that.
func (r *Replica) locked() exclusive {
	return exclusive{
		Replica: r,
		state:   state.Exclusive{Machine: &r.state},
		kv:      etcdcalls.Exclusive{Dispatcher: r.kv},
		conns:   conns.Exclusive{Table: r.conns},
	}
}

// loading says that the replica has not started, and so has no readers yet. The same test checks
// its callers.
func (r *Replica) loading() exclusive { return r.locked() }

// Counts are totals since the start, for metrics.
type Counts struct {
	DigestMismatches int64
	ExpiredSessions  int64
	Transactions     int64 // applied, errors included
	FailedTxns       int64
	RemoteWrites     int64 // applied while serving, for clients of other servers
	EarlyCommits     int64 // applied before the leader's COMMIT had arrived
	Orphans          int64 // missing sessions whose ephemeral nodes Lead has deleted
}

// New returns a replica with an empty tree. To load a state, use [Replica.Loader] for a snapshot
// and [Replica.Replay] for transactions. Then call [Replica.Lead], or pass the replica to a
// [Member].
func New(opt Options) *Replica {
	r := &Replica{opt: opt}
	r.state = state.Machine{Tree: znode.New(opt.Znode), StrictDigest: opt.StrictDigest}
	r.reader = reads.Reader{State: &r.state, Watches: watch.New(), Options: opt.Znode}
	r.conns = conns.New(conns.Options{
		ServerID:     opt.ServerID,
		Tick:         opt.Tick,
		UpgradeLocal: opt.UpgradeLocal,
		Audit:        opt.Audit,
	}, &r.reader)
	r.kv = etcdcalls.New(etcdcalls.Options{
		Enabled:    opt.Etcd,
		Compaction: etcdcalls.Compaction(opt.Compact),
		Tick:       opt.Tick,
		SyncLimit:  opt.SyncLimit,
	}, &r.state, &r.reports)
	return r
}

// Advance passes in the time. An earlier monotonic time than before is ignored.
func (r *Replica) Advance(now Clock) {
	now.Mono = max(now.Mono, r.now.Mono)
	r.now = now
	r.conns.Advance(now.Mono)
	r.kv.Advance(now.Mono)
}

// LendLog sets the batch for the next planned transactions.
func (r *Replica) LendLog(l Log) { r.log = l }

// LendBuffer sets the buffer for replies and events, and removes all previous outputs.
func (r *Replica) LendBuffer(b []byte) {
	r.conns.LendBuffer(b)
	clear(r.outputs)
	r.outputs = r.outputs[:0]
}

// Outputs returns the outputs since LendBuffer, in order, and the buffer that they refer to.
func (r *Replica) Outputs() ([]Output, []byte) {
	all, buf := r.conns.Outputs()
	for i := len(r.outputs); i < len(all); i++ {
		o := &all[i]
		r.outputs = append(r.outputs, Output{
			Conn:   (*Conn)(o.Conn),
			Start:  o.Start,
			End:    o.End,
			Close:  o.Close,
			Reply:  o.Reply,
			Lost:   o.Lost,
			Xid:    o.Xid,
			Op:     o.Op,
			Err:    o.Err,
			At:     o.At,
			Zxid:   o.Zxid,
			Shared: o.Shared,
		})
	}
	return r.outputs, buf
}
