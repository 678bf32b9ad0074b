package replica

import (
	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica/internal/state"
	"zebu/znode"
)

// Image returns an immutable copy of the current tree and sessions.
func (r *Replica) Image() *Image { return r.state.Image() }

// Loader loads a snapshot into a replica that has not started yet. Its methods must be called in
// the order of the snapshot file (docs/protocol/files.md#snapshots).
type Loader struct {
	r *Replica
	*znode.Loader
	snapshot state.Snapshot

	// Whole says that the snapshot is the complete state: no transactions will be replayed on top
	// of it. A wrong digest then fails [Loader.Finish], instead of setting [Replica.DigestError].
	Whole bool
	// Etcd is the key space that belongs to the snapshot, or nil. It must contain everything up to
	// the snapshot.
	Etcd *mvcc.Store
}

// Loader returns a [Loader] that loads a snapshot into r.
func (r *Replica) Loader() *Loader {
	return &Loader{r: r, Loader: znode.NewLoader(r.opt.Znode)}
}

// AddSession adds a session from the snapshot, with its timeout in milliseconds. It never fails.
func (l *Loader) AddSession(id proto.SessionID, timeout int32) error {
	l.snapshot.Sessions.Add(id, timeout)
	return nil
}

// SetDigest records the snapshot's claim that the tree had this digest at z. z may be newer than
// the snapshot's own zxid if the snapshot is fuzzy, that is, written while transactions were
// applied. version identifies the digest algorithm.
func (l *Loader) SetDigest(z proto.Zxid, version int32, digest uint64) {
	l.snapshot.Digest = state.Digest{Zxid: z, Digest: digest}
	l.snapshot.DigestVersion = version
}

// Finish installs the loaded state in the replica. z is its last transaction. If the replica has
// started, as at a restore on a standalone server, the caller must hold the state lock for writing.
func (l *Loader) Finish(z proto.Zxid) (err error) {
	s := &l.snapshot
	s.Zxid, s.Whole = z, l.Whole
	if s.Tree, err = l.Loader.Finish(z); err != nil {
		return err
	}
	x := l.r.locked()
	if err := x.state.Load(s); err != nil {
		return err
	}
	if l.Etcd != nil {
		x.kv.Load(l.Etcd)
	}
	return nil
}

// PrefetchTxns warms the CPU cache with the znodes of transactions that will be replayed soon; see
// [znode.Tree.PrefetchTxns].
func (l *Loader) PrefetchTxns(n int, txn func(i int) []byte) { l.r.Tree().PrefetchTxns(n, txn) }

// Replay applies a transaction from the log to a replica that has not started yet. A fuzzy snapshot
// may already contain effects of the transactions that are replayed on it. So digests are compared
// only for later transactions.
func (r *Replica) Replay(hdr *proto.TxnHeader, body []byte) error {
	return r.loading().changeState(hdr, body, false)
}

// replay calls Replay for an encoded transaction.
func (r *Replica) replay(txn []byte) error {
	var hdr proto.TxnHeader
	body, err := r.state.Decode(txn, &hdr)
	if err != nil {
		return err
	}
	return r.Replay(&hdr, body)
}

// DigestError returns an error if the digest in the loaded snapshot was wrong and no transaction
// replayed since has shown that the state is right.
//
// ZooKeeper writes a snapshot while it applies transactions. So the snapshot may contain a change
// that is not in its digest yet. The transaction with that change is in the log, and after its
// replay the state is complete.
func (r *Replica) DigestError() error { return r.state.DigestError }
