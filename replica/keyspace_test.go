package replica

import (
	"bytes"
	"errors"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica/internal/requests"
)

func withEtcd(o *Options) { o.Etcd = true }

// attachKeys gives the replica an empty key space.
func (f *fixture) attachKeys() *fixture {
	f.t.Helper()
	store, err := mvcc.Open(new(mvcc.Memory), mvcc.Options{})
	f.ok(err)
	f.r.AttachEtcd(store)
	return f
}

// keysLeader returns the leader of an ensemble, with a key space.
func keysLeader(t *testing.T) *fixture {
	t.Helper()
	f := idleFixture(t, withEtcd).attachKeys()
	f.ok(f.r.locked().start(leading, 0))
	return f
}

// keysLearner returns a learner with a key space.
func keysLearner(t *testing.T) *fixture {
	t.Helper()
	f := idleFixture(t, func(o *Options) { o.ServerID, o.Etcd = 2, true }).attachKeys()
	f.ok(f.r.locked().start(forwarding, 0))
	return f
}

func (f *fixture) put() *Call { return f.propose(&pb.PutRequest{Key: []byte("k")}) }

// wantCalls checks which calls have been answered, and that all have the given error.
func (f *fixture) wantCalls(err error, want ...*Call) {
	f.t.Helper()
	got := f.r.TakeCalls()
	if len(got) != len(want) {
		f.t.Fatalf("got %d answers, want %d", len(got), len(want))
	}
	for i, c := range got {
		if c != want[i] || !errors.Is(c.Err, err) {
			f.t.Errorf("got %+v, want %+v with error %v", c, want[i], err)
		}
	}
}

// questions returns what a learner has asked its leader since the last call.
func (f *fixture) questions() (asks []proto.Ask) {
	f.r.kv.AskReadIndex()
	f.r.flushEtcd()
	for _, p := range f.r.uplink.packets {
		a, err := proto.DecodeAsk(p.Data)
		f.ok(err)
		asks = append(asks, a)
	}
	f.r.uplink.packets = nil
	return asks
}

// passWrites plans the etcd writes of a learner with the given indices, and drops the others.
func (f *fixture) passWrites(leader *fixture, indices ...int) {
	for _, i := range indices {
		w, err := proto.DecodeForwardedRequest(f.r.uplink.packets[i].Data)
		f.ok(err)
		leader.r.plan(nil, 0, w.Session, &requests.Request{Xid: w.Cxid, Op: w.Op, Body: w.Body})
	}
	f.r.uplink.packets = nil
}

func TestCallsNeedKeysAndALeader(t *testing.T) {
	for _, f := range []*fixture{newFixture(t), idleFixture(t, withEtcd).attachKeys()} {
		f.wantCalls(mvcc.ErrNoLeader, f.put())
		f.ok(f.r.ConfirmEtcd(1))
		f.equal("applied", f.r.EtcdApplied(), proto.Zxid(0))
	}
	f := etcdFixture(t, mvcc.Options{})
	f.wantCalls(nil, f.ask(&Call{Kind: ReadIndex}))
	reconfig := f.ask(&Call{Kind: Reconfigure, Leaving: "2"})
	f.commit()
	f.wantCalls(nil, reconfig)
	f.equal("result of a reconfiguration", reconfig.Code, proto.ErrReconfigDisabled)
}

