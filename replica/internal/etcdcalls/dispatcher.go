// Package etcdcalls connects the etcd key space to the replicated log, and tracks the pending calls
// of the etcd API. Package mvcc evaluates transactions. This package decides when mvcc gets them,
// what is proposed, and when a call completes.
//
// It proposes and sends nothing itself. The caller takes an [Output] after each input.
package etcdcalls

import (
	"errors"
	"fmt"
	"slices"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica/internal/reports"
	"zebu/replica/internal/state"
)

// EtcdTxn is a transaction of the etcd API.
type EtcdTxn struct {
	Zxid   proto.Zxid
	Record []byte // the write, encoded by package mvcc
}

// waitingTxn is an etcd transaction that is not known to be committed.
type waitingTxn struct {
	EtcdTxn
	session proto.SessionID
	cxid    int32
}

// Compaction says how many old revisions of the etcd keys automatic compaction keeps. If both
// fields are 0, it is off.
type Compaction struct {
	Period proto.Millis // keep the revisions of this recent period
	Keep   int64        // keep this many revisions; used only if Period is 0
}

// Options configure a dispatcher.
type Options struct {
	Enabled    bool // the etcd API is configured, even if no store is attached yet
	Compaction Compaction
	Tick       proto.Millis // tickTime
	SyncLimit  int          // syncLimit, in ticks; the lease margin depends on it
}

// Dispatcher passes committed etcd transactions to the store (the key space), and their results to
// the pending calls.
//
// The store gets only committed transactions, because it is on disk and cannot be rolled back.
// Transactions that are replayed from the log, or received during synchronisation, wait in memory
// until the server serves. By then the whole history is committed.
type Dispatcher struct {
	opt     Options
	state   *state.Machine
	reports *reports.Collector
	now     proto.Millis

	// store holds the etcd key space. It is nil on a server without one, and until Attach or Load.
	store            *mvcc.Store
	hub              *mvcc.Hub         // the etcd watches
	autoCompact      *mvcc.AutoCompact // nil if automatic compaction is off
	waiting          []waitingTxn      // not applied, because they may not be committed
	storeZxid        proto.Zxid        // the store already has all transactions up to this zxid
	storeZxidMissing bool              // the history lacks storeZxid, so the store is not from it
	used             bool              // the history or the store has etcd data
	behind           bool              // a snapshot has made the store older; see Behind
	leaseCounts      LeaseCounts
	margin           leaseMargin // by how much a new leader extends leases

	writes    pendingWrites
	service   *service // the current role's state; nil while the server does not serve
	url       string   // where clients reach this server's etcd API, "" if unknown
	lastAskID int64    // the id of the last ASK request to a leader

	out            Output  // for TakeOutput
	done           []*Call // completed calls of this server, for TakeCalls
	remoteDone     []*Call // completed calls of learners, for TakeRemoteAnswers
	watchResponses []mvcc.WatchResponse
}

// Exclusive is a [Dispatcher] with the methods that change the etcd keys. Its caller must hold the
// state lock for writing, unless the store has no readers yet.
type Exclusive struct{ *Dispatcher }

// New returns a dispatcher without a store.
func New(opt Options, s *state.Machine, r *reports.Collector) *Dispatcher {
	return &Dispatcher{opt: opt, state: s, reports: r, margin: newLeaseMargin(opt)}
}

// Advance sets the current monotonic time.
func (d *Dispatcher) Advance(now proto.Millis) { d.now = now }

// Attach sets the store at startup. It must be at least as new as the tree's snapshot.
func (x Exclusive) Attach(store *mvcc.Store) {
	x.store, x.hub = store, mvcc.NewHub(store.Revision())
	x.used = x.used || !store.Empty()
	x.startAutoCompact()
}

// Load sets the store that came with a snapshot, once the snapshot's tree has been loaded.
func (x Exclusive) Load(store *mvcc.Store) {
	store.Advance(x.state.Applied)
	x.store = store
	x.used = !store.Empty()
}

// startAutoCompact starts automatic compaction if it is configured and not running yet.
func (d *Dispatcher) startAutoCompact() {
	o := d.opt.Compaction
	switch {
	case d.autoCompact != nil || d.store == nil:
		return
	case o.Period > 0:
		d.autoCompact = mvcc.CompactByTime(d.now, o.Period)
	case o.Keep > 0:
		d.autoCompact = mvcc.CompactByRevision(d.now, o.Keep)
	}
}

