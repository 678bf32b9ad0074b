package replica

import (
	"bytes"
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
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
	require.NoError(f.t, err)
	f.r.AttachEtcd(store)
	return f
}

// keysLeader returns the leader of an ensemble, with a key space.
func keysLeader(t *testing.T) *fixture {
	t.Helper()
	f := idleFixture(t, withEtcd).attachKeys()
	require.NoError(f.t, f.r.locked().start(leading, 0))
	return f
}

// keysLearner returns a learner with a key space.
func keysLearner(t *testing.T) *fixture {
	t.Helper()
	f := idleFixture(t, func(o *Options) { o.ServerID, o.Etcd = 2, true }).attachKeys()
	require.NoError(f.t, f.r.locked().start(forwarding, 0))
	return f
}

func (f *fixture) put() *Call { return f.propose(&pb.PutRequest{Key: []byte("k")}) }

// wantCalls checks which calls have been answered, and that all have the given error.
func (f *fixture) wantCalls(err error, want ...*Call) {
	f.t.Helper()
	got := f.r.TakeCalls()
	require.Len(f.t, got, len(want), "answers")
	for i, c := range got {
		if c != want[i] || !errors.Is(c.Err, err) {
			f.t.Errorf("got %+v, want %+v with error %v", c, want[i], err)
		}
	}
}

// questions returns what a learner has asked its leader since the last call.
func (f *fixture) questions() (asks []proto.Ask) {
	f.r.kv.AskReadIndex()
	f.r.submitEtcdOutput()
	for _, p := range f.r.uplink.packets {
		a, err := proto.DecodeAsk(p.Data)
		require.NoError(f.t, err)
		asks = append(asks, a)
	}
	f.r.uplink.packets = nil
	return asks
}

// passWrites plans the etcd writes of a learner with the given indices, and drops the others.
func (f *fixture) passWrites(leader *fixture, indices ...int) {
	for _, i := range indices {
		w, err := proto.DecodeForwardedRequest(f.r.uplink.packets[i].Data)
		require.NoError(f.t, err)
		leader.r.plan(nil, 0, w.Session, &requests.Request{Xid: w.Cxid, Op: w.Op, Body: w.Body})
	}
	f.r.uplink.packets = nil
}

func TestCallsNeedKeysAndALeader(t *testing.T) {
	for _, f := range []*fixture{newFixture(t), idleFixture(t, withEtcd).attachKeys()} {
		f.wantCalls(mvcc.ErrNoLeader, f.put())
		require.NoError(f.t, f.r.ConfirmEtcd(1))
		assert.Equal(f.t, proto.Zxid(0), f.r.EtcdApplied(), "applied")
	}
	f := etcdFixture(t, mvcc.Options{})
	f.wantCalls(nil, f.ask(&Call{Kind: ReadIndex}))
	reconfig := f.ask(&Call{Reconfig: &Reconfiguration{Leaving: "2"}})
	f.commit()
	f.wantCalls(nil, reconfig)
	assert.Equal(f.t, proto.ErrReconfigDisabled, reconfig.Reconfig.Code,
		"result of a reconfiguration")
}

