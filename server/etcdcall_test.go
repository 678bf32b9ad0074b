package server

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/test/harness/must"
)

// countedViews is a storage that knows how many views are open.
type countedViews struct {
	mvcc.Memory
	open int
}

type countedView struct {
	mvcc.View
	of *countedViews
}

func (s *countedViews) View() mvcc.View {
	s.open++
	return countedView{s.Memory.View(), s}
}

func (v countedView) Close() { v.of.open-- }

// An open view would prevent the server from stopping.
func TestValuesOfAnAbandonedCallAreClosed(t *testing.T) {
	storage := new(countedViews)
	store := must.Get(mvcc.Open(storage, mvcc.Options{}))(t)
	record := must.Get(mvcc.NewRecord(&pb.PutRequest{Key: []byte("k"), PrevKv: true}).Encode())(t)
	apply := func() *mvcc.Values {
		_, values, err := store.StartApply(store.Applied()+1, record)
		require.NoError(t, err)
		batch := store.TakeBatch()
		storage.Commit(batch)
		store.BatchCommitted(batch)
		return values
	}
	require.Nil(t, apply(), "values for a new key")
	var early, late etcdCall
	early.abandon()
	early.ReadLater(apply())
	late.ReadLater(apply())
	assert.Equal(t, 1, storage.open, "views while one caller waits")
	late.abandon()
	assert.Zero(t, storage.open, "views")
}
