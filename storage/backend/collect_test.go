package backend

import (
	"crypto/rand"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/test/harness/level"
	"zebu/test/harness/need"
	"zebu/test/harness/wait"
)

// TestCollectAfterCompaction calls Collect directly after a compaction. The space of the old values
// must be free then, whether or not Badger has already merged tables.
func TestCollectAfterCompaction(t *testing.T) {
	need.Unix(t, "sparse files")
	sizes := map[string]int{"small": 5, "large": 60}
	if level.Short() {
		delete(sizes, "large")
	}
	for name, megabytes := range sizes {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			b, s := mustOpen(t, dir, memTableSize)
			value := make([]byte, 100_000)
			for i := range megabytes * 10 {
				setSegments(b, i%3*len(value), b.segments.full) // some values are in tables
				rand.Read(value)
				do(t, s, &pb.PutRequest{Key: []byte{byte(i % 10)}, Value: value})
				commitAll(t, b, s)
			}
			do(t, s, &pb.CompactionRequest{Revision: s.Revision()})
			for s.CompactStep(1000) {
				commitAll(t, b, s)
			}
			commitAll(t, b, s)
			want := describe(t, s)
			require.NoError(t, b.Collect())
			if sum := b.tableBytes() + segmentBytes(t, dir); sum > 2_000_000 {
				t.Errorf("%d bytes are left of 1 MB that is in use", sum)
			}
			// Badger removes the logs of memtables in the background.
			wait.Until(t, "the files to shrink", func() bool { return b.Size() <= 20_000_000 })
			require.NoError(t, b.Close())
			b, s = mustOpen(t, dir, memTableSize)
			assert.Equal(t, want, describe(t, s))
			assert.NoError(t, b.Close())
		})
	}
}

// TestCollectAndLosePower opens what is on disk after Collect and Sync.
func TestCollectAndLosePower(t *testing.T) {
	b, s := mustOpen(t, t.TempDir(), smallMemTable)
	for range 50 {
		do(t, s, &pb.PutRequest{Key: []byte("k"), Value: make([]byte, 50_000)})
		commitAll(t, b, s)
	}
	require.NoError(t, b.Collect())
	_, err := b.Sync()
	require.NoError(t, err)
	copied, opened := mustOpen(t, copyOpenDir(t, b.dir), smallMemTable)
	got, want := describe(t, opened), describe(t, s)
	assert.Equal(t, want, got)
	for _, b := range []*Backend{copied, b} {
		assert.NoError(t, b.Close())
	}
}

// TestCollectNothing calls Collect on a directory without any records.
func TestCollectNothing(t *testing.T) {
	b, err := Open(t.TempDir(), nil)
	require.NoError(t, err)
	assert.NoError(t, b.Collect())
	assert.NoError(t, b.Close())
}
