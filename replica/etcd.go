package replica

import (
	"fmt"
	"maps"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/proto"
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

// keySpace is the etcd key space beside the tree.
//
// It contains only committed transactions, because it is stored on disk and cannot be rolled back.
// Transactions that are replayed from the log, or received at a synchronisation, wait until service
// begins. By then everything in the history is committed.
type keySpace struct {
	store   *mvcc.Store // nil on a server without a key space, and in a state that is being loaded
	hub     *mvcc.Hub
	waiting []waitingTxn
	seen    proto.Zxid // the store has all transactions up to here, so they need not wait
	skipped bool       // the history has passed seen without a transaction of that zxid
	// replaying means that the current transaction is not known to be committed. At the end of a
	// role, the role itself does not show that yet.
	replaying bool
	used      bool // there has been an etcd transaction, or the store is not empty
	behind    bool // see [Replica.EtcdBehind]

	lessor  *mvcc.Lessor      // only the leader has one
	compact *mvcc.AutoCompact // nil if automatic compaction is off
	// leasesPaused means that the leader's keys may be wrong, so it proposes nothing on its own.
	leasesPaused bool

	url string // where clients reach this server's etcd API, "" if unknown
	// session identifies this process in transactions. It is 0 until the server first serves.
	session           proto.SessionID
	cxid              int32
	epoch             proto.Epoch // of the last service, in which the open writes were sent
	keepsWrites       bool        // writes stay open at the end of a role; see etcdresume.go
	transferComplete  bool        // the last role has ended with a leadership transfer
	waitingForTxn     []*Call     // wait for their transaction, in the order of their cxids
	asks              []ask       // questions to the leader
	lastAsk           int64
	readPointAsk      int64                    // the pending question for a read point, or 0
	readers           []*Call                  // wait for the next question for a read point
	waitingForZxid    []*Call                  // wait until a zxid is applied
	pendingKeepAlives map[mvcc.LeaseID][]*Call // wait for a transaction on their lease
	leaseAnswers      []*Call                  // have their answer, which must be confirmed
	done              []*Call
	remoteResults     []*Call // finished calls of other servers
	leases            LeaseCounts
	result            mvcc.Result // the result of the transaction just applied
	watchResponses    []mvcc.WatchResponse
}

// AttachEtcd gives the replica its key space. The key space must contain at least what is in the
// snapshot that the replica was loaded from. On a member it may even be ahead of the log. A
// transaction is committed when others have logged it, and may be applied here before it is durable
// here. The others still have it. [Member.Wrote] checks that.
func (r *Replica) AttachEtcd(store *mvcc.Store) {
	k := &r.kv
	k.store, k.hub = store, mvcc.NewHub(store.Revision())
	k.used = k.used || !store.Empty()
	r.startAutoCompact()
}

// startAutoCompact starts automatic compaction if it is configured and not running yet.
func (r *Replica) startAutoCompact() {
	o, k := r.opt.Compact, &r.kv
	switch {
	case k.compact != nil || k.store == nil:
	case o.Period > 0:
		k.compact = mvcc.CompactByTime(r.now.Mono, o.Period)
	case o.Keep > 0:
		k.compact = mvcc.CompactByRevision(r.now.Mono, o.Keep)
	}
}

// EtcdSeen sets the zxid up to which the key space has applied the log, before anything is replayed
// and before the key space is attached. Transactions up to there need not be kept in memory.
func (r *Replica) EtcdSeen(z proto.Zxid) { r.kv.seen, r.kv.skipped = z, false }

// EtcdFits reports whether the history contains the zxid that was passed to [Replica.EtcdSeen].
// Otherwise the key space has transactions that this history lacks.
func (r *Replica) EtcdFits() bool { return r.kv.seen <= r.applied && !r.kv.skipped }

// EtcdApplied returns the last zxid that the key space contains, or 0 if there is none.
func (r *Replica) EtcdApplied() proto.Zxid {
	if r.kv.store == nil {
		return 0
	}
	return r.kv.store.Applied()
}

// Etcd returns the key space, or nil if there is none. The caller must hold the state lock while it
// uses it.
func (r *Replica) Etcd() *mvcc.Store { return r.kv.store }

// EtcdHub returns the watches of the key space. To change them, the caller needs a separate lock
// besides the state's read lock.
func (r *Replica) EtcdHub() *mvcc.Hub { return r.kv.hub }

// EtcdWaiting returns the number of etcd transactions in the history that are not known to be
// committed.
func (r *Replica) EtcdWaiting() int { return len(r.kv.waiting) }

// EtcdTail returns the transactions that [Replica.EtcdWaiting] counts. A snapshot needs them,
// because they are not in the store.
func (r *Replica) EtcdTail() (tail []EtcdTxn) {
	for i := range r.kv.waiting {
		tail = append(tail, r.kv.waiting[i].EtcdTxn)
	}
	return tail
}

// EtcdBehind reports whether the key space lacks transactions that it has had before. That happens
// if a snapshot from a new leader has them only in its tail, and lasts until service begins. The
// keys must not be read meanwhile: a read may have got its read point before.
func (r *Replica) EtcdBehind() bool { return r.kv.behind }

// ConfirmEtcd applies up to n of the waiting etcd transactions. The history must be known to be
// committed.
func (r *Replica) ConfirmEtcd(n int) error {
	k := &r.kv
	if k.store == nil {
		return nil
	}
	n = min(n, len(k.waiting))
	for i := range k.waiting[:n] {
		w := &k.waiting[i]
		res, err := k.apply(w.Zxid, w.Record)
		if err != nil {
			return err
		}
		if err := r.publish(&res); err != nil {
			return err
		}
		if c := k.takeWrite(w.session, w.cxid); c != nil {
			c.Result = res
			k.finish(c, nil)
		}
		w.Record = nil
	}
	k.waiting = k.waiting[n:]
	if len(k.waiting) == 0 {
		k.waiting, k.behind = nil, false
		k.store.Advance(r.applied)
	}
	return nil
}

// LeaseCounts counts the operations on leases since the start. Only the leader counts renewals.
type LeaseCounts struct{ Granted, Revoked, Renewed int64 }

// LeaseCounts returns the counts of etcd's leases.
func (r *Replica) LeaseCounts() LeaseCounts { return r.kv.leases }

func (k *keySpace) apply(zxid proto.Zxid, record []byte) (mvcc.Result, error) {
	before := k.store.NumLeases()
	result, err := k.store.Apply(zxid, record)
	if more := int64(k.store.NumLeases() - before); more > 0 {
		k.leases.Granted += more
	} else {
		k.leases.Revoked -= more
	}
	return result, err
}

func (r *Replica) publish(res *mvcc.Result) error {
	out, err := r.kv.hub.Publish(res.Revision, res.Events, r.kv.store)
	r.kv.watchResponses = append(r.kv.watchResponses, out...)
	return err
}

// serveEtcd starts service. By now, everything in the history is committed.
func (r *Replica) serveEtcd() error {
	k := &r.kv
	if k.store == nil {
		return nil
	}
	if err := r.ConfirmEtcd(len(k.waiting)); err != nil {
		return err
	}
	if k.session == 0 {
		k.session = r.ids.Next()
	}
	k.transferComplete = false
	r.resumeWrites()
	k.failKeepAlives()
	if r.role == leading {
		r.startLessor()
	}
	return nil
}

func (r *Replica) startLessor() {
	r.kv.lessor = mvcc.NewLessor(r.now.Mono, r.kv.store.Leases(), r.leaseExtension())
}

// stopEtcd ends service, and all unfinished calls but the writes that can be resumed.
func (r *Replica) stopEtcd() {
	k := &r.kv
	k.interruptWrites()
	for _, a := range k.asks {
		for _, c := range a.calls {
			k.finish(c, mvcc.ErrFenced)
		}
	}
	for _, list := range [][]*Call{k.readers, k.waitingForZxid, k.leaseAnswers} {
		for _, c := range list {
			k.finish(c, mvcc.ErrFenced)
		}
	}
	k.failKeepAlives()
	k.asks, k.readers, k.waitingForZxid, k.leaseAnswers = nil, nil, nil, nil
	k.lessor, k.readPointAsk = nil, 0
	clear(r.endings.revoking)
}

// failKeepAlives ends the keepalives that wait for a transaction.
func (k *keySpace) failKeepAlives() {
	for _, id := range slices.Sorted(maps.Keys(k.pendingKeepAlives)) {
		for _, c := range k.pendingKeepAlives[id] {
			k.finish(c, mvcc.ErrFenced)
		}
	}
	k.pendingKeepAlives = map[mvcc.LeaseID][]*Call{}
}

// applyToKeySpace applies an etcd transaction, or keeps it until it is known to be committed. For
// any other transaction it only advances the zxid of the key space.
func (r *Replica) applyToKeySpace(hdr *proto.TxnHeader, record []byte) error {
	k := &r.kv
	// No transaction has the zxid at which an epoch begins.
	if r.applied < k.seen && k.seen < hdr.Zxid && k.seen.Counter() != 0 {
		k.skipped = true
	}
	serving := !k.replaying && (r.role == leading || r.role == forwarding)
	if hdr.Type != proto.OpEtcd {
		if serving && k.store != nil {
			k.store.Advance(hdr.Zxid)
		}
		return nil
	}
	if !r.opt.Etcd {
		return fmt.Errorf("apply %v: it is an etcd transaction: set etcd.clientPort, as on the "+
			"other servers", hdr.Zxid)
	}
	k.used = true
	if !serving || k.store == nil {
		if hdr.Zxid <= k.seen {
			return nil
		}
		txn := EtcdTxn{hdr.Zxid, slices.Clone(record)}
		k.waiting = append(k.waiting, waitingTxn{txn, hdr.ClientID, hdr.Cxid})
		return nil
	}
	var err error
	if k.result, err = k.apply(hdr.Zxid, record); err != nil {
		return err
	}
	if err := r.publish(&k.result); err != nil {
		return fmt.Errorf("apply %v: %w", hdr.Zxid, err)
	}
	if k.lessor != nil {
		return r.updateLessor(record)
	}
	return nil
}

// updateLessor updates the leader's lease timers after a transaction that concerns leases.
func (r *Replica) updateLessor(record []byte) error {
	switch mvcc.Kind(record[0]) {
	case mvcc.KindLeaseGrant, mvcc.KindLeaseRevoke, mvcc.KindLeaseCheckpoint:
	default:
		return nil
	}
	rec, err := mvcc.DecodeRecord(record)
	if err != nil {
		return err
	}
	k := &r.kv
	switch q := rec.Request.(type) {
	case *pb.LeaseGrantRequest:
		// The lease may exist even if the answer is that there is no more space.
		if _, granted := k.store.Lease(mvcc.LeaseID(q.ID)); granted {
			k.lessor.Granted(r.now.Mono, mvcc.LeaseID(q.ID), q.TTL)
		}
	case *pb.LeaseRevokeRequest:
		if k.result.Err == nil {
			k.lessor.Revoked(mvcc.LeaseID(q.ID))
			r.noteLeaseEnd(mvcc.LeaseID(q.ID))
			r.renewAgain(mvcc.LeaseID(q.ID))
		}
	case *pb.LeaseCheckpointRequest:
		if k.result.Err != nil {
			break
		}
		for _, c := range q.Checkpoints {
			k.lessor.Checkpointed(r.now.Mono, mvcc.LeaseID(c.ID), c.Remaining_TTL)
			r.renewAgain(mvcc.LeaseID(c.ID))
		}
	}
	return nil
}

// renewAgain continues the keepalives that have waited for a transaction on their lease. It must
// not propose anything, because it runs while transactions are applied. There is no need to: what
// the keepalives wait for has already been proposed.
func (r *Replica) renewAgain(id mvcc.LeaseID) {
	k := &r.kv
	waiting := k.pendingKeepAlives[id]
	delete(k.pendingKeepAlives, id)
	for _, c := range waiting {
		if r.renewLease(c) == mvcc.HasCheckpoint {
			k.finish(c, mvcc.ErrFenced)
		}
	}
}

// Limits on what one tick proposes.
const (
	maxRevokes     = 1000
	maxCheckpoints = 1000
)

// tickEtcd proposes what has become due: revocations of expired leases, checkpoints of the
// remaining times, and compaction.
func (r *Replica) tickEtcd() {
	k := &r.kv
	if k.store == nil {
		return
	}
	compactAt := int64(0)
	if k.compact != nil {
		compactAt = k.compact.Tick(r.now.Mono, k.store.Revision(), k.store.Compacted())
	}
	if r.role != leading || k.lessor == nil || k.leasesPaused {
		return
	}
	for _, id := range k.lessor.Expired(r.now.Mono, maxRevokes) {
		r.noteLeaseExpiry(id)
		r.proposeEtcd(&pb.LeaseRevokeRequest{ID: int64(id)})
	}
	if list := k.lessor.Checkpoints(r.now.Mono, maxCheckpoints); len(list) > 0 {
		r.proposeEtcd(&pb.LeaseCheckpointRequest{Checkpoints: list})
	}
	if compactAt > 0 {
		r.proposeEtcd(&pb.CompactionRequest{Revision: compactAt})
	}
}

// proposeEtcd proposes a request of the leader itself. The request is valid only in this epoch.
func (r *Replica) proposeEtcd(m mvcc.Message) {
	b, err := mvcc.NewInternalRecord(m, r.proposed.Epoch()).Encode()
	if err != nil {
		panic(fmt.Sprintf("%T: %v", m, err)) // the server's own requests can always be encoded
	}
	r.plan(nil, 0, 0, &Request{Op: proto.OpEtcd, Body: b})
}

// replaceWith takes over the key space of another state. A state from a leader's snapshot has its
// own key space. A state that was read again from disk has none: it is an earlier state of this
// server, so only the later transactions are dropped.
func (k *keySpace) replaceWith(o *keySpace, applied proto.Zxid) {
	k.used = k.used || o.used
	k.seen, k.skipped = 0, false
	if o.store == nil {
		truncated := func(t waitingTxn) bool { return t.Zxid > applied }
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
}

// TakeEtcdWatchResponses returns the messages to watch streams since the last call, in order.
func (r *Replica) TakeEtcdWatchResponses() []mvcc.WatchResponse {
	d := r.kv.watchResponses
	r.kv.watchResponses = nil
	return d
}
