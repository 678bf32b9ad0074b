package backend

import (
	"crypto/rand"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/internal/dev/level"
	"zebu/internal/dev/need"
	"zebu/internal/dev/wait"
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
			if err := b.Collect(); err != nil {
				t.Fatal(err)
			}
			if sum := b.tableBytes() + segmentBytes(t, dir); sum > 2_000_000 {
				t.Errorf("%d bytes are left of 1 MB that is in use", sum)
			}
			// Badger removes the logs of memtables in the background.
			wait.Until(t, "the files to shrink", func() bool { return b.Size() <= 20_000_000 })
			if err := b.Close(); err != nil {
				t.Fatal(err)
			}
			b, s = mustOpen(t, dir, memTableSize)
			if got := describe(t, s); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
			if err := b.Close(); err != nil {
				t.Error(err)
			}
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
	if err := b.Collect(); err != nil {
		t.Fatal(err)
	}
	if _, err := b.Sync(); err != nil {
		t.Fatal(err)
	}
	copied, opened := mustOpen(t, copyOpenDir(t, b.dir), smallMemTable)
	if got, want := describe(t, opened), describe(t, s); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	for _, b := range []*Backend{copied, b} {
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	}
}

// TestCollectNothing calls Collect on a directory without any records.
func TestCollectNothing(t *testing.T) {
	b, err := Open(t.TempDir(), nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := b.Collect(); err != nil {
		t.Error(err)
	}
	if err := b.Close(); err != nil {
		t.Error(err)
	}
}
