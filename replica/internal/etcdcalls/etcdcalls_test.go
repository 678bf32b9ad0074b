package etcdcalls

import (
	"math"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica/internal/parttest"
	"zebu/replica/internal/reports"
	"zebu/session"
	"zebu/znode"
)

type fixture struct {
	Exclusive
	t *testing.T
	h *parttest.History
}

func newFixture(t *testing.T, opt Options) *fixture {
	opt.Enabled = true
	h := parttest.NewHistory(t)
	return &fixture{Exclusive{New(opt, h.Machine, new(reports.Collector))}, t, h}
}

func newStore(t *testing.T) *mvcc.Store {
	store, err := mvcc.Open(new(mvcc.Memory), mvcc.Options{})
	require.NoError(t, err)
	return store
}

// newLeader returns a key space that serves in epoch 1.
func newLeader(t *testing.T) *fixture {
	f := newFixture(t, Options{})
	f.Attach(newStore(t))
	f.serve(1)
	return f
}

func (f *fixture) serve(epoch proto.Epoch) {
	ids, err := session.NewIDs(1, 1, false)
	require.NoError(f.t, err)
	require.NoError(f.t, f.Serve(Leader, epoch, ids))
}

func (f *fixture) put() *Call {
	record, err := mvcc.NewRecord(&pb.PutRequest{Key: []byte("k")}).Encode()
	require.NoError(f.t, err)
	c := &Call{Kind: Propose, Record: record}
	f.Call(c)
	return c
}

// apply applies what has been proposed.
func (f *fixture) apply(committed bool) {
	for _, p := range f.TakeOutput().Proposals {
		previous, req := f.h.Applied, p.Request
		write := znode.Request{Session: p.Session, Cxid: req.Xid, Op: req.Op, Body: req.Body}
		hdr := f.h.Write(write)
		require.NoError(f.t, f.Apply(hdr, previous, committed))
	}
}

// results returns the errors of the calls that have been answered.
func (f *fixture) results() (errs []error) {
	for _, c := range f.TakeCalls() {
		errs = append(errs, c.Err)
	}
	return errs
}

func TestCxidsWrapAround(t *testing.T) {
	f := newLeader(t)
	f.writes.cxid = math.MaxInt32 - 1
	for range 3 {
		f.put()
	}
	f.apply(true)
	assert.Equal(t, []error{nil, nil, nil}, f.results(), "results")
}

func TestWritesAreSettledUnderTheNextLeader(t *testing.T) {
	f := newLeader(t)
	f.KeepWrites()
	f.put()
	f.apply(false)
	f.put()
	f.Stop()
	assert.Nil(t, f.results(), "results without a leader")
	assert.EqualValues(t, 1, f.Store().Revision(), "revision without a leader")
	f.serve(2)
	assert.Equal(t, []error{nil, mvcc.ErrNoLeader}, f.results(), "results")
}

// After a reconnection in the same epoch, the leader may still have the retried write.
func TestRetryAfterAnElectionStaysOpenAcrossAReconnection(t *testing.T) {
	f := newLeader(t)
	f.KeepWrites()
	f.put()
	f.TakeOutput() // lost with the leader
	f.Stop()
	f.serve(2)
	require.Equal(t, []error{mvcc.ErrNoLeader}, f.results(), "results after the election")
	f.put()
	f.Stop()
	f.serve(2)
	assert.Nil(t, f.results(), "results after the reconnection")
}

func TestRefusedWriteInTheTailMayBeRepeated(t *testing.T) {
	f := newLeader(t)
	f.KeepWrites()
	f.put()
	f.out.Proposals[0].Request.Op = proto.OpError // as while a member without the API is connected
	f.put()
	f.Stop()
	f.apply(false)
	f.serve(2)
	assert.Equal(t, []error{mvcc.ErrNoLeader, nil}, f.results(), "results")
}

func TestReceivedKeySpaceIsCompacted(t *testing.T) {
	f := newFixture(t, Options{Compaction: Compaction{Keep: 10}})
	f.Replace(newLeader(t).Dispatcher)
	assert.True(t, f.autoCompact != nil, "compacts")
}

// A new leader's snapshot has a committed put only in its tail. The keys must not be read until the
// put is applied again.
func TestKeysBehindAfterSnapshot(t *testing.T) {
	f, leader := newLeader(t), newLeader(t)
	f.put()
	f.apply(true)
	f.Stop()
	leader.put()
	leader.apply(false)
	f.Replace(leader.Dispatcher)
	assert.True(t, f.Behind(), "behind")
	f.serve(2)
	assert.False(t, f.Behind(), "behind in service")
	assert.EqualValues(t, 2, f.Store().Revision(), "revision")
}

func TestReadIndexIsAnsweredWhenItIsApplied(t *testing.T) {
	f := newLeader(t)
	f.put()
	read := &Call{Kind: ReadIndex}
	f.FinishConfirmed(read, f.h.Applied+1)
	assert.Nil(t, f.results(), "results before")
	f.apply(true)
	assert.Equal(t, []error{nil, nil}, f.results(), "results")
}
