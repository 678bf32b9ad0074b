package etcdfile

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"runtime/debug"

	"go.etcd.io/bbolt"

	"zebu/proto"
)

// Term returns the Raft term or the epoch in which a database was written. It returns 0 if no
// elected leader has written it, but a standalone server or etcdutl.
func Term(path string) (term uint64, err error) {
	err = view(path, func(tx *bbolt.Tx) error {
		number := func(key []byte) uint64 {
			if meta := tx.Bucket(bucketMeta); meta != nil && len(meta.Get(key)) == 8 {
				return binary.BigEndian.Uint64(meta.Get(key))
			}
			return 0
		}
		// etcd's first leader has term 2. The index in zebu's files is a zxid.
		if number(keyTerm) > 1 || proto.Zxid(number(keyConsistentIndex)).Epoch() > 0 {
			term = number(keyTerm)
		}
		return nil
	})
	return term, err
}

// ContentSum returns a checksum of what [Import] reads. It does not depend on the layout of the
// file, so it is the same for all members that etcdutl has restored from one snapshot.
func ContentSum(path string) (sum [sha256.Size]byte, err error) {
	h := sha256.New()
	add := func(key, value []byte) error {
		_, err := fmt.Fprintf(h, "%d %d %s%s", len(key), len(value), key, value)
		return err
	}
	err = view(path, func(tx *bbolt.Tx) (err error) {
		buckets := [][]byte{
			bucketKey, bucketLease, bucketAlarm, bucketAuth, bucketAuthUsers, bucketAuthRoles,
		}
		for _, bucket := range buckets {
			err = errors.Join(err, add(bucket, nil), forEach(tx, bucket, add))
		}
		if meta := tx.Bucket(bucketMeta); meta != nil {
			err = errors.Join(err, add(meta.Get(keyScheduled), meta.Get(keyFinished)))
		}
		return err
	})
	return [sha256.Size]byte(h.Sum(nil)), err
}

// view reads a database that may be damaged. Errors wrap [ErrFile].
func view(path string, read func(*bbolt.Tx) error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%v", p)
		}
		if err != nil {
			err = fmt.Errorf("read %s: %w: %w", path, ErrFile, err)
		}
	}()
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, Timeout: lockTimeout})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	return db.View(read)
}
