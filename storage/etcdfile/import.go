package etcdfile

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"slices"
	"time"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/lease/leasepb"

	"zebu/internal/security/etcdauth"
	"zebu/mvcc"
	"zebu/proto"
)

// ErrFile means that a file is not an etcd database, or is damaged.
var ErrFile = errors.New("not an etcd database")

// lockTimeout is how long Import waits if an etcd server has the file open.
const lockTimeout = time.Second

// Import reads a database file and passes its records to commit in batches. They are the contents
// of an empty storage, as of the zxid applied. The storage is complete only after the last batch.
// Import skips members, term and index.
//
// If there is a checksum at the end of the file, Import verifies it. Otherwise mvcc.Open must
// detect missing records. Errors wrap [ErrFile], except errors of the disk and of commit, and the
// error for a locked file.
func Import(
	path string, applied proto.Zxid, commit func(*mvcc.Batch) error,
) (meta mvcc.Meta, err error) {
	size, _, err := verifyChecksum(path)
	if err != nil {
		return mvcc.Meta{}, fmt.Errorf("import %s: %w", path, err)
	}
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, Timeout: lockTimeout})
	if errors.Is(err, bolterrors.ErrTimeout) {
		return mvcc.Meta{}, fmt.Errorf("import %s: another process has locked the file: "+
			"stop etcd, or import a file from etcdctl snapshot save", path)
	}
	if err != nil {
		return mvcc.Meta{}, fmt.Errorf("import %s: %w: %w", path, ErrFile, err)
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	r := &reader{
		importer: mvcc.NewImporter(commit),
		meta:     mvcc.Meta{Applied: applied, Revision: 1, Scheduled: -1, Finished: -1},
	}
	if err := db.View(func(tx *bbolt.Tx) error { return r.readUntrusted(tx, size) }); err != nil {
		return mvcc.Meta{}, fmt.Errorf("import %s: %w", path, err)
	}
	return r.meta, nil
}

// CheckSum verifies the checksum at the end of a file and returns it. Errors wrap [ErrFile], except
// errors of the disk.
func CheckSum(path string) (sum [sha256.Size]byte, err error) {
	_, stored, err := verifyChecksum(path)
	switch {
	case err != nil:
	case stored == nil:
		err = fmt.Errorf("%w with a checksum, as etcdctl snapshot save writes it. If it is a copy "+
			"of member/snap/db, run 'etcdutl snapshot restore --skip-hash-check', and start "+
			"'zebu etcd' on the result", ErrFile)
	default:
		copy(sum[:], stored)
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", path, err)
	}
	return sum, err
}

// verifyChecksum verifies the checksum at the end of a file, if there is one. It returns the
// checksum and the size of the database before it.
func verifyChecksum(path string) (size int64, sum []byte, err error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	info, err := f.Stat()
	if err != nil {
		return 0, nil, err
	}
	size = info.Size()
	if size%512 != sha256.Size {
		return size, nil, nil // no checksum; etcdutl uses the same rule
	}
	size -= sha256.Size
	h, want := sha256.New(), make([]byte, sha256.Size)
	if _, err := io.CopyN(h, f, size); err != nil {
		return 0, nil, err
	}
	if _, err := io.ReadFull(f, want); err != nil {
		return 0, nil, err
	}
	if !bytes.Equal(h.Sum(nil), want) {
		return 0, nil, fmt.Errorf("%w: its checksum does not match", ErrFile)
	}
	return size, want, nil
}

type reader struct {
	importer *mvcc.Importer
	meta     mvcc.Meta
}

// readUntrusted reads a database that may be damaged. bbolt does not validate the contents of a
// file. It panics, or reads outside the mapped file, if they are wrong.
func (r *reader) readUntrusted(tx *bbolt.Tx, size int64) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %v", ErrFile, p)
		}
	}()
	if tx.Size() > size {
		return fmt.Errorf("%w: it has %d of %d bytes", ErrFile, size, tx.Size())
	}
	return r.read(tx)
}

// read reads the buckets in the order of the keys in zebu's storage.
func (r *reader) read(tx *bbolt.Tx) error {
	if tx.Bucket(bucketKey) == nil || tx.Bucket(bucketMeta) == nil {
		return fmt.Errorf("%w: it has no buckets %q and %q", ErrFile, bucketKey, bucketMeta)
	}
	steps := []func(*bbolt.Tx) error{
		r.readAlarms, r.readChanges, r.readLeases,
		r.readState, r.readRoles, r.readUsers, r.readMeta,
	}
	for _, step := range steps {
		if err := step(tx); err != nil {
			return err
		}
	}
	return r.importer.Finish(r.meta)
}

