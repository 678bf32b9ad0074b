package etcdfile

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/lease/leasepb"

	"zebu/internal/security/etcdauth"
	"zebu/mvcc"
)

// Send calls send with the database of a view, without a checksum, and with its size. The database
// is made while send reads it. If the view turns out to be damaged, a read fails before the end.
//
// Send closes the view as soon as it has read all of it. If send reads less than 20 MiB a second,
// Send goes ahead into a temporary file in dir, which it deletes when it returns. After an error
// the view may still be open. On Unix, no file remains after a crash either.
func Send(v mvcc.View, dir string, send func(file io.Reader, size int64) error) error {
	planned, err := plan(v)
	if err != nil {
		return fmt.Errorf("write etcd database: %w", err)
	}
	s := newSpool(dir, planned.size())
	go func() {
		err := write(s, v, planned)
		v.Close()
		s.closeWrite(err)
	}()
	err = send(s, planned.size())
	if err := errors.Join(err, s.close()); err != nil {
		return fmt.Errorf("write etcd database: %w", err)
	}
	return nil
}

// plan returns the layout that the database of a view will have.
func plan(v mvcc.View) (layout, error) {
	planned, err := writeNodes(nil, blankView{v})
	if errors.Is(err, mvcc.ErrDamaged) {
		v.ReportLoss(err)
	}
	return planned, err
}

// blankView has zeros in place of the values of changes, so most of these need not be read. It
// does not check for lost records: write does that, when it reads the same view in full.
type blankView struct{ mvcc.View }

// ScanAll implements [mvcc.View].
func (v blankView) ScanAll(visit func(key, value []byte) error) error {
	from, to := mvcc.AllKeys()
	first, end := mvcc.PartialBatchKeys(mvcc.Meta{Revision: -1}) // all changes
	if err := v.Scan(from, first, visit); err != nil {
		return err
	}
	var zeros []byte
	err := v.ScanOutlines(first, end, func(key []byte, o mvcc.Outline) error {
		zeros = slices.Grow(zeros, o.Size)
		return visit(key, zeros[:o.Size])
	})
	if err != nil {
		return err
	}
	return v.Scan(end, to, visit)
}

var errLayout = errors.New("the records have changed since they were counted")

// write writes the database of a view. If it fails, out has got less than the planned size.
func write(out io.Writer, v mvcc.View, planned layout) error {
	guard := &limitedWriter{out, planned.size() - 1}
	buffered := bufio.NewWriterSize(guard, partBytes)
	if _, err := buffered.Write(planned.encode()); err != nil {
		return err
	}
	written, err := writeNodes(buffered, v)
	if err != nil {
		return err
	}
	if written != planned {
		return errLayout
	}
	guard.left++ // the last byte is in the buffer
	return buffered.Flush()
}

// limitedWriter refuses to write more than a number of bytes.
type limitedWriter struct {
	out  io.Writer
	left int64
}

// Write implements io.Writer.
func (w *limitedWriter) Write(b []byte) (int, error) {
	w.left -= int64(len(b))
	if w.left < 0 {
		return 0, errLayout
	}
	return w.out.Write(b)
}

// writer is an [mvcc.Contents] that writes to a database.
type writer struct {
	buckets map[string]*tree
	// unsorted has the few records that do not arrive in order, by bucket and key.
	unsorted map[string]map[string][]byte
	state    etcdauth.State
}

// writeNodes writes all that follows the meta pages. If out is nil, it only counts the pages.
func writeNodes(out io.Writer, v mvcc.View) (layout, error) {
	pages := &pageWriter{out: out, next: metaPages}
	w := &writer{
		buckets:  map[string]*tree{},
		unsorted: map[string]map[string][]byte{},
		state:    etcdauth.State{Revision: 1},
	}
	for _, name := range [][]byte{
		bucketKey, bucketLease, bucketAlarm, bucketAuth, bucketAuthUsers, bucketAuthRoles,
		bucketMeta, bucketMembers, bucketMembersRemoved, bucketCluster,
	} {
		w.buckets[string(name)] = pages.newTree()
		w.unsorted[string(name)] = map[string][]byte{}
	}
	meta, err := mvcc.ReadContents(v, w)
	if err != nil {
		return layout{}, err
	}
	w.describe(meta)
	root, err := w.finish(pages.newTree())
	return layout{root, pages.next}, err
}

// finish completes all buckets and adds them to top, whose root it returns.
func (w *writer) finish(top *tree) (root uint64, err error) {
	for _, name := range slices.Sorted(maps.Keys(w.buckets)) {
		bucket, records := w.buckets[name], w.unsorted[name]
		for _, key := range slices.Sorted(maps.Keys(records)) {
			if err := bucket.put([]byte(key), records[key]); err != nil {
				return 0, err
			}
		}
		if err := top.putBucket([]byte(name), bucket); err != nil {
			return 0, err
		}
	}
	return top.finish()
}

// put adds a record whose key follows all others in its bucket.
func (w *writer) put(bucket, key, value []byte) error {
	return w.buckets[string(bucket)].put(key, value)
}

// putUnsorted adds a record to a bucket for which put is not used. It keeps value.
func (w *writer) putUnsorted(bucket, key, value []byte) {
	w.unsorted[string(bucket)][string(key)] = value
}

// Change implements mvcc.Contents.
func (w *writer) Change(key, value []byte) error {
	return w.put(bucketKey, key, value)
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
	w.putUnsorted(bucketAlarm, key, nil)
	return nil
}

// Auth implements mvcc.Contents.
func (w *writer) Auth(key string, value []byte) error {
	user, role, err := etcdauth.Parse(key, value)
	switch {
	case err != nil:
		return err
	case user != nil:
		return w.put(bucketAuthUsers, user.Name, value)
	case role != nil:
		return w.put(bucketAuthRoles, role.Name, value)
	}
	w.state, err = etcdauth.DecodeState(value)
	return err
}

// describe adds the records that describe the whole database.
func (w *writer) describe(m mvcc.Meta) {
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
	for _, r := range records {
		w.putUnsorted(r.bucket, r.key, r.value)
	}
}

func encodeUint64(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }

// encodeRevision returns etcd's encoding of the first change of a revision.
func encodeRevision(main int64) []byte {
	return append(append(encodeUint64(uint64(main)), '_'), encodeUint64(0)...)
}
