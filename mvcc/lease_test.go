package mvcc

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// TestMissingLeaseIsGranted has keys that name a lease that does not exist, as data from etcd can.
// What happens to them must not depend on whether a server has been restarted since the grant.
func TestMissingLeaseIsGranted(t *testing.T) {
	for _, restart := range []bool{false, true} {
		s := newTestStore(t, Options{})
		s.do(&pb.LeaseGrantRequest{ID: 7, TTL: 60}, nil)
		for _, key := range []string{"deleted", "kept", "replaced", "unchanged"} {
			s.do(put(key, "v", 7), nil)
		}
		s.remove(leaseKey(7))
		s.store()
		s.open()
		s.do(&pb.DeleteRangeRequest{Key: []byte("deleted")}, nil)
		s.do(&pb.PutRequest{Key: []byte("kept"), IgnoreLease: true}, nil)
		s.do(put("replaced", "w", 0), nil)
		if got := s.LeaseKeys(7); got != nil {
			t.Errorf("the missing lease has the keys %q", got)
		}
		s.do(&pb.LeaseGrantRequest{ID: 7, TTL: 60}, nil)
		if restart {
			s.store()
			s.open()
		}
		if got := s.LeaseKeys(7); !slices.Equal(got, []string{"kept", "unchanged"}) {
			t.Errorf("restart %v: the new lease has the keys %q", restart, got)
		}
		s.do(&pb.LeaseRevokeRequest{ID: 7}, nil)
		left, err := s.Range(&pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}})
		require.NoError(t, err, "restart %v: after the lease has ended", restart)
		assert.EqualValues(t, 1, left.Count, "restart %v: after the lease has ended", restart)
	}
}