// Store returns the etcd key space, or nil if the server has none.
func (d *Dispatcher) Store() *mvcc.Store { return d.store }

// Hub returns the etcd watches, or nil if there is no store.
func (d *Dispatcher) Hub() *mvcc.Hub { return d.hub }

// Used reports whether the etcd API has been used for a write: the history has an etcd transaction,
// or the store is not empty.
func (d *Dispatcher) Used() bool { return d.used }

// MarkUsed records that the history has an etcd transaction, even if it is not applied yet.
func (d *Dispatcher) MarkUsed() { d.used = true }

// SetStoreZxid records that the store already contains the transactions up to z, so that replaying
// the log does not apply them to it again. Call it before the replay.
func (d *Dispatcher) SetStoreZxid(z proto.Zxid) { d.storeZxid, d.storeZxidMissing = z, false }

// HistoryCoversStore reports whether the history contains the zxid that was passed to
// [Dispatcher.SetStoreZxid]. Otherwise the key space has transactions that this history lacks.
func (d *Dispatcher) HistoryCoversStore() bool {
	return d.storeZxid <= d.state.Applied && !d.storeZxidMissing
}

// Applied returns the last zxid that the store contains, or 0 if there is no store.
func (d *Dispatcher) Applied() proto.Zxid {
	if d.store == nil {
		return 0
	}
	return d.store.Applied()
}

// Waiting returns the number of etcd transactions in the history that are not known to be
// committed.
func (d *Dispatcher) Waiting() int { return len(d.waiting) }

// Tail returns the etcd transactions that are not known to be committed. A snapshot must include
// them, because the store does not contain them yet.
func (d *Dispatcher) Tail() (tail []EtcdTxn) {
	for i := range d.waiting {
		tail = append(tail, d.waiting[i].EtcdTxn)
	}
	return tail
}

// Behind reports whether the key space is temporarily older than it was before. That happens if a
// leader's snapshot brings an older store, and the later transactions separately. Until those are
// applied, the keys must not be read, because a read may already have a later read index.
func (d *Dispatcher) Behind() bool { return d.behind }

// ApplyWaiting applies up to n of the waiting etcd transactions, which must now be known to be
// committed. It stops early after a transaction that leaves [Dispatcher.HasLargeBatch] true.
func (x Exclusive) ApplyWaiting(n int) error {
	if x.store == nil {
		return nil
	}
	n = min(n, len(x.waiting))
	for i := range x.waiting[:n] {
		w := &x.waiting[i]
		res, err := x.evaluate(w.Zxid, w.Record, x.findWrite(w.session, w.cxid))
		if err != nil {
			return err
		}
		if c := x.takeWrite(w.session, w.cxid); c != nil {
			c.Result = res
			x.Finish(c, nil)
		}
		w.Record = nil
		if x.HasLargeBatch() {
			n = i + 1
			break
		}
	}
	x.waiting = x.waiting[n:]
	if len(x.waiting) == 0 {
		x.waiting, x.behind = nil, false
		x.store.Advance(x.state.Applied)
	}
	return nil
}

// evaluate applies a committed transaction to the store, and sends its events to the watches.
// c is the call that waits for it, or nil.
func (x Exclusive) evaluate(zxid proto.Zxid, record []byte, c *Call) (mvcc.Result, error) {
	before := x.store.NumLeases()
	res, err := x.applyToStore(c, zxid, record)
	if err != nil {
		return res, err
	}
	if more := int64(x.store.NumLeases() - before); more > 0 {
		x.leaseCounts.Granted += more
	} else {
		x.leaseCounts.Revoked -= more
	}
	responses, err := x.hub.Publish(res.Revision, res.Events, x.store)
	if err != nil {
		return res, fmt.Errorf("apply %v: %w", zxid, err)
	}
	x.watchResponses = append(x.watchResponses, responses...)
	return res, nil
}

// applyToStore applies a record to the store. It reads the values for a response only if there is a
// waiting call c, and leaves that to c's Caller if it has one.
func (x Exclusive) applyToStore(c *Call, zxid proto.Zxid, record []byte) (mvcc.Result, error) {
	if c == nil {
		return x.store.Replay(zxid, record)
	}
	if c.Caller == nil {
		return x.store.Apply(zxid, record)
	}
	result, values, err := x.store.StartApply(zxid, record)
	if values != nil {
		c.Caller.ReadLater(values)
	}
	return result, err
}

// largeBatchBytes is the size, in bytes, above which the store's pending changes should be written
// to the storage.
const largeBatchBytes = 4 << 20

