package backend

import (
	"bytes"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
)

// TestSplitBatchIsAtomic lets the disk run full after each piece of a batch. Views must then have
// nothing of the batch, and a start after a crash all of it.
func TestSplitBatchIsAtomic(t *testing.T) {
	var allowed atomic.Uint64 // the last batch that has space
	b := newBackend(vfs.OS, memoryDir(t), nil, smallMemTable)
	b.free = func(string) int64 {
		if b.lastSeq() < allowed.Load() {
			return 1 << 40
		}
		return 0
	}
	allowed.Store(1)
	require.NoError(t, b.open(smallMemTable))
	_, s := mustStore(t, b)
	var model mvcc.Memory
	s.SetAuth("0", largeValue(0))
	batch := put(t, s, "k", object(0))
	model.Commit(batch)
	require.NoError(t, b.Commit(batch))
	before := fingerprint(t, &model)

	do(t, s, &pb.PutRequest{Key: []byte("k"), Value: largeValue(1)})
	for i := range 8 {
		s.SetAuth(fmt.Sprint(i), bytes.Repeat([]byte{byte(i)}, 30_000))
	}
	do(t, s, &pb.PutRequest{Key: []byte("k"), Value: object(2)})
	do(t, s, &pb.CompactionRequest{Revision: s.Revision()})
	s.CompactStep(10)
	batch = put(t, s, "large", largeValue(3))
	model.Commit(batch)
	after := fingerprint(t, &model)

	interruptions := 0
	for ; ; interruptions++ {
		allowed.Add(1)
		err := b.Commit(batch)
		if err == nil {
			break
		}
		requireNoSpace(t, err)
		mustSync(t, b)
		b.removeObsoleteFiles()
		requireRecords(t, "between two pieces", b, before)
		requireOpensWith(t, copyOpenDir(t, b.dir), after)
	}
	assert.GreaterOrEqual(t, interruptions, 3, "interruptions")
	requireRecords(t, "after the last piece", b, after)
	allowed.Add(1)
	mustSync(t, b)
	requireValueFiles(t, b, 1)
	mustClose(t, b)
	requireOpensWith(t, b.dir, after)
}

// TestBatchOfSeveralSegments has more values in one batch than the offsets of a segment allow.
func TestBatchOfSeveralSegments(t *testing.T) {
	b, s := mustOpen(t, memoryDir(t), smallMemTable)
	b.writeMu.Lock()
	b.segments.maxOffset = 3 * objectSize
	b.writeMu.Unlock()
	putObjects(t, b, s, 100, 101, 1)
	for i := range 10 {
		do(t, s, &pb.PutRequest{Key: fmt.Append(nil, i), Value: object(i)})
	}
	commitAll(t, b, s)
	assert.Len(t, listSegments(t, b.dir), 4, "the segments")
	want := fingerprint(t, b)
	mustClose(t, b)
	requireOpensWith(t, b.dir, want)
}
