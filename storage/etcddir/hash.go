package etcddir

import (
	"cmp"
	"hash/crc32"
	"os"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// HashSnapshot returns the state of a snapshot up to a revision, or [ErrIncomparable]. The hash is
// that of HashKV. It may close f, which needs no name.
func HashSnapshot(f *os.File, revision int64) (s State, err error) {
	open := func(string, int, os.FileMode) (*os.File, error) { return f, nil }
	err = recoverPanic(func() error {
		db, err := bbolt.Open(f.Name(), 0, &bbolt.Options{ReadOnly: true, OpenFile: open})
		if err != nil {
			return err
		}
		defer db.Close()
		return db.View(func(tx *bbolt.Tx) (err error) {
			s = State{Revision: revision, Compacted: cmp.Or(compactedRevision(tx), -1)}
			s.Hash, err = hashKV(tx, s.Compacted, revision)
			return err
		})
	})
	return s, err
}

// hashKV follows [mvcc.Store.HashKV]. It skips what an unfinished compaction has not yet removed.
func hashKV(tx *bbolt.Tx, compacted, revision int64) (uint32, error) {
	if compacted > revision {
		return 0, ErrIncomparable
	}
	live, err := liveKeys(tx, revision)
	if err == nil && len(live) == 0 {
		live, err = liveKeys(tx, compacted)
	}
	if err != nil {
		return 0, err
	}
	kept := map[string]bool{}
	for _, c := range live {
		kept[string(c.at)] = true
	}
	hash := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	hash.Write([]byte("key"))
	c := tx.Bucket([]byte("key")).Cursor()
	for at, record := c.First(); at != nil && revisionOf(at) <= revision; at, record = c.Next() {
		if revisionOf(at) > compacted || kept[string(at)] {
			hash.Write(at)
			hash.Write(record)
		}
	}
	return hash.Sum32(), nil
}

// change is an entry of the bucket "key". It points into the database.
type change struct{ at, record []byte }

// liveKeys returns the last change of each key that existed at a revision.
func liveKeys(tx *bbolt.Tx, revision int64) (map[string]change, error) {
	live := map[string]change{}
	c := tx.Bucket([]byte("key")).Cursor()
	var kv mvccpb.KeyValue
	for at, record := c.First(); at != nil && revisionOf(at) <= revision; at, record = c.Next() {
		kv.Key = kv.Key[:0]
		if err := kv.Unmarshal(record); err != nil {
			return nil, err
		}
		live[string(kv.Key)] = change{at, record}
		if len(at) > revisionSize {
			delete(live, string(kv.Key))
		}
	}
	return live, nil
}
