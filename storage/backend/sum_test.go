package backend

import (
	"context"
	"errors"
	"io"
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
)

// changeKey returns the key of the first change of a revision.
func changeKey(revision uint64) []byte {
	return changeID{main: revision}.appendKey(nil)
}

// writeBehind changes Badger's records without the Backend's knowledge.
func writeBehind(t *testing.T, b *Backend, ops ...mvcc.Op) {
	t.Helper()
	err := b.db.Update(func(txn *badger.Txn) (err error) {
		for _, op := range ops {
			if op.Delete {
				err = errors.Join(err, txn.Delete(op.Key))
			} else {
				err = errors.Join(err, txn.Set(op.Key, op.Value))
			}
		}
		return err
	})
	require.NoError(t, err)
}

// compactedStore returns a store in which no check for gaps covers the changes. Revision 2 is the
// only value in its segment, 3 is large, 4 is deleted, and 5 is small.
func compactedStore(t *testing.T) (*Backend, *mvcc.Store) {
	t.Helper()
	b, s := mustOpen(t, memoryDir(t), smallMemTable)
	do(t, s, &pb.PutRequest{Key: []byte("object"), Value: object(0)})
	putLarge(t, b, s, "large", 1)
	do(t, s, &pb.PutRequest{Key: []byte("small")})
	do(t, s, &pb.PutRequest{Key: []byte("small")})
	do(t, s, &pb.PutRequest{Key: []byte("last")})
	do(t, s, &pb.LeaseGrantRequest{ID: 7, TTL: 100})
	compactAll(t, b, s)
	return b, s
}

// TestLostRecords leaves what a merge of Badger leaves if it could not create a table.
func TestLostRecords(t *testing.T) {
	lease := []byte("l\x00\x00\x00\x00\x00\x00\x00\x07")
	lose := func(key []byte) mvcc.Op { return mvcc.Op{Key: key, Delete: true} }
	for name, ops := range map[string][]mvcc.Op{
		"change in a segment":    {lose(changeKey(2))},
		"large change":           {lose(changeKey(3))},
		"index of a large value": {lose(indexKey(changeKey(3)))},
		"small change":           {lose(changeKey(5))},
		"change and deletion":    {lose(changeKey(5)), {Key: changeKey(4)}},
		"lease":                  {lose(lease)},
		"new value of a lease":   {{Key: lease, Value: make([]byte, 16)}},
	} {
		t.Run(name, func(t *testing.T) {
			b, s := compactedStore(t)
			writeBehind(t, b, ops...)
			do(t, s, &pb.PutRequest{Key: []byte("later")})
			commitAll(t, b, s)
			_, err := b.fill(nil) // repeats the commit record
			require.NoError(t, err)
			crashed := copyOpenDir(t, b.dir)
			mustClose(t, b)
			requireRefused(t, crashed)
			requireRefused(t, b.dir)
		})
		t.Run(name+" in a copy", func(t *testing.T) {
			b, _ := compactedStore(t)
			writeBehind(t, b, ops...)
			requireNoCopy(t, b)
		})
	}
}

// A wrapper that adds or replaces some methods of a view must not hide its check.
func TestWrappedViewFindsLostRecords(t *testing.T) {
	b, _ := compactedStore(t)
	defer b.Close()
	writeBehind(t, b, mvcc.Op{Key: changeKey(5), Delete: true})
	wrapped := struct{ mvcc.View }{b.View()}
	defer wrapped.Close()
	assert.ErrorIs(t, mvcc.WriteImage(io.Discard, wrapped), mvcc.ErrDamaged)
	requireDamageReported(t, b)
}

// TestLostBatch loses a batch together with its commit record. The records then fit the commit
// record before.
func TestLostBatch(t *testing.T) {
	b, s := compactedStore(t)
	do(t, s, &pb.PutRequest{Key: []byte("later")})
	commitAll(t, b, s)
	writeBehind(t, b, mvcc.Op{Key: changeKey(uint64(s.Revision())), Delete: true},
		mvcc.Op{Key: b.commitRecords[len(b.commitRecords)-1].key(), Delete: true})
	requireNoCopy(t, b)
}

// TestReadOfLostRecord checks that the owner learns of a loss from a read of one key or of many.
func TestReadOfLostRecord(t *testing.T) {
	for name, r := range map[string]*pb.RangeRequest{
		"get":   {Key: []byte("small")},
		"range": {Key: []byte{0}, RangeEnd: []byte{0}},
	} {
		t.Run(name, func(t *testing.T) {
			b, _ := compactedStore(t)
			shared := &Shared{Backend: b}
			defer shared.Close()
			s, err := mvcc.Open(shared, mvcc.Options{})
			require.NoError(t, err)
			writeBehind(t, b, mvcc.Op{Key: changeKey(5), Delete: true})
			shared.Refresh()
			_, err = s.Range(r)
			assert.ErrorIs(t, err, mvcc.ErrDamaged, "Range")
			requireDamageReported(t, b)
		})
	}
}

// requireNoCopy checks that copies of all records fail, and that the owner learns of it. It closes
// the Backend.
func requireNoCopy(t *testing.T, b *Backend) {
	t.Helper()
	shared := &Shared{Backend: b}
	defer shared.Close()
	v := shared.View()
	defer v.Close()
	ignore := func(*mvcc.Batch) error { return nil }
	_, err := mvcc.ReadContents(v, mvcc.NewImporter(ignore))
	assert.ErrorIs(t, err, mvcc.ErrDamaged, "ReadContents")
	require.ErrorIs(t, mvcc.WriteImage(io.Discard, v), mvcc.ErrDamaged, "WriteImage")
	requireDamageReported(t, b)
}

func requireDamageReported(t *testing.T, b *Backend) {
	t.Helper()
	err := context.Cause(b.intact)
	assert.ErrorIs(t, err, mvcc.ErrDamaged, "what OnDamage would report")
}

// requireRefused checks that a directory counts as damaged, and keeps its values.
func requireRefused(t *testing.T, dir string) {
	t.Helper()
	values := func() []string { return append(listSegments(t, dir), listValueFiles(t, dir)...) }
	before := values()
	for range 2 {
		assert.ErrorIs(t, Check(dir), mvcc.ErrDamaged, "Check")
		b, err := open(dir, nil, smallMemTable)
		if err == nil {
			mustClose(t, b)
		}
		assert.ErrorIs(t, err, mvcc.ErrDamaged, "Open")
	}
	if after := values(); !slices.Equal(after, before) {
		t.Errorf("the files of values are %v, and were %v", after, before)
	}
}

// TestMarkWithoutSum opens a directory to which an older version has written last.
func TestMarkWithoutSum(t *testing.T) {
	b, _ := compactedStore(t)
	this, value, _ := b.nextCommitRecord(b.seq+1, &mvcc.Batch{})
	v := b.newView()
	meta, err := v.meta()
	v.Close()
	require.NoError(t, err)
	writeBehind(t, b, mvcc.Op{Key: changeKey(5), Delete: true},
		mvcc.Op{Key: this.key(), Value: append(value, meta...)})
	mustClose(t, b)
	for range 2 { // first without a sum, then with the one that began there
		require.NoError(t, Check(b.dir))
		b, s := mustOpen(t, b.dir, smallMemTable)
		do(t, s, &pb.PutRequest{Key: []byte("later")})
		commitAll(t, b, s)
		mustClose(t, b)
	}
	b, _ = mustOpen(t, b.dir, smallMemTable)
	writeBehind(t, b, mvcc.Op{Key: changeKey(2), Delete: true})
	mustClose(t, b)
	requireRefused(t, b.dir)
}
