package etcddir

import (
	"encoding/binary"
	"fmt"

	"go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"zebu/auth"
	"zebu/mvcc"
)

// samples is how many revisions Verify compares. Clients wait meanwhile.
const samples = 32

// Verify compares etcd's database with a store that has applied the log up to the fence at index.
// That detects a snapshot of another cluster, and a write that only one of the two has refused,
// which shifts all later revisions. The database of a killed etcd can end before the fence.
func (d *Dir) Verify(store *mvcc.Store, index uint64) error {
	record, _ := store.Auth(auth.StateKey)
	users, _ := auth.DecodeState(record) // a new cluster has no record
	ours := Position{store.Revision(), max(1, users.Revision), users.Enabled}
	compare := func(tx *bbolt.Tx) error {
		theirs := positionOf(tx)
		if theirs.Revision > ours.Revision || (d.applied >= index && theirs != ours) {
			return fmt.Errorf("etcd is at %+v, and the import at %+v", theirs, ours)
		}
		compacted := max(1, store.Compacted(), compactedRevision(tx))
		step := 1 + (theirs.Revision-compacted)/samples
		for revision := theirs.Revision; revision > compacted; revision -= step {
			if err := compareChange(tx, store, revision); err != nil {
				return fmt.Errorf("revision %d: %w", revision, err)
			}
		}
		return nil
	}
	return recoverPanic(func() error { return d.db.View(compare) })
}

// compareChange compares the last change of a revision.
func compareChange(tx *bbolt.Tx, store *mvcc.Store, revision int64) error {
	c := tx.Bucket([]byte("key")).Cursor()
	back := c.Prev
	if next, _ := c.Seek(binary.BigEndian.AppendUint64(nil, uint64(revision+1))); next == nil {
		back = c.Last
	}
	at, value := back()
	var want mvccpb.KeyValue
	if err := want.Unmarshal(value); err != nil {
		return err
	}
	found, err := store.Range(&pb.RangeRequest{Key: want.Key, Revision: revision})
	if err != nil {
		return err
	}
	isEqual := len(at) > revisionSize // a deletion
	if len(found.Kvs) > 0 {
		got, _ := found.Kvs[0].Marshal()
		isEqual = string(got) == string(value)
	}
	if !isEqual {
		return fmt.Errorf("the key %q differs", want.Key)
	}
	return nil
}