func TestReadPointsShareQuestionsAndWaitForTheirZxid(t *testing.T) {
	f, leader := keysLearner(t), keysLeader(t)
	f.equal("questions without calls", len(f.questions()), 0)
	first, renew := f.ask(&Call{Kind: ReadIndex}), f.ask(&Call{Kind: Renew, Lease: 7})
	asks := f.questions()
	f.equal("questions", asks, []proto.Ask{
		{Kind: int32(Renew), ID: 1, Value: 7}, {Kind: int32(ReadIndex), ID: 2},
	})
	second, third := f.ask(&Call{Kind: ReadIndex}), f.ask(&Call{Kind: ReadIndex})
	f.r.kv.HandleAnswer(asks[0])
	f.wantCalls(nil, renew)
	f.equal("questions while one is open", len(f.questions()), 0)
	f.r.kv.HandleAnswer(asks[1])
	f.wantCalls(nil, first)
	f.equal("next question", f.questions(), []proto.Ask{{Kind: int32(ReadIndex), ID: 3}})
	f.r.kv.HandleAnswer(proto.Ask{ID: 3, Value: 2})
	for _, want := range [][]*Call{nil, {second, third}, nil} {
		leader.put()
		f.commitFrom(leader)
		f.wantCalls(nil, want...)
	}
	f.equal("writes of other servers", f.r.Counts().RemoteWrites, int64(3))
	f.equal("on the leader", leader.r.Counts().RemoteWrites, int64(0))
}

func TestOpenReadsEndWithTheRole(t *testing.T) {
	f := keysLearner(t)
	waiting := f.ask(&Call{Kind: ReadIndex})
	f.r.kv.HandleAnswer(proto.Ask{ID: f.questions()[0].ID, Value: 9})
	asked := f.ask(&Call{Kind: ReadIndex})
	f.questions()
	next := f.ask(&Call{Kind: ReadIndex})
	f.endRole(0)
	f.wantCalls(mvcc.ErrFenced, asked, next, waiting)
	f.ok(f.r.locked().start(forwarding, 0))
	f.ask(&Call{Kind: ReadIndex})
	f.equal("questions to the next leader", len(f.questions()), 1)
}

func TestOpenLeaseCallsEndWithTheRole(t *testing.T) {
	f := keysLeader(t)
	f.propose(&pb.LeaseGrantRequest{ID: 1, TTL: 5})
	f.commit()
	f.done()
	unconfirmed := f.ask(&Call{Kind: Renew, Lease: 1})
	f.tickUntil(6000)
	expired := f.ask(&Call{Kind: Renew, Lease: 1})
	f.wantCalls(nil)
	f.endRole(0)
	f.wantCalls(mvcc.ErrFenced, unconfirmed, expired)
}

func TestOpenWritesAtTheEndOfARole(t *testing.T) {
	for _, tt := range []struct {
		keeps, transfers bool
		reconfigErr      error
	}{
		{false, false, mvcc.ErrUnknown},
		{true, false, mvcc.ErrUnknown},
		{false, true, mvcc.ErrNoLeader},
	} {
		f := keysLeader(t)
		if tt.keeps {
			f.r.kv.KeepWrites()
		}
		if tt.transfers {
			f.r.kv.TransferComplete()
		}
		found, lost, reconfig := f.put(), f.put(), f.ask(&Call{Kind: Reconfigure})
		f.endRole(1)
		f.equal("revision before the commit is known", f.r.Etcd().Revision(), int64(1))
		if !tt.keeps && !tt.transfers {
			f.wantCalls(mvcc.ErrUnknown, found, lost, reconfig)
			continue
		}
		f.wantCalls(tt.reconfigErr, reconfig)
		f.ok(f.r.ConfirmEtcd(5))
		f.wantCalls(nil, found)
		f.equal("revision of the write", found.Result.Revision, int64(2))
		f.leadAgain()
		f.wantCalls(mvcc.ErrNoLeader, lost)
		if tt.transfers { // the next role ends without one
			later := f.put()
			f.endRole(0)
			f.wantCalls(mvcc.ErrUnknown, later)
		}
	}
}

