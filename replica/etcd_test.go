package replica

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/quorum"
	"zebu/zab"
)

// etcdFixture returns a fixture with a key space in memory.
func etcdFixture(t *testing.T, o mvcc.Options) *fixture {
	t.Helper()
	f := &fixture{t: t, r: New(Options{ServerID: 1, Tick: 1000, ReapInterval: 60000, ReapPerCheck: 100, StrictDigest: true, Etcd: true})}
	f.advance(1)
	store, err := mvcc.Open(new(mvcc.Memory), o)
	require.NoError(t, err)
	f.r.AttachEtcd(store)
	require.NoError(t, f.r.Lead())
	f.r.LendLog(&f.log)
	return f
}

// ask passes a call to the replica and returns it.
func (f *fixture) ask(c *Call) *Call {
	f.r.Call(c)
	return c
}

func (f *fixture) propose(m mvcc.Message) *Call {
	f.t.Helper()
	record, err := mvcc.NewRecord(m).Encode()
	require.NoError(f.t, err)
	return f.ask(&Call{Kind: Propose, Record: record})
}

// done returns the number of calls that have been answered. Each must have been answered without an
// error.
func (f *fixture) done() int {
	f.t.Helper()
	calls := f.r.TakeCalls()
	for _, c := range calls {
		require.NoError(f.t, c.Err, "%+v", c)
	}
	return len(calls)
}

// TestRenewalsOfLeasesWithCheckpoints checks that nothing is proposed while a transaction is
// applied, and that waiting renewals do not repeat their proposals.
func TestRenewalsOfLeasesWithCheckpoints(t *testing.T) {
	f := etcdFixture(t, mvcc.Options{})
	const n = 20
	check := &pb.LeaseCheckpointRequest{}
	for id := range int64(n) {
		f.propose(&pb.LeaseGrantRequest{ID: id + 1, TTL: 1000})
		check.Checkpoints = append(check.Checkpoints, &pb.LeaseCheckpoint{ID: id + 1, Remaining_TTL: 400})
	}
	f.propose(check)
	f.commit()
	f.done()
	for range 2 {
		for id := range mvcc.LeaseID(n) {
			f.ask(&Call{Kind: Renew, Lease: id + 1})
		}
	}
	assert.Len(t, f.log.txns, n, "transactions")
	planned := f.log.txns
	f.log.txns = nil
	for i, txn := range planned {
		require.NoError(t, f.r.Apply(txn))
		if len(f.log.txns) > 0 {
			t.Fatalf("%d planned while transaction %d was applied", len(f.log.txns), i)
		}
	}
	assert.Equal(t, 2*n, f.done(), "answers")
	for _, l := range f.r.Etcd().Leases() {
		assert.Zero(t, l.Remaining, "%+v", l)
	}
}

// TestLeaseExpiresOverQuota checks that a lease expires even if its grant was answered with
// "no space".
func TestLeaseExpiresOverQuota(t *testing.T) {
	f := etcdFixture(t, mvcc.Options{Quota: 1})
	f.propose(&pb.LeaseGrantRequest{ID: 7, TTL: 5})
	f.commit()
	calls := f.r.TakeCalls()
	if len(calls) != 1 || calls[0].Result.Err != mvcc.ErrNoSpace || f.r.Etcd().NumLeases() != 1 {
		t.Fatalf("got %+v and %d leases, want one call with ErrNoSpace and 1",
			calls, f.r.Etcd().NumLeases())
	}
	for range 10 {
		f.advance(700)
		f.r.Tick()
		f.commit()
	}
	assert.Zero(t, f.r.Etcd().NumLeases(), "the lease has not expired")
}

