package etcdcalls

import (
	"math"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica/internal/parttest"
	"zebu/replica/internal/reports"
	"zebu/session"
	"zebu/znode"
)

type fixture struct {
	*KeySpace
	t *testing.T
	h *parttest.History
}

func newFixture(t *testing.T, opt Options) *fixture {
	opt.Enabled = true
	h := parttest.NewHistory(t)
	return &fixture{New(opt, &h.Machine, new(reports.Collector)), t, h}
}

func newStore(t *testing.T) *mvcc.Store {
	store, err := mvcc.Open(new(mvcc.Memory), mvcc.Options{})
	parttest.OK(t, err)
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
	parttest.OK(f.t, err)
	parttest.OK(f.t, f.Serve(Leader, epoch, ids))
}

func (f *fixture) put() *Call {
	record, err := mvcc.NewRecord(&pb.PutRequest{Key: []byte("k")}).Encode()
	parttest.OK(f.t, err)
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
		parttest.OK(f.t, f.Apply(hdr, previous, committed))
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
	parttest.Equal(t, "results", f.results(), []error{nil, nil, nil})
}

func TestWritesAreSettledUnderTheNextLeader(t *testing.T) {
	f := newLeader(t)
	f.KeepWrites()
	f.put()
	f.apply(false)
	f.put()
	f.Stop()
	parttest.Equal(t, "results without a leader", f.results(), nil)
	parttest.Equal(t, "revision without a leader", f.Store().Revision(), 1)
	f.serve(2)
	parttest.Equal(t, "results", f.results(), []error{nil, mvcc.ErrNoLeader})
}

func TestReceivedKeySpaceIsCompacted(t *testing.T) {
	f := newFixture(t, Options{Compaction: Compaction{Keep: 10}})
	f.Replace(newLeader(t).KeySpace)
	parttest.Equal(t, "compacts", f.compact != nil, true)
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
	f.Replace(leader.KeySpace)
	parttest.Equal(t, "behind", f.Behind(), true)
	f.serve(2)
	parttest.Equal(t, "behind in service", f.Behind(), false)
	parttest.Equal(t, "revision", f.Store().Revision(), 2)
}

func TestReadIndexIsAnsweredWhenItIsApplied(t *testing.T) {
	f := newLeader(t)
	f.put()
	read := &Call{Kind: ReadIndex}
	f.Confirmed(read, f.h.Applied+1)
	parttest.Equal(t, "results before", f.results(), nil)
	f.apply(true)
	parttest.Equal(t, "results", f.results(), []error{nil, nil})
}