func TestWriteIsNotRepeatedInTheSameEpoch(t *testing.T) {
	f, leader := idleFixture(t, withEtcd).attachKeys(), keysLeader(t)
	f.r.kv.KeepWrites()
	epoch := proto.MakeZxid(1, 0)
	f.ok(f.r.locked().start(forwarding, epoch))
	f.equal("packets without open writes", len(f.r.uplink.packets), 0)
	synced, late, lost := f.put(), f.put(), f.put()
	f.passWrites(leader, 0, 1)
	f.endRole(0)
	f.ok(f.r.Apply(leader.log.txns[0]))
	f.wantCalls(nil)
	f.ok(f.r.locked().start(forwarding, epoch))
	f.wantCalls(nil, synced)
	f.passWrites(leader, 0)
	f.ok(f.r.Apply(leader.log.txns[1]))
	f.wantCalls(nil, late)
	f.equal("revisions", []int64{synced.Result.Revision, late.Result.Revision}, []int64{2, 3})
	f.ok(f.r.Apply(leader.log.txns[2]))
	f.equal("error of the lost write", lost.Err, mvcc.ErrUnknown)
}

func TestCallIsAnsweredOnlyByItsOwnTransaction(t *testing.T) {
	f, leader := keysLearner(t), keysLeader(t)
	c := f.put()
	leader.put() // has the same cxid
	f.commitFrom(leader)
	f.wantCalls(nil)
	leader.r.plan(nil, 0, f.r.kv.Session(), &requests.Request{Xid: 1, Op: proto.OpError})
	f.commitFrom(leader)
	f.wantCalls(mvcc.ErrMixedEnsemble, c)
	f.equal("applied by the key space", f.r.EtcdApplied(), proto.Zxid(2))
}

func TestReplayedWritesWaitUntilTheyAreConfirmed(t *testing.T) {
	leader := keysLeader(t)
	calls := []*Call{leader.put(), leader.put(), leader.put()}
	leader.open("a")
	f := idleFixture(t, withEtcd)
	f.r.EtcdSeen(1)
	for _, txn := range leader.log.txns {
		f.ok(f.r.replay(txn))
		clear(txn)
	}
	tail := []EtcdTxn{{Zxid: 2, Record: calls[1].Record}, {Zxid: 3, Record: calls[2].Record}}
	f.equal("tail", f.r.EtcdTail(), tail)
	f.attachKeys()
	f.r.EtcdHub().Create(1, &pb.WatchCreateRequest{Key: []byte("k")})
	for i, applied := range []proto.Zxid{2, 4} {
		f.ok(f.r.ConfirmEtcd(1))
		f.equal("waiting", f.r.EtcdWaiting(), 1-i)
		f.equal("applied", f.r.EtcdApplied(), applied)
		f.equal("watch responses", len(f.r.TakeEtcdWatchResponses()), 1)
	}
	f.ok(f.r.Lead())
	f.put()
	f.commit()
	f.equal("watch responses in service", len(f.r.TakeEtcdWatchResponses()), 1)
}

func TestKeySpaceMustFitTheHistory(t *testing.T) {
	z := proto.MakeZxid
	for seen, fits := range map[proto.Zxid]bool{
		0:       true,
		z(1, 1): true,
		z(1, 2): true,
		z(1, 3): false,
		z(2, 1): false,
		z(3, 0): true,
		z(3, 1): true,
		z(3, 2): false,
	} {
		f := idleFixture(t, withEtcd)
		f.r.EtcdSeen(seen)
		for _, zxid := range []proto.Zxid{z(1, 1), z(1, 2), z(3, 1)} {
			f.ok(f.r.Replay(&proto.TxnHeader{Zxid: zxid, Type: proto.OpError}, make([]byte, 4)))
		}
		f.equal("fits "+seen.String(), f.r.EtcdFits(), fits)
	}
}

func TestReplacedStateDecidesAboutOpenWrites(t *testing.T) {
	for _, snapshot := range []bool{false, true} {
		f, other := keysLeader(t), idleFixture(t, withEtcd)
		f.r.kv.KeepWrites()
		first, second := f.put(), f.put()
		other.ok(other.r.replay(f.log.txns[0]))
		f.endRole(2)
		if snapshot {
			other.attachKeys()
		}
		f.r.locked().replaceState(other.r, 0)
		f.equal("waiting", f.r.EtcdWaiting(), 1)
		f.equal("behind", f.r.EtcdBehind(), false)
		if snapshot {
			f.wantCalls(mvcc.ErrUnknown, first, second)
		}
		f.leadAgain()
		f.equal("revision", f.r.Etcd().Revision(), int64(2))
		if !snapshot {
			f.equal("errors", []error{first.Err, second.Err}, []error{nil, mvcc.ErrNoLeader})
		}
	}
}