func TestReadPointsShareQuestionsAndWaitForTheirZxid(t *testing.T) {
	f, leader := keysLearner(t), keysLeader(t)
	assert.Empty(f.t, f.questions(), "questions without calls")
	first, renew := f.ask(&Call{Kind: ReadIndex}), f.ask(&Call{Kind: Renew, Lease: 7})
	asks := f.questions()
	assert.Equal(f.t, []proto.Ask{
		{Kind: int32(Renew), ID: 1, Value: 7}, {Kind: int32(ReadIndex), ID: 2},
	}, asks, "questions")
	second, third := f.ask(&Call{Kind: ReadIndex}), f.ask(&Call{Kind: ReadIndex})
	f.r.kv.HandleAnswer(asks[0])
	f.wantCalls(nil, renew)
	assert.Empty(f.t, f.questions(), "questions while one is open")
	f.r.kv.HandleAnswer(asks[1])
	f.wantCalls(nil, first)
	assert.Equal(f.t, []proto.Ask{{Kind: int32(ReadIndex), ID: 3}}, f.questions(), "next question")
	f.r.kv.HandleAnswer(proto.Ask{ID: 3, Value: 2})
	for _, want := range [][]*Call{nil, {second, third}, nil} {
		leader.put()
		f.commitFrom(leader)
		f.wantCalls(nil, want...)
	}
	assert.Equal(f.t, int64(3), f.r.Counts().RemoteWrites, "writes of other servers")
	assert.Equal(f.t, int64(0), leader.r.Counts().RemoteWrites, "on the leader")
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
	require.NoError(f.t, f.r.locked().start(forwarding, 0))
	f.ask(&Call{Kind: ReadIndex})
	assert.Len(f.t, f.questions(), 1, "questions to the next leader")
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
			f.r.kv.RecordTransferComplete()
		}
		found, lost, reconfig := f.put(), f.put(), f.ask(&Call{Reconfig: &Reconfiguration{}})
		f.endRole(1)
		assert.Equal(f.t, int64(1), f.r.Etcd().Revision(), "revision before the commit is known")
		if !tt.keeps && !tt.transfers {
			f.wantCalls(mvcc.ErrUnknown, found, lost, reconfig)
			continue
		}
		f.wantCalls(tt.reconfigErr, reconfig)
		require.NoError(f.t, f.r.ConfirmEtcd(5))
		f.wantCalls(nil, found)
		assert.Equal(f.t, int64(2), found.Result.Revision, "revision of the write")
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
	require.NoError(f.t, f.r.locked().start(forwarding, epoch))
	assert.Empty(f.t, f.r.uplink.packets, "packets without open writes")
	synced, late, lost := f.put(), f.put(), f.put()
	f.passWrites(leader, 0, 1)
	f.endRole(0)
	require.NoError(f.t, f.r.Apply(leader.log.txns[0]))
	f.wantCalls(nil)
	require.NoError(f.t, f.r.locked().start(forwarding, epoch))
	f.wantCalls(nil, synced)
	f.passWrites(leader, 0)
	require.NoError(f.t, f.r.Apply(leader.log.txns[1]))
	f.wantCalls(nil, late)
	assert.Equal(f.t, []int64{2, 3}, []int64{synced.Result.Revision, late.Result.Revision},
		"revisions")
	require.NoError(f.t, f.r.Apply(leader.log.txns[2]))
	assert.Equal(f.t, mvcc.ErrNoLeader, lost.Err, "error of the lost write")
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
	assert.Equal(f.t, proto.Zxid(2), f.r.EtcdApplied(), "applied by the key space")
}

func TestReplayedWritesWaitUntilTheyAreConfirmed(t *testing.T) {
	leader := keysLeader(t)
	calls := []*Call{leader.put(), leader.put(), leader.put()}
	leader.open("a")
	f := idleFixture(t, withEtcd)
	f.r.SetStoredEtcdZxid(1)
	for _, txn := range leader.log.txns {
		require.NoError(f.t, f.r.replay(txn))
		clear(txn)
	}
	tail := []EtcdTxn{{Zxid: 2, Record: calls[1].Record}, {Zxid: 3, Record: calls[2].Record}}
	assert.Equal(f.t, tail, f.r.EtcdTail(), "tail")
	f.attachKeys()
	f.r.EtcdHub().Create(1, &pb.WatchCreateRequest{Key: []byte("k")})
	for i, applied := range []proto.Zxid{2, 4} {
		require.NoError(f.t, f.r.ConfirmEtcd(1))
		assert.Equal(f.t, 1-i, f.r.EtcdWaiting(), "waiting")
		assert.Equal(f.t, applied, f.r.EtcdApplied(), "applied")
		assert.Len(f.t, f.r.TakeEtcdWatchResponses(), 1, "watch responses")
	}
	require.NoError(f.t, f.r.Lead())
	f.put()
	f.commit()
	assert.Len(f.t, f.r.TakeEtcdWatchResponses(), 1, "watch responses in service")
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
		f.r.SetStoredEtcdZxid(seen)
		for _, zxid := range []proto.Zxid{z(1, 1), z(1, 2), z(3, 1)} {
			require.NoError(f.t, f.r.Replay(&proto.TxnHeader{Zxid: zxid, Type: proto.OpError}, make([]byte, 4)))
		}
		assert.Equal(f.t, fits, f.r.HistoryCoversEtcd(), "fits "+seen.String())
	}
}

