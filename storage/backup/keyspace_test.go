package backup

import (
	"bytes"
	"errors"
	"testing"

	"github.com/golang/snappy"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"zebu/mvcc"
	"zebu/storage/backend"
	"zebu/test/harness/must"
)

// A 32-bit build cannot store etcd keys, but its users must get their znodes back.
func TestOnlyEtcdContentNeedsTheBackend(t *testing.T) {
	openBackend = func(string, *zap.Logger) (*backend.Backend, error) { return nil, errors.ErrUnsupported }
	defer func() { openBackend = backend.Open }()
	d := &Dir{Path: t.TempDir()}
	addBackup(t, d, 1, 2, 3)
	s := must.Get(must.Get(Open(d.Path))(t).Load(t.Context(), Target{}, noProgress))(t)
	defer func() { assert.NoError(t, s.Close()) }()
	assert.Equal(t, 2, must.Get(s.Counts())(t).Sessions)
	assert.False(t, s.UsesEtcd())
	_, err := s.Restore(Seen{}, true, true)
	require.NoError(t, err)

	load := func(from mvcc.Storage) error {
		var image bytes.Buffer
		w := snappy.NewBufferedWriter(&image)
		require.NoError(t, errors.Join(mvcc.WriteImage(w, from.View()), w.Close()))
		k := must.Get(newKeySpace())(t)
		return errors.Join(k.load(&image), k.close())
	}
	var other mvcc.Memory
	require.NoError(t, load(&other), "the etcd API was enabled, but not used")
	grant := must.Get(mvcc.NewRecord(&pb.LeaseGrantRequest{ID: 1, TTL: 60}).Encode())(t)
	store := must.Get(mvcc.Open(&other, mvcc.Options{}))(t)
	must.Get(store.Replay(1, grant))(t)
	other.Commit(store.TakeBatch())
	must.Get(s.keys.store.Replay(1<<50, grant))(t)
	require.ErrorIs(t, load(&other), errors.ErrUnsupported, "a lease in the snapshot")
	require.ErrorIs(t, s.keys.commit(), errors.ErrUnsupported, "a lease in the log")
}
