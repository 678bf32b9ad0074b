// Package etcdcalls has the etcd key space beside the tree, and the calls of the etcd API that have
// no answer yet. Package mvcc evaluates transactions. This package decides when it gets them, what
// is proposed, and when a call is answered.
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
	Record []byte // see package mvcc
}

// waitingTxn is an etcd transaction that is not known to be committed.
type waitingTxn struct {
	EtcdTxn
	session proto.SessionID
	cxid    int32
}

// Compaction says how much history of the etcd key space is kept: that of a period, or a number of
// revisions, or everything if both are 0.
type Compaction struct {
	Period proto.Millis
	Keep   int64
}

// Options configure a dispatcher.
type Options struct {
	Enabled    bool // there is a store, or there will be one
	Compaction Compaction
	Tick       proto.Millis
	SyncLimit  int // in ticks
}

// Dispatcher passes committed etcd transactions to the store, and their results to the open calls.
//
// The store gets only committed transactions, because it is on disk and cannot be rolled back.
// Transactions that are replayed from the log, or received at a synchronisation, wait until service
// begins. By then everything in the history is committed.
type Dispatcher struct {
	opt     Options
	state   *state.Machine
	reports *reports.Collector
	now     proto.Millis

	// nil on a server without etcd keys, and in a state that is being loaded
	store       *mvcc.Store
	hub         *mvcc.Hub
	compact     *mvcc.AutoCompact // nil if automatic compaction is off
	waiting     []waitingTxn
	seen        proto.Zxid // the store has all transactions up to here, so they need not wait
	skipped     bool       // the history has passed seen without a transaction of that zxid
	used        bool       // there has been an etcd transaction, or the store is not empty
	behind      bool       // see [Dispatcher.Behind]
	leaseCounts LeaseCounts
	margin      leaseMargin

	writes  openWrites
	service *service // nil unless the server has a leader, or is one
	url     string   // where clients reach this server's etcd API, "" if unknown
	lastAsk int64    // numbers the questions to leaders

	out            Output
	done           []*Call
	remoteResults  []*Call // finished calls of other servers
	watchResponses []mvcc.WatchResponse
}

// Exclusive is a dispatcher whose user holds the state lock for writing, or whose store has no
// readers yet. It has all methods that change the keys.
type Exclusive struct{ *Dispatcher }

// New returns a dispatcher without a store.
func New(opt Options, s *state.Machine, r *reports.Collector) *Dispatcher {
	return &Dispatcher{opt: opt, state: s, reports: r, margin: newLeaseMargin(opt)}
}

// Advance passes in the monotonic time.
func (d *Dispatcher) Advance(now proto.Millis) { d.now = now }

// Attach gives the key space its store, which must contain at least what is in the snapshot.
func (x Exclusive) Attach(store *mvcc.Store) {
	x.store, x.hub = store, mvcc.NewHub(store.Revision())
	x.used = x.used || !store.Empty()
	x.startAutoCompact()
}

// Load gives the key space of a state that is being loaded the store that came with its snapshot.
func (x Exclusive) Load(store *mvcc.Store) {
	store.Advance(x.state.Applied)
	x.store = store
	x.used = !store.Empty()
}

// startAutoCompact starts automatic compaction if it is configured and not running yet.
func (d *Dispatcher) startAutoCompact() {
	o := d.opt.Compaction
	switch {
	case d.compact != nil || d.store == nil:
		return
	case o.Period > 0:
		d.compact = mvcc.CompactByTime(d.now, o.Period)
	case o.Keep > 0:
		d.compact = mvcc.CompactByRevision(d.now, o.Keep)
	}
}

// Store returns the store, or nil.
func (d *Dispatcher) Store() *mvcc.Store { return d.store }

// Hub returns the watches, or nil if there is no store.
func (d *Dispatcher) Hub() *mvcc.Hub { return d.hub }

// Used reports whether the history has an etcd transaction, or the store is not empty.
func (d *Dispatcher) Used() bool { return d.used }

// MarkUsed records that an etcd transaction has been planned.
func (d *Dispatcher) MarkUsed() { d.used = true }

// SetSeen sets the zxid up to which the store has applied the log, before anything is replayed.
func (d *Dispatcher) SetSeen(z proto.Zxid) { d.seen, d.skipped = z, false }

// Fits reports whether the history contains the zxid that was passed to [Dispatcher.SetSeen].
// Otherwise the key space has transactions that this history lacks.
func (d *Dispatcher) Fits() bool { return d.seen <= d.state.Applied && !d.skipped }

