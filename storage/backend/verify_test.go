package backend

import (
	"bytes"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
)

// openAsLarge opens a directory as if it had too many values to verify them first.
func openAsLarge(fsys vfs.FS, dir string) (*Backend, error) {
	b := newBackend(fsys, dir, nil, smallMemTable)
	b.verifyAtOpen = 0
	return b, b.open(smallMemTable)
}

// TestDamageAfterOpen changes a value that nobody reads. The owner must learn of it, and the next
// Open must refuse the directory until the value is repaired.
func TestDamageAfterOpen(t *testing.T) {
	const keys = 2 * verifyStepBytes / objectSize
	b, s := mustOpen(t, memoryDir(t), smallMemTable)
	putObjects(t, b, s, 0, keys-1, 1)
	mustClose(t, b)
	dir, paths := b.dir, listSegments(t, b.dir)
	name := filepath.Base(paths[len(paths)-1])
	flip := func(dir string) {
		data, err := os.ReadFile(filepath.Join(dir, name))
		require.NoError(t, err)
		data[len(data)-1] ^= 1
		dirContents{name: data}.write(t, dir)
	}
	flip(dir)
	b, err := openAsLarge(vfs.OS, dir)
	require.NoError(t, err)
	found := make(chan error, 1)
	b.OnDamage(func(err error) { found <- err })
	errs := []error{<-found, b.Commit(&mvcc.Batch{})}
	dir = copyOpenDir(t, dir)
	mustClose(t, b)
	_, err = openAsLarge(vfs.OS, dir)
	for i, err := range append(errs, err) {
		assert.ErrorIs(t, err, mvcc.ErrDamaged, "error %d", i)
	}
	flip(dir)
	b, err = openAsLarge(vfs.OS, dir)
	require.NoError(t, err)
	defer mustClose(t, b)
	_, err = os.Stat(filepath.Join(dir, suspectName))
	assert.Error(t, err, "the directory is still suspect")
}

// TestOutlines compares the outlines with the whole values, before and after a move.
func TestOutlines(t *testing.T) {
	var reads atomic.Int64
	disk := vfs.NewFaulty(vfs.OS, func(op vfs.Op, path string) *vfs.Fault {
		if op == vfs.OpRead && isSegment(path) {
			reads.Add(1)
		}
		return nil
	})
	b, err := openWithValuesOn(disk, memoryDir(t), nil, smallMemTable)
	require.NoError(t, err)
	shared := &Shared{Backend: b}
	defer shared.Close()
	_, s := mustStore(t, b)
	do(t, s, &pb.LeaseGrantRequest{ID: 7, TTL: 100})
	do(t, s, &pb.PutRequest{Key: []byte("leased"), Value: object(0), Lease: 7})
	do(t, s, &pb.PutRequest{Key: []byte("small")})
	do(t, s, &pb.PutRequest{Key: bytes.Repeat([]byte("k"), 2*maxOutline), Value: object(0)})
	putLarge(t, b, s, "large", 1)
	putObjects(t, b, s, 0, 19, 1)
	do(t, s, &pb.DeleteRangeRequest{Key: []byte("0000"), RangeEnd: []byte("0010")})
	commitAll(t, b, s)
	for range 2 {
		shared.Refresh()
		view := shared.View()
		before := reads.Load()
		got := outlines(t, view)
		if n := reads.Load() - before; n != 1 {
			t.Errorf("%d reads of segments, want one for the long key", n)
		}
		assert.Equal(t, outlines(t, mvcc.UncheckedView{Records: view}), got)
		view.Close()
		compactAll(t, b, s)
		require.NoError(t, b.collectSegments())
	}
}

// outlines returns the outlines of all changes, each without its value.
func outlines(t *testing.T, v mvcc.View) (all []mvcc.Outline) {
	t.Helper()
	err := v.ScanOutlines([]byte{'k'}, []byte{'l'}, func(_ []byte, o mvcc.Outline) error {
		var kv mvccpb.KeyValue
		err := kv.Unmarshal(o.KeyValue)
		kv.Value = nil
		o.KeyValue = []byte(kv.String())
		all = append(all, o)
		return err
	})
	require.NoError(t, err)
	require.NotEmpty(t, all)
	return all
}

func TestValuesAreVerifiedAgain(t *testing.T) {
	for _, pattern := range []string{"*" + segmentSuffix, "*" + valueSuffix} {
		b, s := mustOpen(t, memoryDir(t), smallMemTable)
		putObjects(t, b, s, 0, 1, 1)
		putLarge(t, b, s, "large", 1)
		putLarge(t, b, s, "last", 2)
		mustClose(t, b)
		b = newBackend(vfs.OS, b.dir, nil, smallMemTable)
		b.verifyInterval = time.Millisecond
		require.NoError(t, b.open(smallMemTable))
		paths, _ := filepath.Glob(filepath.Join(b.dir, pattern))
		require.NoError(t, os.Truncate(paths[len(paths)-1], 1))
		found := make(chan error, 1)
		b.OnDamage(func(err error) { found <- err })
		assert.ErrorIs(t, <-found, mvcc.ErrDamaged, pattern)
		mustClose(t, b)
	}
}
