package keyspace

import (
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/test/harness/must"
)

// After Sync, a purge may remove the logs. Package replicastore tests that the keys then survive a
// power cut up to the zxid that it has recorded.
func TestSyncMakesAllChangesDurable(t *testing.T) {
	withService(t, func(t *testing.T, s *Service) {
		s.apply(t, &pb.PutRequest{Key: testKey})
		require.NoError(t, s.Sync())
		require.Equal(t, s.current.Store.Applied(), must.Get(s.keys.SyncedAt())(t))
	})
}