func TestLifeOfAnEtcdLease(t *testing.T) {
	f := etcdFixture(t, mvcc.Options{})
	f.r.KeepEndings(1)
	f.propose(&pb.LeaseGrantRequest{ID: 1, TTL: 5})
	f.propose(&pb.LeaseGrantRequest{ID: 2, TTL: 5})
	f.propose(&pb.LeaseRevokeRequest{ID: 2})
	f.propose(&pb.LeaseGrantRequest{ID: 3, TTL: 1 << 40})
	for _, key := range []string{"a", "b"} {
		f.propose(&pb.PutRequest{Key: []byte(key), Lease: 1})
	}
	f.commit()
	f.tickUntil(2001)
	value := func(kind CallKind, id mvcc.LeaseID) int {
		return int(f.ask(&Call{Kind: kind, Lease: id}).Value)
	}
	f.equal("remaining", value(Remaining, 1), 3)
	f.equal("remaining of a revoked lease", value(Remaining, 2), -1)
	f.equal("remaining of a refused lease", value(Remaining, 3), -1)
	f.equal("renewal", value(Renew, 1), 5)
	f.equal("renewal of a revoked lease", value(Renew, 2), 0)
	f.tickUntil(7000)
	f.equal("revocations before the expiry", len(f.log.txns), 0)
	f.tickUntil(7001)
	f.done()
	late := f.ask(&Call{Kind: Renew, Lease: 1})
	f.wantCalls(nil)
	f.commit()
	f.wantCalls(nil, late)
	f.equal("late renewal", late.Value, int64(0))
	f.equal("counts", f.r.LeaseCounts(), LeaseCounts{Granted: 2, Revoked: 2, Renewed: 1, Expired: 1})
	f.equal("endings", f.r.TakeEndings(), []Ending{
		{Lease: 1, Expired: true, Decided: true, Timeout: 5000, Names: []string{"a"}, Total: 2},
	})
	f.propose(&pb.LeaseGrantRequest{ID: 1, TTL: 5})
	f.propose(&pb.LeaseRevokeRequest{ID: 1})
	f.commit()
	f.equal("endings after a revocation", len(f.r.TakeEndings()), 0)
}

func TestLostExpiryOfALeaseIsNotReported(t *testing.T) {
	f := keysLeader(t)
	f.r.KeepEndings(1)
	f.propose(&pb.LeaseGrantRequest{ID: 1, TTL: 5})
	f.commit()
	f.r.kv.PauseLeases(true)
	f.tickUntil(6000)
	f.equal("revocations while paused", len(f.log.txns), 0)
	f.r.kv.PauseLeases(false)
	f.tickUntil(6100)
	f.equal("revocations", len(f.log.txns), 1)
	f.endRole(0)
	f.leadAgain()
	f.propose(&pb.LeaseRevokeRequest{ID: 1})
	f.commit()
	f.equal("endings", len(f.r.TakeEndings()), 0)
}

func TestLongLeaseGetsCheckpoints(t *testing.T) {
	f := etcdFixture(t, mvcc.Options{})
	f.propose(&pb.LeaseGrantRequest{ID: 1, TTL: 1000})
	f.commit()
	f.tickUntil(1 + mvcc.CheckpointInterval)
	f.commit()
	lease, _ := f.r.Etcd().Lease(1)
	f.equal("remaining seconds", lease.Remaining, int64(700))
}

