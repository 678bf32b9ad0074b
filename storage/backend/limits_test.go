package backend

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/test/harness/level"
)

// do applies a request to a Store.
func do(t *testing.T, s *mvcc.Store, m mvcc.Message) {
	t.Helper()
	require.NoError(t, apply(s, s.Applied()+1, m))
}

// commitAll commits all batches of a Store.
func commitAll(t *testing.T, b *Backend, s *mvcc.Store) {
	t.Helper()
	for batch := s.TakeBatch(); batch != nil; batch = s.TakeBatch() {
		require.NoError(t, b.Commit(batch))
		s.BatchCommitted(batch)
	}
}

// TestManyVersionsOfAKey compacts more versions of one key than Badger can delete in one write.
func TestManyVersionsOfAKey(t *testing.T) {
	versions := 30_000
	if level.Short() {
		versions = 15_000
	}
	b, s := mustOpen(t, t.TempDir(), memTableSize)
	defer b.Close()
	for i := range versions {
		do(t, s, &pb.PutRequest{Key: []byte("k"), Value: []byte("v")})
		if i%4000 == 0 {
			commitAll(t, b, s)
		}
	}
	commitAll(t, b, s)
	do(t, s, &pb.CompactionRequest{Revision: s.Revision()})
	for s.CompactStep(1000) {
		commitAll(t, b, s)
	}
	commitAll(t, b, s)
}

// TestManyLeases writes more leases, at once and from an image, than Badger accepts in one write.
func TestManyLeases(t *testing.T) {
	n := 30_000
	if level.Short() {
		n = 15_000
	}
	b, s := mustOpen(t, t.TempDir(), memTableSize)
	defer b.Close()
	for i := range int64(n) {
		do(t, s, &pb.LeaseGrantRequest{ID: i + 1, TTL: 1000})
	}
	commitAll(t, b, s)
	view := b.View()
	defer view.Close()
	var image bytes.Buffer
	require.NoError(t, mvcc.WriteImage(&image, view))
	other, err := Open(t.TempDir(), nil)
	require.NoError(t, err)
	defer other.Close()
	_, err = other.Import(&image)
	require.NoError(t, err)
	s, err = mvcc.Open(other, mvcc.Options{})
	require.NoError(t, err)
	require.Equal(t, n, s.NumLeases())
	require.Equal(t, proto.Zxid(n), s.Applied())
}
