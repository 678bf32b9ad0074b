package mvcc

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/proto"
)

func TestLessor(t *testing.T) {
	l := NewLessor(0, []Lease{{ID: 1, TTL: 10}, {ID: 2, TTL: 100, Remaining: 20}}, 500)
	expired := func(now proto.Millis, want ...LeaseID) {
		t.Helper()
		assert.Equal(t, want, l.Expired(now, 100), "expired at %d", now)
	}
	renew := func(now proto.Millis, id LeaseID, ttl int64, want Renewal) {
		t.Helper()
		if got, r := l.Renew(now, id); got != ttl || r != want {
			t.Errorf("renew %d at %d: %d, %v, want %d, %v", id, now, got, r, ttl, want)
		}
	}
	l.Granted(0, 3, 5)
	expired(4999)
	at, ok := l.Next()
	assert.True(t, ok)
	assert.EqualValues(t, 5000, at)
	renew(4999, 3, 5, Renewed)
	expired(5000)
	expired(9999, 3)
	renew(9999, 3, 0, Expired)
	expired(10000)
	expired(9999+RevokeRetry, 1, 3) // 3 has not been revoked yet
	l.Revoked(3)
	renew(13000, 3, 0, Missing)
	got := l.Remaining(13000, 3)
	assert.EqualValues(t, -1, got, "remaining of none")
	got = l.Remaining(13000, 2)
	assert.EqualValues(t, 7, got, "remaining after a checkpoint")
	renew(13000, 2, 0, HasCheckpoint)
	l.Checkpointed(13000, 2, 0)
	renew(13000, 2, 100, Renewed)
	expired(112999, 1)
	expired(113000, 2)
}

func TestLessorCheckpoints(t *testing.T) {
	l := NewLessor(0, []Lease{{ID: 1, TTL: 3600}, {ID: 2, TTL: 200}}, 0)
	assert.Nil(t, l.Checkpoints(CheckpointInterval-1, 10), "early")
	got := l.Checkpoints(CheckpointInterval, 10)
	assert.Equal(t, fmt.Sprint([]*pb.LeaseCheckpoint{{ID: 1, Remaining_TTL: 3300}}),
		fmt.Sprint(got), "%v", got)
	assert.Nil(t, l.Checkpoints(10*CheckpointInterval, 10), "before it was applied")
	l.Checkpointed(CheckpointInterval, 1, 3300)
	got = l.Checkpoints(2*CheckpointInterval, 10)
	require.Len(t, got, 1, "again")
	assert.EqualValues(t, 3000, got[0].Remaining_TTL, "again")
}

// TestLessorLimitsExpiryRate takes over many leases with the same TTL. They must expire at a
// limited rate, and none before its TTL.
func TestLessorLimitsExpiryRate(t *testing.T) {
	var leases []Lease
	for id := range LeaseID(100_000) {
		leases = append(leases, Lease{ID: id + 1, TTL: 10})
	}
	l := NewLessor(0, leases, 0)
	require.Nil(t, l.Expired(9999, 1), "before its TTL")
	total := 0
	for second := proto.Millis(10); total < len(leases); second++ {
		got := l.Expired(second*1000+999, 1<<30)
		for _, id := range got {
			l.Revoked(id)
		}
		total += len(got)
		require.LessOrEqual(t, len(got), leaseRevokeRate, "in one second")
		require.NotEmpty(t, got, "none in second %d, %d in all", second, total)
	}
}

// TestLessorClearsCheckpoint renews leases while a checkpoint is on its way through the log. The
// remaining time must not end up less than what the client has received.
func TestLessorClearsCheckpoint(t *testing.T) {
	l := NewLessor(0, []Lease{{ID: 1, TTL: 3600}}, 0)
	now := CheckpointInterval
	require.Len(t, l.Checkpoints(now, 10), 1)
	renew := func(want Renewal) {
		t.Helper()
		if ttl, r := l.Renew(now, 1); r != want || (ttl == 3600) != (want == Renewed) {
			t.Errorf("%d, %v, want %v", ttl, r, want)
		}
	}
	renew(HasCheckpoint) // the checkpoint is not applied yet, but precedes the renewal
	renew(Clearing)
	l.Checkpointed(now, 1, 3300)
	renew(Clearing)
	now += CheckpointInterval
	assert.Nil(t, l.Checkpoints(now, 10)) // a checkpoint would follow the renewal
	l.Checkpointed(now, 1, 0)
	renew(Renewed)
	l.Granted(now, 1, 5) // must have no effect on a known lease
	renew(Renewed)
	now += CheckpointInterval
	got := l.Checkpoints(now, 10)
	require.Len(t, got, 1)
	assert.EqualValues(t, 3300, got[0].Remaining_TTL)
}

// A leader sleeps until Next. Each lease must then expire exactly one TTL after its last renewal,
// and a revoked one never, because its id may be granted again.
func TestLeasesExpireOnTime(t *testing.T) {
	g := rand.New(rand.NewPCG(1, 2))
	l := NewLessor(1234, []Lease{{ID: 1, TTL: 900}, {ID: 2, TTL: 900, Remaining: 1}}, 500)
	expiry, ttls := map[LeaseID]proto.Millis{1: 901_734, 2: 2734}, map[LeaseID]int64{1: 900, 2: 900}
	for step := 0; len(expiry) > 0; step++ {
		now, ok := l.Next()
		require.True(t, ok)
		require.Less(t, step, 2000, "Next does not advance")
		for _, id := range l.Expired(now, 100) {
			require.Equal(t, expiry[id], now, "lease %d", id)
			l.Revoked(id)
			delete(expiry, id)
		}
		for _, c := range l.Checkpoints(now, 100) {
			left := expiry[LeaseID(c.ID)] - now
			require.EqualValues(t, (left+999)/1000, c.Remaining_TTL, "lease %d", c.ID)
			l.Checkpointed(now, LeaseID(c.ID), c.Remaining_TTL)
		}
		for range min(4, 200-step) {
			id := LeaseID(g.IntN(20))
			ttl, result := l.Renew(now, id)
			if result == HasCheckpoint {
				l.Checkpointed(now, id, 0)
				ttl, result = l.Renew(now, id)
			}
			if expiry[id] == 0 || g.IntN(4) == 0 {
				require.Equal(t, expiry[id] == 0, result == Missing)
				l.Revoked(id)
				l.Checkpointed(now, id, 5) // was proposed before the revocation
				ttl = 1 + g.Int64N(2000)
				ttls[id] = ttl
				l.Granted(now, id, ttl)
			}
			require.Equal(t, ttls[id], ttl)
			expiry[id] = now + proto.Millis(ttl)*1000
		}
		for id, at := range expiry {
			require.Greater(t, at, now, "lease %d is overdue", id)
			require.EqualValues(t, (at-now)/1000, l.Remaining(now, id))
		}
	}
	_, ok := l.Next()
	assert.False(t, ok)
}

// Without checkpoints, a long lease would outlive its TTL at each change of leader. So it would
// with a checkpoint after its expiry, because 0 stands for the full TTL.
func TestCheckpointsAreDueOnlyWhileALeaseLives(t *testing.T) {
	l := NewLessor(0, []Lease{{ID: 1, TTL: 400}}, 0)
	at, _ := l.Next()
	assert.Equal(t, CheckpointInterval, at)
	assert.Empty(t, l.Checkpoints(400_000, 10))
}