func TestLeaderCompactsAsConfigured(t *testing.T) {
	for option, want := range map[Compaction]int64{{Keep: 2}: 4, {Period: 1000}: 6, {}: 0} {
		f := idleFixture(t, func(o *Options) { o.Etcd, o.Compact = true, option }).attachKeys()
		f.ok(f.r.Lead())
		for range 5 {
			f.put()
		}
		for f.now < 310_000 {
			f.commit()
			f.tickUntil(f.now + 1000)
		}
		f.equal("compacted revision", max(0, f.r.Etcd().Compacted()), want)
	}
}

func TestCorruptEtcdRecordStopsTheServer(t *testing.T) {
	source := keysLeader(t)
	record := source.put().Record
	txn := bytes.Replace(source.log.txns[0], record, bytes.Repeat([]byte{0xff}, len(record)), 1)
	f := keysLearner(t)
	f.equal("Apply fails", f.r.Apply(txn) != nil, true)
	f = idleFixture(t, withEtcd).attachKeys()
	f.ok(f.r.replay(txn))
	f.equal("Lead fails", f.r.Lead() != nil, true)
}

// Once there are keys, servers without a key space must stay out of the ensemble.
func TestKeySpaceIsUsedFromItsFirstWrite(t *testing.T) {
	f := keysLeader(t)
	f.connect("a")
	f.equal("used at first", f.r.kv.Used(), false)
	f.put()
	f.open("b")
	f.equal("used with a planned write", f.r.kv.Used(), true)
	f.commit()
	attached, replaced, loaded := New(f.r.opt), New(f.r.opt), New(f.r.opt)
	attached.AttachEtcd(f.r.Etcd())
	l := loaded.Loader()
	l.Etcd = f.r.Etcd()
	fill(t, l, f.r.Image())
	f.ok(l.Finish(9))
	replaced.locked().replaceState(loaded, 0)
	f.equal("applied by the loaded key space", replaced.EtcdApplied(), proto.Zxid(9))
	f.equal("used", []bool{attached.kv.Used(), replaced.kv.Used()}, []bool{true, true})
	attached.locked().replaceState(New(f.r.opt), 0)
	f.equal("used after a truncation", attached.kv.Used(), true)
}

func TestTruncationDoesNotDelayCompaction(t *testing.T) {
	f := idleFixture(t, func(o *Options) { o.Etcd, o.Compact.Keep = true, 1 }).attachKeys()
	f.advance(5 * 60_000)
	f.r.locked().replaceState(New(f.r.opt), 0)
	f.leadAgain()
	f.put()
	f.put()
	f.commit()
	f.r.Tick()
	f.commit()
	f.equal("compacted revision", f.r.Etcd().Compacted(), int64(2))
}

func TestWatchCatchesUpWithAReceivedKeySpace(t *testing.T) {
	f, leader := keysLearner(t), keysLeader(t)
	f.r.EtcdHub().Create(1, &pb.WatchCreateRequest{Key: []byte("k")})
	leader.put()
	leader.commit()
	f.endRole(0)
	f.r.locked().replaceState(leader.r, 0)
	f.equal("lagging watches", f.r.EtcdHub().Lagging(), 1)
}

func TestCheckpointOfAnotherEpochDoesNotCount(t *testing.T) {
	f := etcdFixture(t, mvcc.Options{})
	f.propose(&pb.LeaseGrantRequest{ID: 1, TTL: 5})
	for _, m := range []mvcc.Message{
		&pb.LeaseCheckpointRequest{Checkpoints: []*pb.LeaseCheckpoint{{ID: 1, Remaining_TTL: 2}}},
		&pb.LeaseRevokeRequest{ID: 1},
	} {
		record, err := mvcc.NewInternalRecord(m, 7).Encode()
		f.ok(err)
		f.ask(&Call{Kind: Propose, Record: record})
	}
	f.commit()
	f.done()
	renewal := f.ask(&Call{Kind: Renew, Lease: 1})
	f.wantCalls(nil, renewal)
	f.equal("TTL", renewal.Value, int64(5))
}
