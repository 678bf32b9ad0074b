package etcdfile

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"syscall"

	"go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/lease/leasepb"

	"zebu/auth"
	"zebu/internal/sys/vfs"
	"zebu/mvcc"
)

// commitBytes is the size of the records that bbolt keeps in memory before it writes them to the
// file. Each such part is synced, because gigabytes that wait for the disk would delay the syncs of
// a server's log.
const commitBytes = 4 << 20

// spareBytes is the disk space that must remain free for a server, which would otherwise refuse
// writes or stop.
const spareBytes = 96 << 20

// freeBytes is replaced by a test.
var freeBytes = vfs.FreeBytes

// Send writes the database of a view, without a checksum, to a temporary file in dir. Then it
// closes the view, because sending may take long, and calls send with the file and its size. It
// deletes the file when it returns. After an error the view may still be open. On Unix, no file
// remains after a crash either.
func Send(
	v mvcc.View, dir string, members []*pb.Member, send func(file io.Reader, size int64) error,
) (err error) {
	f, err := os.CreateTemp(dir, "etcd-snapshot-*.tmp")
	if err != nil {
		return fmt.Errorf("write etcd database: %w", err)
	}
	// Delete the file at once, so that it does not remain after a crash. Some systems cannot delete
	// an open file.
	if os.Remove(f.Name()) != nil {
		defer func() { err = errors.Join(err, os.Remove(f.Name())) }()
	}
	err = create(f, v, members, func(size int64) error {
		v.Close()
		return send(io.NewSectionReader(f, 0, size), size)
	})
	if err != nil {
		return fmt.Errorf("write etcd database: %w", err)
	}
	return nil
}

// Create writes the database of a view to a new file and syncs it.
func Create(path string, v mvcc.View, members []*pb.Member) error {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("create etcd database: %w", err)
	}
	var size int64
	err = create(f, v, members, func(n int64) error {
		size = n
		return f.Sync()
	})
	if err == nil {
		err = os.Truncate(path, size) // bbolt extends files in large steps
	}
	if err != nil {
		return errors.Join(fmt.Errorf("create etcd database %s: %w", path, err), os.Remove(path))
	}
	return nil
}

// create writes a database to an empty file, calls use with its size, and closes the file.
func create(f *os.File, v mvcc.View, members []*pb.Member, use func(size int64) error) error {
	db, err := bbolt.Open(f.Name(), 0o600, &bbolt.Options{
		NoSync:         true,
		NoGrowSync:     true,
		NoFreelistSync: true,
		OpenFile:       func(string, int, os.FileMode) (*os.File, error) { return f, nil },
	})
	if err != nil {
		_ = f.Close() // bbolt may have closed it already
		return err
	}
	w := &writer{db: db}
	size, err := w.write(v, members)
	if w.tx != nil {
		err = errors.Join(err, w.tx.Rollback())
	}
	if err == nil {
		err = use(size)
	}
	return errors.Join(err, db.Close())
}

// writer is an [mvcc.Contents] that writes to a database.
type writer struct {
	db      *bbolt.DB
	tx      *bbolt.Tx
	pending int // size of the records in tx
	state   auth.State
}

func (w *writer) write(v mvcc.View, members []*pb.Member) (size int64, err error) {
	w.state.Revision = 1
	if w.tx, err = w.db.Begin(true); err != nil {
		return 0, err
	}
	for _, name := range [][]byte{
		bucketKey, bucketLease, bucketAlarm, bucketAuth, bucketAuthUsers, bucketAuthRoles,
		bucketMeta, bucketMembers, bucketMembersRemoved, bucketCluster,
	} {
		if _, err := w.tx.CreateBucket(name); err != nil {
			return 0, err
		}
	}
	meta, err := mvcc.ReadContents(v, w)
	if err != nil {
		return 0, err
	}
	if err := w.finish(meta, members); err != nil {
		return 0, err
	}
	if err := w.commit(); err != nil {
		return 0, err
	}
	err = w.db.View(func(tx *bbolt.Tx) error {
		size = tx.Size()
		return nil
	})
	return size, err
}

// put adds a record. key and value must not change until the next commit.
func (w *writer) put(bucket, key, value []byte) error {
	if w.pending >= commitBytes {
		if err := w.writePart(); err != nil {
			return err
		}
	}
	w.pending += len(key) + len(value)
	b := w.tx.Bucket(bucket)
	b.FillPercent = 0.95 // keys arrive in order
	return b.Put(key, value)
}