// TestLeaseEndsOnlyWithItsCommit checks that a leader without a quorum reports no expiry. The lease
// may live on under the next leader.
func TestLeaseEndsOnlyWithItsCommit(t *testing.T) {
	f := etcdFixture(t, mvcc.Options{})
	f.r.KeepEndings(1)
	f.propose(&pb.LeaseGrantRequest{ID: 7, TTL: 5})
	f.commit()
	for range 20 {
		f.advance(700)
		f.r.Tick()
	}
	assert.Empty(t, f.r.TakeEndings(), "before the commit")
	f.commit()
	list := f.r.TakeEndings()
	require.Len(t, list, 1, "after the commit")
	assert.EqualValues(t, 7, list[0].Lease, "after the commit")
}

// TestAnswersInAnyOrder checks that the leader's answers can arrive in any order.
func TestAnswersInAnyOrder(t *testing.T) {
	leader := etcdFixture(t, mvcc.Options{})
	f := etcdFixture(t, mvcc.Options{})
	f.r.locked().stop(nil)
	require.NoError(t, f.r.locked().start(forwarding, leader.r.state.Applied))
	for id := range mvcc.LeaseID(4) {
		f.ask(&Call{Kind: Renew, Lease: id})
	}
	for n, i := range []int{2, 0, 2, 3, 1, 1} { // some arrive twice, or belong to no question
		a, err := proto.DecodeAsk(f.r.uplink.packets[i].Data)
		require.NoError(t, err)
		a.Value = int64(i) + 10
		f.r.kv.HandleAnswer(a)
		want := []int{1, 1, 0, 1, 1, 0}[n]
		calls := f.r.TakeCalls()
		if len(calls) != want || (want > 0 && calls[0].Value != int64(calls[0].Lease)+10) {
			t.Errorf("answer %d: %d calls, want %d, each with the value of its lease plus 10",
				n, len(calls), want)
		}
	}
	f.r.locked().stop(nil)
	assert.Empty(f.t, f.r.TakeCalls(), "calls that still waited")
}

// TestPartitionedLeaderExpiresNoLease checks that a new leader does not expire leases too early.
// The previous leader may have lost its connections and still have answered keepalives for a while.
func TestPartitionedLeaderExpiresNoLease(t *testing.T) {
	f := idleFixture(t, func(o *Options) { o.Etcd, o.SyncLimit = true, 20 }).attachKeys()
	require.NoError(f.t, f.r.Lead())
	f.propose(&pb.LeaseGrantRequest{ID: 1, TTL: 5})
	f.commit()
	f.r.locked().stop(nil)
	require.NoError(t, f.r.Lead())
	for f.now < 25_000 {
		f.advance(900)
		f.r.Tick()
	}
	if len(f.log.txns) != 0 {
		t.Errorf("the lease has expired before %d ms", f.now)
	}
}

// TestSnapshotWithoutTheKeys checks that a server with keys refuses the snapshot of a leader
// without an etcd key space, for example one whose configuration has lost etcd.clientPort.
func TestSnapshotWithoutTheKeys(t *testing.T) {
	for _, used := range []bool{false, true} {
		f := etcdFixture(t, mvcc.Options{})
		if used {
			f.propose(&pb.PutRequest{Key: []byte("k")})
			f.commit()
		}
		m := NewMember(MemberOptions{ID: 1, Committed: &quorum.Config{}}, f.r, Disk{})
		m.learner = &learnerRole{Learner: zab.NewLearner(zab.LearnerOptions{}, 0)}
		err := m.SnapshotLoaded(m.NewLoader(), 100)
		assert.Equal(t, used, errors.Is(err, errSnapshotLacksEtcd), "with keys, err: %v", err)
	}
}

// TestRemainingOmitsExtension checks that a client is not told time that only this leader gives.
func TestRemainingOmitsExtension(t *testing.T) {
	f := etcdFixture(t, mvcc.Options{})
	f.propose(&pb.LeaseGrantRequest{ID: 1, TTL: 5})
	f.commit()
	f.r.kv.RestartLeases()
	c := f.ask(&Call{Kind: Remaining, Lease: 1})
	assert.EqualValues(t, 5, c.Value, "s remain")
}
