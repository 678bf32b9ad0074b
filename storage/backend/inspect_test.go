package backend

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/storage/backend/internal/badgerfiles"
)

// requireSameAsOpen checks that Inspect finds in a directory what Open finds there.
func requireSameAsOpen(t *testing.T, dir string) Contents {
	t.Helper()
	got, err := Inspect(dir)
	require.NoError(t, err)
	b, s := mustOpen(t, dir, memTableSize)
	assert.Equal(t, (Contents{Applied: s.Applied(), Empty: s.Empty()}), got)
	mustClose(t, b)
	return got
}

// TestInspect reads records from tables, and from the logs of a process that was killed. The name
// of the directory has the characters of a pattern.
func TestInspect(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "zk[1]")
	requireSameAsOpen(t, dir)
	for i, request := range []mvcc.Message{
		&pb.LeaseGrantRequest{ID: 1, TTL: 100},
		&pb.LeaseRevokeRequest{ID: 1},
		&pb.PutRequest{Key: []byte("k")},
	} {
		b, s := mustOpen(t, dir, memTableSize)
		require.NoError(t, errors.Join(apply(s, proto.Zxid(i+1), request), b.Commit(s.TakeBatch())))
		mustSync(t, b)
		killed := filepath.Join(memoryDir(t), "[x")
		require.NoError(t, os.Rename(copyOpenDir(t, dir), killed))
		mustClose(t, b)
		for _, dir := range []string{killed, dir} {
			c := requireSameAsOpen(t, dir)
			assert.Equal(t, proto.Zxid(i+1), c.Applied, "after %v", request)
			assert.Equal(t, i == 1, c.Empty, "after %v", request)
		}
	}
}

func TestInspectVerifiesValueFiles(t *testing.T) {
	dir := memoryDir(t)
	b, s := mustOpen(t, dir, smallMemTable)
	putLarge(t, b, s, "k", 1)
	putLarge(t, b, s, "k", 2)
	compactAll(t, b, s)
	mustClose(t, b)
	requireSameAsOpen(t, dir) // the file of the first value is gone
	files, err := badgerfiles.List(dir, "*"+valueSuffix)
	require.NoError(t, err)
	require.Len(t, files, 1)
	for _, damage := range []func() error{
		func() error { return os.WriteFile(files[0], make([]byte, 2*largeSize), 0o600) },
		func() error { return os.Remove(files[0]) },
	} {
		require.NoError(t, damage())
		assert.ErrorIs(t, Check(dir), mvcc.ErrDamaged)
	}
}

// Check returns the error of [Inspect].
func Check(dir string) error {
	_, err := Inspect(dir)
	return err
}