// Applied returns the last zxid that the key space contains, or 0 if there is none.
func (d *Dispatcher) Applied() proto.Zxid {
	if d.store == nil {
		return 0
	}
	return d.store.Applied()
}

// Waiting returns the number of etcd transactions in the history that are not known to be
// committed.
func (d *Dispatcher) Waiting() int { return len(d.waiting) }

// Tail returns the transactions that [Dispatcher.Waiting] counts. A snapshot needs them,
// because they are not in the store.
func (d *Dispatcher) Tail() (tail []EtcdTxn) {
	for i := range d.waiting {
		tail = append(tail, d.waiting[i].EtcdTxn)
	}
	return tail
}

// Behind reports whether the key space lacks transactions that it has had before. That happens
// if a snapshot from a new leader has them only in its tail, and lasts until service begins. The
// keys must not be read meanwhile: a read may have got its read index before.
func (d *Dispatcher) Behind() bool { return d.behind }

// Confirm applies up to n of the waiting etcd transactions. It stops early, after at least one, if
// there is a large batch. The history must be known to be committed.
func (x Exclusive) Confirm(n int) error {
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
	res, err := x.applyFor(c, zxid, record)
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

// laterReader is the Handle of a call whose caller completes the response outside the loop; see
// [mvcc.Store.StartApply].
type laterReader interface{ ReadLater(*mvcc.Values) }

// applyFor applies a record, and reads no more for the response than the call needs.
func (x Exclusive) applyFor(c *Call, zxid proto.Zxid, record []byte) (mvcc.Result, error) {
	if c == nil {
		return x.store.Replay(zxid, record)
	}
	caller, ok := c.Handle.(laterReader)
	if !ok {
		return x.store.Apply(zxid, record)
	}
	result, values, err := x.store.StartApply(zxid, record)
	if values != nil {
		caller.ReadLater(values)
	}
	return result, err
}

// largeBatch is the size of the changes from which the caller should pass them to the storage.
const largeBatch = 4 << 20

// HasLargeBatch reports whether the caller should take the store's changes before it applies more.
// Their size does not follow from that of the transactions: a put can copy a value.
func (d *Dispatcher) HasLargeBatch() bool {
	if d.store == nil {
		return false
	}
	_, bytes := d.store.BatchSize()
	return bytes > largeBatch
}

// Apply handles the transaction that the tree has just got, and answers the calls that have waited
// for it. previous is the zxid before it. An etcd transaction waits in memory unless the server
// serves, and the transaction is known to be committed.
func (x Exclusive) Apply(hdr *proto.TxnHeader, previous proto.Zxid, committed bool) error {
	// No transaction has the zxid at which an epoch begins.
	if previous < x.seen && x.seen < hdr.Zxid && x.seen.Counter() != 0 {
		x.skipped = true
	}
	isEtcd := hdr.Type == proto.OpEtcd
	if isEtcd && !x.opt.Enabled {
		return fmt.Errorf("apply %v: it is an etcd transaction: set etcd.clientPort, as on the "+
			"other servers", hdr.Zxid)
	}
	x.used = x.used || isEtcd
	if !committed || x.service == nil {
		x.postpone(hdr)
		x.endRefusedWrite(hdr)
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
		if res, err = x.evaluate(hdr.Zxid, record, x.findWrite(hdr.ClientID, hdr.Cxid)); err != nil {
			return err
		}
		if err := x.updateLessor(record, res.Err); err != nil {
			return err
		}
	}
	x.answerWrite(hdr, &res)
	x.finishAppliedReads()
	return nil
}

// postpone keeps an etcd transaction for [Exclusive.Confirm], unless the store has it already.
func (x Exclusive) postpone(hdr *proto.TxnHeader) {
	if hdr.Type == proto.OpEtcd && hdr.Zxid > x.seen {
		txn := EtcdTxn{hdr.Zxid, slices.Clone(x.state.Result.Record)}
		x.waiting = append(x.waiting, waitingTxn{txn, hdr.ClientID, hdr.Cxid})
	}
}

// Replace takes over the key space of another state, after the tree has been replaced by that
// state's. A state from a leader's snapshot has its own store. A state that was read again from
// disk has none: it is an earlier state of this server, so only the later transactions are dropped.
func (x Exclusive) Replace(o *Dispatcher) {
	x.used = x.used || o.used
	x.SetSeen(0)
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

// CheckInvariants checks the key space between two inputs. reached is the last zxid of the tree, or
// the beginning of the epoch.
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
