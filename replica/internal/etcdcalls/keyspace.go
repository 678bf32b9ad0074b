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

// Options configure a key space.
type Options struct {
	Enabled    bool // there is a store, or there will be one
	Compaction Compaction
	Tick       proto.Millis
	SyncLimit  int // in ticks
}

// KeySpace contains only committed transactions, because it is stored on disk and cannot be rolled
// back. Transactions that are replayed from the log, or received at a synchronisation, wait until
// service begins. By then everything in the history is committed.
type KeySpace struct {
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
	behind      bool       // see [KeySpace.Behind]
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

// New returns a key space without a store.
func New(opt Options, s *state.Machine, r *reports.Collector) *KeySpace {
	return &KeySpace{opt: opt, state: s, reports: r, margin: newLeaseMargin(opt)}
}

// Advance passes in the monotonic time.
func (k *KeySpace) Advance(now proto.Millis) { k.now = now }

// Attach gives the key space its store, which must contain at least what is in the snapshot.
func (k *KeySpace) Attach(store *mvcc.Store) {
	k.store, k.hub = store, mvcc.NewHub(store.Revision())
	k.used = k.used || !store.Empty()
	k.startAutoCompact()
}

// Load gives the key space of a state that is being loaded the store that came with its snapshot.
func (k *KeySpace) Load(store *mvcc.Store) {
	store.Advance(k.state.Applied)
	k.store = store
	k.used = !store.Empty()
}

// startAutoCompact starts automatic compaction if it is configured and not running yet.
func (k *KeySpace) startAutoCompact() {
	o := k.opt.Compaction
	switch {
	case k.compact != nil || k.store == nil:
		return
	case o.Period > 0:
		k.compact = mvcc.CompactByTime(k.now, o.Period)
	case o.Keep > 0:
		k.compact = mvcc.CompactByRevision(k.now, o.Keep)
	}
}

// Store returns the store, or nil.
func (k *KeySpace) Store() *mvcc.Store { return k.store }

// Hub returns the watches, or nil if there is no store.
func (k *KeySpace) Hub() *mvcc.Hub { return k.hub }

// Used reports whether the history has an etcd transaction, or the store is not empty.
func (k *KeySpace) Used() bool { return k.used }

// MarkUsed records that an etcd transaction has been planned.
func (k *KeySpace) MarkUsed() { k.used = true }

// SetSeen sets the zxid up to which the store has applied the log, before anything is replayed.
func (k *KeySpace) SetSeen(z proto.Zxid) { k.seen, k.skipped = z, false }

// Fits reports whether the history contains the zxid that was passed to [KeySpace.SetSeen].
// Otherwise the key space has transactions that this history lacks.
func (k *KeySpace) Fits() bool { return k.seen <= k.state.Applied && !k.skipped }

// Applied returns the last zxid that the key space contains, or 0 if there is none.
func (k *KeySpace) Applied() proto.Zxid {
	if k.store == nil {
		return 0
	}
	return k.store.Applied()
}

// Waiting returns the number of etcd transactions in the history that are not known to be
// committed.
func (k *KeySpace) Waiting() int { return len(k.waiting) }

// Tail returns the transactions that [KeySpace.Waiting] counts. A snapshot needs them,
// because they are not in the store.
func (k *KeySpace) Tail() (tail []EtcdTxn) {
	for i := range k.waiting {
		tail = append(tail, k.waiting[i].EtcdTxn)
	}
	return tail
}

// Behind reports whether the key space lacks transactions that it has had before. That happens
// if a snapshot from a new leader has them only in its tail, and lasts until service begins. The
// keys must not be read meanwhile: a read may have got its read index before.
func (k *KeySpace) Behind() bool { return k.behind }

// Confirm applies up to n of the waiting etcd transactions. The history must be known to be
// committed.
func (k *KeySpace) Confirm(n int) error {
	if k.store == nil {
		return nil
	}
	n = min(n, len(k.waiting))
	for i := range k.waiting[:n] {
		w := &k.waiting[i]
		res, err := k.evaluate(w.Zxid, w.Record)
		if err != nil {
			return err
		}
		if c := k.takeWrite(w.session, w.cxid); c != nil {
			c.Result = res
			k.Finish(c, nil)
		}
		w.Record = nil
	}
	k.waiting = k.waiting[n:]
	if len(k.waiting) == 0 {
		k.waiting, k.behind = nil, false
		k.store.Advance(k.state.Applied)
	}
	return nil
}

// evaluate applies a committed transaction to the store, and sends its events to the watches.
func (k *KeySpace) evaluate(zxid proto.Zxid, record []byte) (mvcc.Result, error) {
	before := k.store.NumLeases()
	res, err := k.store.Apply(zxid, record)
	if err != nil {
		return res, err
	}
	if more := int64(k.store.NumLeases() - before); more > 0 {
		k.leaseCounts.Granted += more
	} else {
		k.leaseCounts.Revoked -= more
	}
	responses, err := k.hub.Publish(res.Revision, res.Events, k.store)
	if err != nil {
		return res, fmt.Errorf("apply %v: %w", zxid, err)
	}
	k.watchResponses = append(k.watchResponses, responses...)
	return res, nil
}

// Apply handles the transaction that the tree has just got, and answers the calls that have waited
// for it. previous is the zxid before it. An etcd transaction waits in memory unless the server
// serves, and the transaction is known to be committed.
func (k *KeySpace) Apply(hdr *proto.TxnHeader, previous proto.Zxid, committed bool) error {
	// No transaction has the zxid at which an epoch begins.
	if previous < k.seen && k.seen < hdr.Zxid && k.seen.Counter() != 0 {
		k.skipped = true
	}
	isEtcd := hdr.Type == proto.OpEtcd
	if isEtcd && !k.opt.Enabled {
		return fmt.Errorf("apply %v: it is an etcd transaction: set etcd.clientPort, as on the "+
			"other servers", hdr.Zxid)
	}
	k.used = k.used || isEtcd
	if !committed || k.service == nil {
		k.postpone(hdr)
		return nil
	}
	var res mvcc.Result
	switch record := k.state.Result.Record; {
	case k.store == nil:
		k.postpone(hdr)
	case !isEtcd:
		k.store.Advance(hdr.Zxid)
	default:
		var err error
		if res, err = k.evaluate(hdr.Zxid, record); err != nil {
			return err
		}
		if err := k.updateLessor(record, res.Err); err != nil {
			return err
		}
	}
	k.answerWrite(hdr, &res)
	k.finishAppliedReads()
	return nil
}

// postpone keeps an etcd transaction for [KeySpace.Confirm], unless the store has it already.
func (k *KeySpace) postpone(hdr *proto.TxnHeader) {
	if hdr.Type == proto.OpEtcd && hdr.Zxid > k.seen {
		txn := EtcdTxn{hdr.Zxid, slices.Clone(k.state.Result.Record)}
		k.waiting = append(k.waiting, waitingTxn{txn, hdr.ClientID, hdr.Cxid})
	}
}

// Replace takes over the key space of another state, after the tree has been replaced by that
// state's. A state from a leader's snapshot has its own store. A state that was read again from
// disk has none: it is an earlier state of this server, so only the later transactions are dropped.
func (k *KeySpace) Replace(o *KeySpace) {
	k.used = k.used || o.used
	k.SetSeen(0)
	if o.store == nil {
		truncated := func(t waitingTxn) bool { return t.Zxid > k.state.Applied }
		k.waiting = slices.DeleteFunc(k.waiting, truncated)
		return
	}
	k.failWrites(mvcc.ErrUnknown)
	if k.store != nil && len(o.waiting) > 0 && o.waiting[0].Zxid <= k.store.Applied() {
		k.behind = true
	}
	k.store, k.waiting = o.store, o.waiting
	if k.hub == nil {
		k.hub = mvcc.NewHub(o.store.Revision())
	}
	k.hub.Reset(o.store.Revision())
	k.startAutoCompact()
}

// TakeWatchResponses returns the messages to watch streams since the last call, in order.
func (k *KeySpace) TakeWatchResponses() []mvcc.WatchResponse {
	d := k.watchResponses
	k.watchResponses = nil
	return d
}

// CheckInvariants checks the key space between two inputs. reached is the last zxid of the tree, or
// the beginning of the epoch.
func (k *KeySpace) CheckInvariants(hasLeader bool, reached proto.Zxid) error {
	switch {
	case k.service == nil:
		return nil
	case !hasLeader:
		return errors.New("an etcd call may wait for a role that has ended")
	case k.store != nil && len(k.waiting) > 0:
		return errors.New("the replica serves, but its key space lacks transactions")
	case k.Applied() > reached:
		return fmt.Errorf("the key space has %v, the tree only %v", k.Applied(), k.state.Applied)
	}
	return nil
}
