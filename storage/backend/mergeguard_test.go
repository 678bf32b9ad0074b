package backend

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	badgerpb "github.com/dgraph-io/badger/v4/pb"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/storage/backend/internal/badgerfiles"
	"zebu/test/harness/wait"
)

// storeBeforeMerge returns a store whose tables wait for a merge, and a function that allows it.
// The store has the given number of keys of 40 kB.
func storeBeforeMerge(t *testing.T, keys int) (b *Backend, s *mvcc.Store, allow func()) {
	t.Helper()
	b, s = mustOpen(t, memoryDir(t), smallMemTable)
	useNoSegments(b)
	b.mergeMu.Lock()
	b.setMerging(false)
	for i := range keys {
		value := bytes.Repeat([]byte{byte(i)}, 40_000)
		do(t, s, &pb.PutRequest{Key: fmt.Append(nil, i), Value: value})
		commitAll(t, b, s)
	}
	mustFlush(t, b)
	mustSync(t, b)
	return b, s, func() {
		b.setMerging(true)
		b.mergeMu.Unlock()
	}
}

func mustFlush(t *testing.T, b *Backend) {
	t.Helper()
	require.NoError(t, b.flush())
}

// blockTable takes the name of the n-th table from now, so that Badger cannot create it.
func blockTable(t *testing.T, b *Backend, n uint64) {
	t.Helper()
	wait.Until(t, "the last flush", func() bool { return len(memFiles(t, b.dir)) == 1 })
	var last uint64
	for _, table := range b.db.Tables() {
		last = max(last, table.ID)
	}
	require.NoError(t, os.WriteFile(badgerfiles.TablePath(b.dir, last+n), nil, 0o600))
}

// TestFailedMerge lets a merge fail to create a table. No reader may notice that, and the merge
// must be repeated.
func TestFailedMerge(t *testing.T) {
	for name, c := range map[string]struct {
		keys    int
		blocked uint64
	}{
		"the only table":    {keys: 120, blocked: 1},
		"the second of two": {keys: 260, blocked: 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, s, allow := storeBeforeMerge(t, c.keys)
			want := fingerprint(t, b)
			blockTable(t, b, c.blocked)
			allow()
			wait.Until(t, "a merge", func() bool {
				merged := !b.needsMerge()
				requireRecords(t, "during the merge", b, want)
				return merged
			})
			requireNoMergeLeft(t, b)
			requireOpensWith(t, copyOpenDir(t, b.dir), want)
			do(t, s, &pb.PutRequest{Key: []byte("later")})
			commitAll(t, b, s)
			want = fingerprint(t, b)
			mustClose(t, b)
			requireOpensWith(t, b.dir, want)
		})
	}
}

// requireNoMergeLeft waits until the guard has seen the end of all merges.
func requireNoMergeLeft(t *testing.T, b *Backend) {
	t.Helper()
	wait.Until(t, "the end of all merges", func() bool { return b.merges.Built() == 0 })
}

// TestFailedMergeOnDemand lets the merge of a defragmentation fail.
func TestFailedMergeOnDemand(t *testing.T) {
	t.Parallel()
	b, _, allow := storeBeforeMerge(t, 140)
	want := fingerprint(t, b)
	blockTable(t, b, 1)
	if err := b.db.Flatten(1); err == nil {
		t.Error("got no error, want that of the merge")
	}
	allow()
	requireRecords(t, "after the merge", b, want)
	mustClose(t, b)
	requireOpensWith(t, b.dir, want)
}

// TestCrashBeforeMergeIsVerified leaves the record of a merge that has created no table.
func TestCrashBeforeMergeIsVerified(t *testing.T) {
	b, _, allow := storeBeforeMerge(t, 30)
	defer mustClose(t, b)
	defer allow()
	var merge badgerfiles.ManifestRecord
	for _, table := range b.db.Tables() {
		change := &badgerpb.ManifestChange{Id: table.ID, Op: badgerpb.ManifestChange_DELETE}
		merge = append(merge, change)
	}
	record, err := merge.Encode()
	require.NoError(t, err)
	left, dir := readFiles(t, copyOpenDir(t, b.dir)), memoryDir(t)
	left["MANIFEST"] = append(left["MANIFEST"], record...)
	left.write(t, dir)
	requireOpensWith(t, dir, fingerprint(t, b))
}

// TestIncompleteWriteToManifest leaves half a record, as a full disk does. Badger appends the next
// record after it, where no start would find it.
func TestIncompleteWriteToManifest(t *testing.T) {
	t.Parallel()
	b, s, allow := storeBeforeMerge(t, 1)
	allow()
	_, err := b.merges.Manifest().WriteString("\x00\x00\x00\x06\x12")
	require.NoError(t, err)
	do(t, s, &pb.PutRequest{Key: []byte("later")})
	commitAll(t, b, s)
	want := fingerprint(t, b)
	mustClose(t, b)
	requireOpensWith(t, b.dir, want)
}

// TestDeletionsDuringFailedMerge lets the merge of the oldest table fail. A second goroutine of
// Badger would merge the newer tables of level 0 meanwhile, and drop their deletions.
func TestDeletionsDuringFailedMerge(t *testing.T) {
	t.Parallel()
	b, s, allow := storeBeforeMerge(t, 140)
	do(t, s, &pb.PutRequest{Key: []byte("0")})
	compactAll(t, b, s)
	mustFlush(t, b)
	want, dir := fingerprint(t, b), copyOpenDir(t, b.dir)
	for _, table := range b.db.Tables() { // Badger does that only with tables of some age
		path := badgerfiles.TablePath(dir, table.ID)
		require.NoError(t, os.Chtimes(path, time.Time{}, time.Unix(1, 0)))
	}
	allow()
	mustClose(t, b)
	b, _ = mustOpen(t, dir, smallMemTable)
	defer mustClose(t, b)
	b.mergeMu.Lock()
	b.setMerging(false)
	blockTable(t, b, 1)
	b.setMerging(true)
	b.mergeMu.Unlock()
	wait.Until(t, "a merge", func() bool { return !b.needsMerge() })
	requireRecords(t, "after the merge", b, want)
}

// TestOpenAfterMergesHaveFailedForLong closes and opens a directory in which level 0 and all
// memtables are full. The power fails in between.
func TestOpenAfterMergesHaveFailedForLong(t *testing.T) {
	t.Parallel()
	b, s, _ := storeBeforeMerge(t, 1)
	synced := readFiles(t, copyOpenDir(t, b.dir))
	for len(b.db.Tables()) < b.db.Opts().NumLevelZeroTablesStall {
		mustFlush(t, b)
	}
	for len(memFiles(t, b.dir)) < waitingMemTables+2 {
		do(t, s, &pb.PutRequest{Key: []byte("k"), Value: make([]byte, 40_000)})
		commitAll(t, b, s)
	}
	want := fingerprint(t, b)
	b.mergeMu.Unlock()
	mustClose(t, b)
	left, dir := readFiles(t, copyOpenDir(t, b.dir)), memoryDir(t)
	synced = withSyncedLogs(t, synced, left)
	for name := range left {
		if filepath.Ext(name) == ".mem" {
			left[name] = synced[name]
		}
	}
	left.write(t, dir)
	requireOpensWith(t, dir, want)
}
