package etcddir

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"zebu/internal/security/etcdauth"
	"zebu/mvcc"
)

// page limits how many revisions or keys are read at a time.
const page = 128

// Replayed describes a store that has applied etcd's log up to the fence.
type Replayed struct {
	Store *mvcc.Store
	Index uint64 // that of the fence
	// HasEntries is false if the snapshot itself was fenced. The database may then end before the
	// fence, as that of a member that was down.
	HasEntries bool
	Verified   int64 // checkpoints have covered the history up to this revision
}

// Verify compares etcd's database with a replay: all keys, all uncompacted changes and the leases.
// Releases of etcd differ in the logged requests that they refuse, so only etcd's own result shows
// that the replay is correct. Errors about a difference wrap [ErrDiffers].
func (d *Dir) Verify(r Replayed) error {
	if r.HasEntries && !d.IsFenced {
		return fmt.Errorf("%w: etcd stopped before it had saved the fence in its database, so "+
			"its last writes cannot be verified", ErrNotFenced)
	}
	compare := func(tx *bbolt.Tx) error {
		theirs, ours := positionOf(tx), positionOfStore(r.Store)
		isComplete := r.HasEntries || d.applied >= r.Index
		if theirs.Revision > ours.Revision || (isComplete && theirs != ours) {
			return differs("etcd is at %+v, and the import at %+v", theirs, ours)
		}
		if isComplete && !hasSameLeases(tx, r.Store) {
			return differs("the leases differ")
		}
		since := max(r.Verified, r.Store.Compacted(), compactedRevision(tx))
		if since > r.Verified && since <= theirs.Revision {
			if err := compareKeys(tx, r.Store, since); err != nil {
				return err
			}
		}
		return compareChanges(tx, r.Store, since, theirs.Revision)
	}
	return recoverPanic(func() error { return d.db.View(compare) })
}

func positionOfStore(store *mvcc.Store) Position {
	record, _ := store.Auth(etcdauth.StateKey)
	users, _ := etcdauth.DecodeState(record) // a new cluster has no record
	return Position{store.Revision(), max(1, users.Revision), users.Enabled}
}

func hasSameLeases(tx *bbolt.Tx, store *mvcc.Store) bool {
	n := 0
	if leases := tx.Bucket([]byte("lease")); leases != nil {
		c := leases.Cursor()
		for id, _ := c.First(); id != nil; id, _ = c.Next() {
			if _, ok := store.Lease(mvcc.LeaseID(binary.BigEndian.Uint64(id))); !ok {
				return false
			}
			n++
		}
	}
	return n == store.NumLeases()
}

func revisionOf(key []byte) int64 { return int64(binary.BigEndian.Uint64(key)) }

func isEncoded(kv *mvccpb.KeyValue, as []byte) bool {
	data, _ := kv.Marshal() // it cannot fail
	return bytes.Equal(data, as)
}

// compareKeys compares the keys that existed at a revision.
func compareKeys(tx *bbolt.Tx, store *mvcc.Store, revision int64) error {
	live, err := liveKeys(tx, revision)
	if err != nil {
		return err
	}
	delete(live, "") // etcdutl's --bump-revision writes no key
	// The ranges cover the whole key space, so they also find keys that only the store has.
	keys, all := slices.Sorted(maps.Keys(live)), []byte{0}
	for i, from := 0, all; i == 0 || i < len(keys); i += page {
		r := &pb.RangeRequest{Key: from, RangeEnd: all, Revision: revision}
		if i+page < len(keys) {
			from = []byte(keys[i+page])
			r.RangeEnd = from
		}
		found, err := store.Range(r)
		if err != nil {
			return err
		}
		for _, kv := range found.Kvs {
			if len(kv.Key) > 0 && !isEncoded(kv, live[string(kv.Key)].record) {
				return differs("the key %q differs at revision %d", kv.Key, revision)
			}
			delete(live, string(kv.Key))
		}
	}
	for key := range live {
		return differs("the key %q is missing at revision %d", key, revision)
	}
	return nil
}

// compareChanges compares the changes after since, up to last.
func compareChanges(tx *bbolt.Tx, store *mvcc.Store, since, last int64) error {
	c := tx.Bucket([]byte("key")).Cursor()
	at, record := c.Seek(binary.BigEndian.AppendUint64(nil, uint64(since+1)))
	err := eachChange(store, since, last, func(e *mvccpb.Event) error {
		kv := e.Kv
		if e.Type == mvccpb.DELETE {
			kv = &mvccpb.KeyValue{Key: kv.Key}
		}
		if at == nil || revisionOf(at) != e.Kv.ModRevision || !isEncoded(kv, record) {
			return differs("the key %q differs at revision %d", kv.Key, e.Kv.ModRevision)
		}
		at, record = c.Next()
		return nil
	})
	if err == nil && at != nil {
		return differs("a change of revision %d is missing", revisionOf(at))
	}
	return err
}

// eachChange visits the changes after since, up to last.
func eachChange(store *mvcc.Store, since, last int64, visit func(*mvccpb.Event) error) error {
	for ; since < last; since += page {
		revisions, err := store.History(since+1, min(since+page, last))
		if err != nil {
			return err
		}
		for _, revision := range revisions {
			for _, e := range revision.Events {
				if err := visit(e); err != nil {
					return err
				}
			}
		}
	}
	return nil
}
