package replica

import (
	"fmt"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/session"
	"zebu/znode"
)

// Image is the whole replicated state at exactly one zxid, for a snapshot. It is immutable, so
// another goroutine may use it while the replica continues.
type Image struct {
	*znode.View //nolint:staticcheck // other modules may use the field by this name
	sessions    []session.Entry
}

// Image returns the current state.
func (r *Replica) Image() *Image {
	return &Image{View: r.tree.Image(), sessions: r.table.Copy(nil)}
}

// NumSessions returns the number of committed sessions.
func (img *Image) NumSessions() int { return len(img.sessions) }

// Sessions yields every committed session with its timeout in milliseconds.
func (img *Image) Sessions(yield func(proto.SessionID, int32) bool) {
	for _, e := range img.sessions {
		if !yield(e.ID, e.Timeout) {
			return
		}
	}
}

// Loader loads a snapshot into a replica that has not started yet. Its methods must be called in
// the order of the snapshot file (docs/protocol/files.md#snapshots).
type Loader struct {
	r *Replica
	*znode.Loader
	table   session.Table
	version int32
	digest  uint64
	at      proto.Zxid // zxid of the digest, 0 if the snapshot has none

	// Whole says that no transactions will be replayed on top of the snapshot. Then its digest must
	// be right. See [Replica.DigestError].
	Whole bool
	// Etcd is the key space that belongs to the snapshot, or nil. It must contain everything up to
	// the snapshot.
	Etcd *mvcc.Store
}

// Loader returns a loader of r.
func (r *Replica) Loader() *Loader {
	return &Loader{r: r, Loader: znode.NewLoader(r.opt.Znode)}
}

// AddSession adds a committed session.
func (l *Loader) AddSession(id proto.SessionID, timeout int32) error {
	l.table.Add(id, timeout)
	return nil
}

// SetDigest sets the digest that the tree had at z. A snapshot may be fuzzy: z may be newer than
// the snapshot's own zxid.
func (l *Loader) SetDigest(z proto.Zxid, version int32, digest uint64) {
	l.at, l.version, l.digest = z, version, digest
}

// Finish installs the loaded state in the replica. z is its last transaction.
func (l *Loader) Finish(z proto.Zxid) error {
	tree, err := l.Loader.Finish(z)
	if err != nil {
		return err
	}
	var digestErr error
	got, on := tree.Digest()
	if on && l.at == z && l.version == proto.DigestVersion && got != l.digest {
		digestErr = fmt.Errorf("snapshot at %v: the tree has digest %#x instead of %#x", z, got,
			l.digest)
		if l.r.opt.StrictDigest || l.Whole {
			return digestErr
		}
	}
	l.r.tree, l.r.table, l.r.applied = tree, l.table, z
	l.r.loadedAt = z
	l.r.fuzzyUntil, l.r.digestError = max(l.at, z), digestErr
	if l.Etcd != nil {
		l.Etcd.Advance(z)
		l.r.kv.store, l.r.kv.used = l.Etcd, !l.Etcd.Empty()
	}
	return nil
}

// PrefetchTxns prepares the replica for transactions that will be replayed soon; see
// [znode.Tree.PrefetchTxns].
func (l *Loader) PrefetchTxns(n int, txn func(i int) []byte) { l.r.tree.PrefetchTxns(n, txn) }

// Replay applies a transaction from the log to a replica that has not started yet. A fuzzy snapshot
// may already contain effects of the transactions that are replayed on it. So digests are compared
// only after the fuzzy range.
func (r *Replica) Replay(hdr *proto.TxnHeader, body []byte) error {
	strict := r.opt.StrictDigest
	mismatches := r.counts.DigestMismatches
	r.opt.StrictDigest = strict && hdr.Zxid > r.fuzzyUntil
	r.kv.replaying = true
	err := r.applyToState(hdr, body)
	r.kv.replaying = false
	r.opt.StrictDigest = strict
	if hdr.Zxid <= r.fuzzyUntil {
		r.counts.DigestMismatches = mismatches
	}
	return err
}

// DigestError returns an error if the digest in the loaded snapshot was wrong and no transaction
// replayed since has shown that the state is right.
//
// ZooKeeper writes a snapshot while it applies transactions. So the snapshot may contain a change
// that is not in its digest yet. The transaction with that change is in the log, and after its
// replay the state is complete.
func (r *Replica) DigestError() error { return r.digestError }

// replay calls Replay for an encoded transaction.
func (r *Replica) replay(txn []byte) error {
	d := proto.NewDecoder(txn)
	var hdr proto.TxnHeader
	hdr.Decode(&d)
	if d.Err() != nil {
		return fmt.Errorf("transaction after %v: header: %w", r.applied, d.Err())
	}
	return r.Replay(&hdr, d.Rest())
}