func TestReplacedStateDecidesAboutOpenWrites(t *testing.T) {
	for _, snapshot := range []bool{false, true} {
		f, other := keysLeader(t), idleFixture(t, withEtcd)
		f.r.kv.KeepWrites()
		first, second := f.put(), f.put()
		require.NoError(other.t, other.r.replay(f.log.txns[0]))
		f.endRole(2)
		if snapshot {
			other.attachKeys()
		}
		f.r.locked().replaceState(other.r, 0)
		assert.Equal(f.t, 1, f.r.EtcdWaiting(), "waiting")
		assert.False(f.t, f.r.EtcdBehind(), "behind")
		if snapshot {
			f.wantCalls(mvcc.ErrUnknown, first, second)
		}
		f.leadAgain()
		assert.Equal(f.t, int64(2), f.r.Etcd().Revision(), "revision")
		if !snapshot {
			assert.Equal(f.t, []error{nil, mvcc.ErrNoLeader}, []error{first.Err, second.Err},
				"errors")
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
	assert.Equal(f.t, 3, value(Remaining, 1), "remaining")
	assert.Equal(f.t, -1, value(Remaining, 2), "remaining of a revoked lease")
	assert.Equal(f.t, -1, value(Remaining, 3), "remaining of a refused lease")
	assert.Equal(f.t, 5, value(Renew, 1), "renewal")
	assert.Equal(f.t, 0, value(Renew, 2), "renewal of a revoked lease")
	f.tickUntil(7000)
	assert.Empty(f.t, f.log.txns, "revocations before the expiry")
	f.tickUntil(7001)
	f.done()
	late := f.ask(&Call{Kind: Renew, Lease: 1})
	f.wantCalls(nil)
	f.commit()
	f.wantCalls(nil, late)
	assert.Equal(f.t, int64(0), late.Value, "late renewal")
	assert.Equal(f.t, LeaseCounts{Granted: 2, Revoked: 2, Renewed: 1, Expired: 1},
		f.r.LeaseCounts(), "counts")
	assert.Equal(f.t, []Ending{
		{Lease: 1, Expired: true, Decided: true, Timeout: 5000, Names: []string{"a"}, Total: 2},
	}, f.r.TakeEndings(), "endings")
	f.propose(&pb.LeaseGrantRequest{ID: 1, TTL: 5})
	f.propose(&pb.LeaseRevokeRequest{ID: 1})
	f.commit()
	assert.Empty(f.t, f.r.TakeEndings(), "endings after a revocation")
}

func TestLostExpiryOfALeaseIsNotReported(t *testing.T) {
	f := keysLeader(t)
	f.r.KeepEndings(1)
	f.propose(&pb.LeaseGrantRequest{ID: 1, TTL: 5})
	f.commit()
	f.r.kv.PauseLeases(true)
	f.tickUntil(6000)
	assert.Empty(f.t, f.log.txns, "revocations while paused")
	f.r.kv.PauseLeases(false)
	f.tickUntil(6100)
	assert.Len(f.t, f.log.txns, 1, "revocations")
	f.endRole(0)
	f.leadAgain()
	f.propose(&pb.LeaseRevokeRequest{ID: 1})
	f.commit()
	assert.Empty(f.t, f.r.TakeEndings(), "endings")
}

func TestLongLeaseGetsCheckpoints(t *testing.T) {
	f := etcdFixture(t, mvcc.Options{})
	f.propose(&pb.LeaseGrantRequest{ID: 1, TTL: 1000})
	f.commit()
	f.tickUntil(1 + mvcc.CheckpointInterval)
	f.commit()
	lease, _ := f.r.Etcd().Lease(1)
	assert.Equal(f.t, int64(700), lease.Remaining, "remaining seconds")
}

func TestLeaderCompactsAsConfigured(t *testing.T) {
	for option, want := range map[Compaction]int64{{Keep: 2}: 4, {Period: 1000}: 6, {}: 0} {
		f := idleFixture(t, func(o *Options) { o.Etcd, o.Compact = true, option }).attachKeys()
		require.NoError(f.t, f.r.Lead())
		for range 5 {
			f.put()
		}
		for f.now < 310_000 {
			f.commit()
			f.tickUntil(f.now + 1000)
		}
		assert.Equal(f.t, want, max(0, f.r.Etcd().Compacted()), "compacted revision")
	}
}

func TestCorruptEtcdRecordStopsTheServer(t *testing.T) {
	source := keysLeader(t)
	record := source.put().Record
	txn := bytes.Replace(source.log.txns[0], record, bytes.Repeat([]byte{0xff}, len(record)), 1)
	f := keysLearner(t)
	assert.True(f.t, f.r.Apply(txn) != nil, "Apply fails")
	f = idleFixture(t, withEtcd).attachKeys()
	require.NoError(f.t, f.r.replay(txn))
	assert.True(f.t, f.r.Lead() != nil, "Lead fails")
}

// Once there are keys, servers without a key space must stay out of the ensemble.
func TestKeySpaceIsUsedFromItsFirstWrite(t *testing.T) {
	f := keysLeader(t)
	f.connect("a")
	assert.False(f.t, f.r.kv.Used(), "used at first")
	f.put()
	f.open("b")
	assert.True(f.t, f.r.kv.Used(), "used with a planned write")
	f.commit()
	attached, replaced, loaded := New(f.r.opt), New(f.r.opt), New(f.r.opt)
	attached.AttachEtcd(f.r.Etcd())
	l := loaded.Loader()
	l.Etcd = f.r.Etcd()
	fill(t, l, f.r.Image())
	require.NoError(f.t, l.Finish(9))
	replaced.locked().replaceState(loaded, 0)
	assert.Equal(f.t, proto.Zxid(9), replaced.EtcdApplied(), "applied by the loaded key space")
	assert.Equal(f.t, []bool{true, true}, []bool{attached.kv.Used(), replaced.kv.Used()}, "used")
	attached.locked().replaceState(New(f.r.opt), 0)
	assert.True(f.t, attached.kv.Used(), "used after a truncation")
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
	assert.Equal(f.t, int64(2), f.r.Etcd().Compacted(), "compacted revision")
}

func TestWatchCatchesUpWithAReceivedKeySpace(t *testing.T) {
	f, leader := keysLearner(t), keysLeader(t)
	f.r.EtcdHub().Create(1, &pb.WatchCreateRequest{Key: []byte("k")})
	leader.put()
	leader.commit()
	f.endRole(0)
	f.r.locked().replaceState(leader.r, 0)
	assert.Equal(f.t, 1, f.r.EtcdHub().Lagging(), "lagging watches")
}

func TestCheckpointOfAnotherEpochDoesNotCount(t *testing.T) {
	f := etcdFixture(t, mvcc.Options{})
	f.propose(&pb.LeaseGrantRequest{ID: 1, TTL: 5})
	for _, m := range []mvcc.Message{
		&pb.LeaseCheckpointRequest{Checkpoints: []*pb.LeaseCheckpoint{{ID: 1, Remaining_TTL: 2}}},
		&pb.LeaseRevokeRequest{ID: 1},
	} {
		record, err := mvcc.NewInternalRecord(m, 7).Encode()
		require.NoError(f.t, err)
		f.ask(&Call{Kind: Propose, Record: record})
	}
	f.commit()
	f.done()
	renewal := f.ask(&Call{Kind: Renew, Lease: 1})
	f.wantCalls(nil, renewal)
	assert.Equal(f.t, int64(5), renewal.Value, "TTL")
}