// forEach calls visit for all records of a bucket, which may be missing. It returns an error if the
// keys are not in ascending order. In a damaged file the iteration might otherwise never end.
func forEach(tx *bbolt.Tx, bucket []byte, visit func(key, value []byte) error) error {
	b := tx.Bucket(bucket)
	if b == nil {
		return nil
	}
	var last []byte
	return b.ForEach(func(key, value []byte) error {
		if bytes.Compare(key, last) <= 0 {
			return fmt.Errorf("%w: in bucket %q, key %x follows %x", ErrFile, bucket, key, last)
		}
		last = append(last[:0], key...)
		return visit(key, value)
	})
}

func (r *reader) readAlarms(tx *bbolt.Tx) error {
	var alarms []*pb.AlarmMember
	err := forEach(tx, bucketAlarm, func(key, _ []byte) error {
		a := &pb.AlarmMember{}
		if err := a.Unmarshal(key); err != nil {
			return fmt.Errorf("%w: alarm %x: %w", ErrFile, key, err)
		}
		alarms = append(alarms, a)
		return nil
	})
	if err != nil {
		return err
	}
	for _, a := range alarms {
		if err := r.importer.Alarm(a); err != nil {
			return err
		}
	}
	return nil
}

func (r *reader) readChanges(tx *bbolt.Tx) error {
	return forEach(tx, bucketKey, func(key, value []byte) error {
		switch err := r.importer.Change(key, value); {
		case errors.Is(err, mvcc.ErrDamaged):
			return fileError(err)
		case err != nil: // from commit
			return err
		}
		r.meta.Revision = max(r.meta.Revision, int64(binary.BigEndian.Uint64(key)))
		return nil
	})
}

func (r *reader) readLeases(tx *bbolt.Tx) error {
	return forEach(tx, bucketLease, func(key, value []byte) error {
		l := &leasepb.Lease{}
		if err := l.Unmarshal(value); err != nil || !bytes.Equal(key, encodeUint64(uint64(l.ID))) {
			return fmt.Errorf("%w: lease %x is %x", ErrFile, key, value)
		}
		lease := mvcc.Lease{ID: mvcc.LeaseID(l.ID), TTL: l.TTL, Remaining: l.RemainingTTL}
		return r.importer.Lease(lease)
	})
}

// readState reads whether authentication is enabled. It writes no record for the state of a new
// cluster.
func (r *reader) readState(tx *bbolt.Tx) error {
	s := etcdauth.State{}
	err := forEach(tx, bucketAuth, func(key, value []byte) error {
		switch {
		case bytes.Equal(key, keyAuthEnabled):
			s.Enabled = bytes.Equal(value, []byte{1})
		case bytes.Equal(key, keyAuthRevision):
			if len(value) != 8 {
				return fmt.Errorf("%w: %s is %x", ErrFile, key, value)
			}
			s.Revision = binary.BigEndian.Uint64(value)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if !s.Enabled && s.Revision <= 1 {
		return nil
	}
	return r.importer.Auth(etcdauth.StateKey, s.Encode())
}

func (r *reader) readRoles(tx *bbolt.Tx) error {
	return forEach(tx, bucketAuthRoles, func(key, value []byte) error {
		return r.auth(etcdauth.RoleKey(string(key)), value)
	})
}

func (r *reader) readUsers(tx *bbolt.Tx) error {
	return forEach(tx, bucketAuthUsers, func(key, value []byte) error {
		return r.auth(etcdauth.UserKey(string(key)), value)
	})
}

func (r *reader) auth(key string, value []byte) error {
	if _, _, err := etcdauth.Parse(key, value); err != nil {
		return fileError(err)
	}
	return r.importer.Auth(key, value)
}

// readMeta reads the revisions of the last compaction and adjusts the current revision.
func (r *reader) readMeta(tx *bbolt.Tx) error {
	b := tx.Bucket(bucketMeta)
	for _, at := range []struct {
		key []byte
		rev *int64
	}{{keyScheduled, &r.meta.Scheduled}, {keyFinished, &r.meta.Finished}} {
		switch value := slices.Clone(b.Get(at.key)); {
		case value == nil:
		case len(value) < 8:
			return fmt.Errorf("%w: %s is %x", ErrFile, at.key, value)
		default:
			*at.rev = int64(binary.BigEndian.Uint64(value))
		}
	}
	if r.meta.Scheduled < -1 || r.meta.Finished < -1 {
		return fmt.Errorf("%w: invalid compaction revisions %d and %d", ErrFile, r.meta.Scheduled,
			r.meta.Finished)
	}
	// If a member has crashed during a compaction, the file may have only one of the two.
	r.meta.Scheduled = max(r.meta.Scheduled, r.meta.Finished)
	r.meta.Revision = max(r.meta.Revision, r.meta.Scheduled)
	return nil
}

// fileError wraps errors of mvcc and auth about records that come from the file.
func fileError(err error) error { return fmt.Errorf("%w: %w", ErrFile, err) }