// writePart writes the pending records, and begins the next transaction.
func (w *writer) writePart() (err error) {
	dir := filepath.Dir(w.db.Path())
	if free := freeBytes(dir); free >= 0 && free < spareBytes {
		return fmt.Errorf("%s: %w: only %d MiB are left", dir, syscall.ENOSPC, free>>20)
	}
	if err := w.commit(); err != nil {
		return err
	}
	if err := w.db.Sync(); err != nil {
		return err
	}
	w.pending = 0
	w.tx, err = w.db.Begin(true)
	return err
}

func (w *writer) commit() error {
	tx := w.tx
	w.tx = nil
	return tx.Commit()
}

// Change implements mvcc.Contents.
func (w *writer) Change(key, value []byte) error {
	return w.put(bucketKey, key, append([]byte{}, value...))
}

// Lease implements mvcc.Contents.
func (w *writer) Lease(l mvcc.Lease) error {
	value, err := (&leasepb.Lease{ID: int64(l.ID), TTL: l.TTL, RemainingTTL: l.Remaining}).Marshal()
	if err != nil {
		return err
	}
	return w.put(bucketLease, encodeUint64(uint64(l.ID)), value)
}

// Alarm implements mvcc.Contents.
func (w *writer) Alarm(a *pb.AlarmMember) error {
	key, err := a.Marshal()
	if err != nil {
		return err
	}
	return w.put(bucketAlarm, key, nil)
}

// Auth implements mvcc.Contents.
func (w *writer) Auth(key string, value []byte) error {
	user, role, err := auth.Parse(key, value)
	switch {
	case err != nil:
		return err
	case user != nil:
		return w.put(bucketAuthUsers, user.Name, append([]byte{}, value...))
	case role != nil:
		return w.put(bucketAuthRoles, role.Name, append([]byte{}, value...))
	}
	w.state, err = auth.DecodeState(value)
	return err
}

// finish writes the records that describe the whole database.
func (w *writer) finish(m mvcc.Meta, members []*pb.Member) error {
	enabled := []byte{0}
	if w.state.Enabled {
		enabled = []byte{1}
	}
	type record struct{ bucket, key, value []byte }
	records := []record{
		{bucketAuth, keyAuthEnabled, enabled},
		{bucketAuth, keyAuthRevision, encodeUint64(w.state.Revision)},
		// etcd does not accept 0 for either.
		{bucketMeta, keyConsistentIndex, encodeUint64(uint64(max(m.Applied, 1)))},
		{bucketMeta, keyTerm, encodeUint64(uint64(max(m.Applied.Epoch(), 1)))},
		{bucketMeta, keyStorageVersion, []byte(storageVersion)},
		{bucketCluster, keyClusterVersion, []byte(clusterVersion)},
	}
	if m.Scheduled >= 0 {
		records = append(records, record{bucketMeta, keyScheduled, encodeRevision(m.Scheduled)})
	}
	if m.Finished >= 0 {
		records = append(records, record{bucketMeta, keyFinished, encodeRevision(m.Finished)})
	}
	conf := confState{}
	for _, m := range members {
		value, err := json.Marshal(member{
			ID:         m.ID,
			PeerURLs:   m.PeerURLs,
			IsLearner:  m.IsLearner,
			Name:       m.Name,
			ClientURLs: m.ClientURLs,
		})
		if err != nil {
			return err
		}
		key := []byte(strconv.FormatUint(m.ID, 16))
		records = append(records, record{bucketMembers, key, value})
		if m.IsLearner {
			conf.Learners = append(conf.Learners, m.ID)
		} else {
			conf.Voters = append(conf.Voters, m.ID)
		}
	}
	if len(members) > 0 {
		value, err := json.Marshal(conf)
		if err != nil {
			return err
		}
		records = append(records, record{bucketMeta, keyConfState, value})
	}
	for _, r := range records {
		if err := w.put(r.bucket, r.key, r.value); err != nil {
			return err
		}
	}
	return nil
}

// member and confState have the JSON format of etcd.
type (
	member struct {
		ID         uint64   `json:"id"`
		PeerURLs   []string `json:"peerURLs"`
		IsLearner  bool     `json:"isLearner,omitempty"`
		Name       string   `json:"name,omitempty"`
		ClientURLs []string `json:"clientURLs,omitempty"`
	}
	confState struct {
		Voters    []uint64 `json:"voters,omitempty"`
		Learners  []uint64 `json:"learners,omitempty"`
		AutoLeave bool     `json:"auto_leave"`
	}
)

func encodeUint64(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }

// encodeRevision returns etcd's encoding of the first change of a revision.
func encodeRevision(main int64) []byte {
	return append(append(encodeUint64(uint64(main)), '_'), encodeUint64(0)...)
}