// HasLargeBatch reports whether the store's unwritten changes are so large that the caller should
// pass them to the storage before it applies more transactions. Small transactions can cause large
// changes, because a put can copy an existing value.
func (d *Dispatcher) HasLargeBatch() bool {
	if d.store == nil {
		return false
	}
	_, bytes := d.store.BatchSize()
	return bytes > largeBatchBytes
}

// Apply passes the transaction that was just applied to the tree on to the etcd store, and
// completes the calls that waited for it. previous is the zxid of the preceding transaction. If an
// etcd transaction is not known to be committed, or the server is not serving, it waits in memory
// for [Exclusive.ApplyWaiting].
func (x Exclusive) Apply(hdr *proto.TxnHeader, previous proto.Zxid, committed bool) error {
	// Detect a history that skips storeZxid. A zxid with counter 0 only marks the start of an
	// epoch, so no transaction has it.
	if previous < x.storeZxid && x.storeZxid < hdr.Zxid && x.storeZxid.Counter() != 0 {
		x.storeZxidMissing = true
	}
	isEtcd := hdr.Type == proto.OpEtcd
	if isEtcd && !x.opt.Enabled {
		return fmt.Errorf("apply %v: it is an etcd transaction: set etcd.clientPort, as on the "+
			"other servers", hdr.Zxid)
	}
	x.used = x.used || isEtcd
	if !committed || x.service == nil {
		x.postpone(hdr)
		x.failRefusedWrite(hdr)
		return nil
	}
	var res mvcc.Result
	switch record := x.state.Result.Record; {
	case x.store == nil:
		x.postpone(hdr)
	case !isEtcd:
		x.store.Advance(hdr.Zxid)
	default:
		var err error
		c := x.findWrite(hdr.ClientID, hdr.Cxid)
		if res, err = x.evaluate(hdr.Zxid, record, c); err != nil {
			return err
		}
		if err := x.updateLessor(record, res.Err); err != nil {
			return err
		}
	}
	x.answerWrite(hdr, &res)
	x.finishCallsUpToApplied()
	return nil
}

// postpone keeps an etcd transaction for [Exclusive.ApplyWaiting], unless the store has it already.
func (x Exclusive) postpone(hdr *proto.TxnHeader) {
	if hdr.Type == proto.OpEtcd && hdr.Zxid > x.storeZxid {
		txn := EtcdTxn{hdr.Zxid, slices.Clone(x.state.Result.Record)}
		x.waiting = append(x.waiting, waitingTxn{txn, hdr.ClientID, hdr.Cxid})
	}
}

// Replace updates the key space after this replica has adopted the tree of another, whose
// dispatcher is o. After a leader's snapshot, o has a store, which Replace adopts. After a log
// truncation, o has none, and Replace only drops the waiting transactions that were truncated.
func (x Exclusive) Replace(o *Dispatcher) {
	x.used = x.used || o.used
	x.SetStoreZxid(0)
	if o.store == nil {
		truncated := func(t waitingTxn) bool { return t.Zxid > x.state.Applied }
		x.waiting = slices.DeleteFunc(x.waiting, truncated)
		return
	}
	x.failWrites(mvcc.ErrUnknown)
	if x.store != nil && len(o.waiting) > 0 && o.waiting[0].Zxid <= x.store.Applied() {
		x.behind = true
	}
	x.store, x.waiting = o.store, o.waiting
	if x.hub == nil {
		x.hub = mvcc.NewHub(o.store.Revision())
	}
	x.hub.Reset(o.store.Revision())
	x.startAutoCompact()
}

// TakeWatchResponses returns the messages to watch streams since the last call, in order.
func (d *Dispatcher) TakeWatchResponses() []mvcc.WatchResponse {
	taken := d.watchResponses
	d.watchResponses = nil
	return taken
}

// CheckInvariants checks that the key space and the pending calls are consistent with the replica.
// reached is the tree's last zxid, or the start of the current epoch if that is later.
func (d *Dispatcher) CheckInvariants(hasLeader bool, reached proto.Zxid) error {
	switch {
	case d.service == nil:
		return nil
	case !hasLeader:
		return errors.New("an etcd call may wait for a role that has ended")
	case d.store != nil && len(d.waiting) > 0:
		return errors.New("the replica serves, but its key space lacks transactions")
	case d.Applied() > reached:
		return fmt.Errorf("the key space has %v, the tree only %v", d.Applied(), d.state.Applied)
	}
	return nil
}
