package mvcc

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/proto"
)

func encode(t *testing.T, m Message) []byte {
	t.Helper()
	b, err := NewRecord(m).Encode()
	require.NoError(t, err)
	return b
}

// testStore is a Store on a Memory, with methods for tests.
type testStore struct {
	*Store
	t    *testing.T
	mem  *Memory
	opts Options
}

func newTestStore(t *testing.T, o Options) *testStore {
	s := &testStore{t: t, mem: &Memory{}, opts: o}
	s.open()
	return s
}

// open opens the Store again with what is stored.
func (s *testStore) open() {
	s.t.Helper()
	var err error
	s.Store, err = Open(s.mem, s.opts)
	require.NoError(s.t, err)
}

// store commits all batches.
func (s *testStore) store() {
	for b := s.TakeBatch(); b != nil; b = s.TakeBatch() {
		s.mem.Commit(b)
		s.BatchCommitted(b)
	}
}

// do applies a request, checks its error, and returns the response.
func (s *testStore) do(m Message, want error) Message {
	s.t.Helper()
	result, err := s.Apply(s.Applied()+1, encode(s.t, m))
	if err != nil || result.Err != want || (want == nil && result.Response == nil) {
		s.t.Fatalf("%T %v: %+v, %v; want %v", m, m, result, err, want)
	}
	return result.Response
}

func put(key, value string, lease int64) *pb.PutRequest {
	return &pb.PutRequest{Key: []byte(key), Value: []byte(value), Lease: lease}
}

func TestReopen(t *testing.T) {
	s := newTestStore(t, Options{})
	for i := range 3 {
		s.do(put("a", fmt.Sprint(i), 0), nil)
	}
	want, err := s.Range(&pb.RangeRequest{Key: []byte("a")})
	require.NoError(t, err)
	require.EqualValues(t, 3, want.Kvs[0].Version)
	require.Equal(t, "2", string(want.Kvs[0].Value))
	s.store()
	s.Advance(100)
	assert.Nil(t, s.TakeBatch(), "a batch for the zxid alone")
	b := s.ForceTakeBatch()
	s.mem.Commit(b)
	s.BatchCommitted(b)
	assert.Nil(t, s.ForceTakeBatch(), "a batch for nothing")
	s.open()
	got, err := s.Range(&pb.RangeRequest{Key: []byte("a")})
	require.NoError(t, err)
	require.Equal(t, want.String(), got.String())
	require.EqualValues(t, 100, s.Applied())
	assert.Nil(t, s.TakeBatch(), "something to commit although nothing happened")
}

// TestOpenCorrupt removes each record in turn from the storage. Open must notice that, unless a
// compaction has made the record superfluous.
func TestOpenCorrupt(t *testing.T) {
	s := newTestStore(t, Options{})
	for i := range 20 {
		s.do(put(fmt.Sprint(i%3), "v", 0), nil)
		if i%5 == 4 {
			s.do(&pb.DeleteRangeRequest{Key: []byte("1")}, nil)
		}
	}
	s.do(&pb.CompactionRequest{Revision: 4}, nil)
	for s.CompactStep(10) {
	}
	s.store()
	var keys []string
	s.mem.records.Scan(func(k string, _ []byte) bool {
		keys = append(keys, k)
		return true
	})
	for _, k := range keys {
		r, _, isChange := parseChangeKey([]byte(k))
		if isChange && r.Main <= 4 {
			continue
		}
		value, _ := s.mem.records.Delete(k)
		_, err := Open(s.mem, Options{})
		assert.ErrorIs(t, err, ErrDamaged, "without %q", k)
		s.mem.records.Set(k, value)
		for i := range value {
			damaged := bytes.Clone(value)
			damaged[i] ^= 0x55
			s.mem.records.Set(k, damaged)
			if _, err := Open(s.mem, Options{}); err != nil && !errors.Is(err, ErrDamaged) {
				t.Errorf("with %q: %v, want nil or ErrDamaged", k, err)
			}
		}
		s.mem.records.Set(k, value)
	}
	s.open()
}

// TestParts compares the parts of an answer with the whole one. Some changes are stored and some
// are not, and there are compactions in between.
func TestParts(t *testing.T) {
	s := newTestStore(t, Options{})
	for i := range 40 {
		if i == 25 {
			s.store()
		}
		s.do(put(fmt.Sprintf("%03d", i), "value", 0), nil)
	}
	for _, r := range []*pb.RangeRequest{
		{Key: []byte{0}, RangeEnd: []byte{0}},
		{Key: []byte{0}, RangeEnd: []byte{0}, Limit: 17, KeysOnly: true},
		{Key: []byte{0}, RangeEnd: []byte{0}, Limit: 40, SortOrder: pb.RangeRequest_ASCEND},
		{Key: []byte{0}, RangeEnd: []byte{0}, CountOnly: true, Revision: 7},
		{Key: []byte("none")},
	} {
		want, err := s.Range(r)
		require.NoError(t, err)
		require.True(t, CanStream(r), "want %v to be read in parts", r)
		read, err := s.StartRange(r)
		require.NoError(t, err)
		s.do(put("020", "other", 0), nil)
		s.store()
		got, last := &pb.RangeResponse{}, false
		for !last {
			var part *pb.RangeResponse
			part, last, err = read.Part(7)
			if err != nil || len(part.Kvs) > 7 || (!last && part.Header != nil) {
				t.Fatalf("got %v, %v; want at most 7 keys, and a header only in the last part",
					part, err)
			}
			part.Kvs = append(got.Kvs, part.Kvs...)
			got = part
		}
		if got.String() != want.String() {
			t.Errorf("%v: in parts %v, at once %v", r, got, want)
		}
	}
	if CanStream(&pb.RangeRequest{SortTarget: pb.RangeRequest_MOD}) || CanStream(&pb.RangeRequest{MinModRevision: 1}) || CanStream(&pb.RangeRequest{SortOrder: pb.RangeRequest_DESCEND}) {
		t.Error("in parts although sorted or filtered")
	}
}

func TestCompact(t *testing.T) {
	s := newTestStore(t, Options{})
	s.do(put("a", "1", 0), nil)                         // 2
	s.do(put("b", "1", 0), nil)                         // 3
	s.do(put("a", "2", 0), nil)                         // 4
	s.do(&pb.DeleteRangeRequest{Key: []byte("b")}, nil) // 5
	s.do(put("c", "1", 0), nil)                         // 6
	s.do(&pb.CompactionRequest{Revision: 7}, ErrFutureRev)
	s.do(&pb.CompactionRequest{Revision: 0}, nil) // the last compaction is at -1
	s.do(&pb.CompactionRequest{Revision: 0}, ErrCompacted)
	r := s.do(&pb.CompactionRequest{Revision: 5}, nil)
	assert.EqualValues(t, 6, r.(*pb.CompactionResponse).Header.Revision)
	for rev, want := range map[int64]error{4: ErrCompacted, 5: nil, 6: nil, 7: ErrFutureRev, -5: nil} {
		if _, err := s.Range(&pb.RangeRequest{Key: []byte("a"), Revision: rev}); err != want {
			t.Errorf("range at %d: %v, want %v", rev, err, want)
		}
	}
	size := s.Size()
	for s.CompactStep(1) {
	}
	if s.Size() >= size {
		t.Errorf("size was %d and is %d", size, s.Size())
	}
	history, err := s.History(5, 6)
	require.NoError(t, err)
	require.Len(t, history, 2)
	assert.EqualValues(t, 5, history[0].Revision)
	s.do(&pb.CompactionRequest{Revision: 6}, nil)
	s.store()
	s.open() // the compaction has not been executed yet
	assert.True(t, s.Compacting())
	assert.EqualValues(t, 6, s.Revision())
	for s.CompactStep(1) {
	}
	s.store()
	changes := 0
	s.mem.View().Scan([]byte{prefixChange}, []byte{prefixChange + 1}, func(_, _ []byte) error {
		changes++
		return nil
	})
	assert.Equal(t, 2, changes, "changes are left of two keys")
}

// TestCompactLarge deletes more than fits into one batch, while nothing else happens.
func TestCompactLarge(t *testing.T) {
	s := newTestStore(t, Options{})
	for i := range 6*maxCompactDeletes + 10 { // one key with many versions, and many keys with a few
		s.do(put(fmt.Sprint(max(0, i-4*maxCompactDeletes)%100), "", 0), nil)
		if i == 2*maxCompactDeletes {
			s.do(&pb.DeleteRangeRequest{Key: []byte("0")}, nil)
		}
	}
	s.do(&pb.CompactionRequest{Revision: s.Revision() - 10}, nil)
	s.store()
	before := s.state()
	steps := 0
	for s.CompactStep(1 << 20) {
		b := s.TakeBatch()
		require.NotNil(t, b, "step %d", steps)
		require.LessOrEqual(t, len(b.Ops), maxCompactDeletes+1, "step %d", steps)
		s.mem.Commit(b)
		s.BatchCommitted(b)
		steps++
		if after := s.state(); after != before {
			t.Fatalf("step %d: %s, and before %s", steps, after, before)
		}
		size := s.Size()
		s.open()
		if s.Size() != size || s.state() != before {
			t.Fatalf("step %d: size %d, was %d; %s, was %s", steps, s.Size(), size, s.state(), before)
		}
	}
	s.store()
	assert.GreaterOrEqual(t, steps, 5, "steps")
	size := s.Size()
	s.open()
	assert.Equal(t, size, s.Size())
	assert.False(t, s.Compacting())
	assert.Equal(t, before, s.state())
}

// state returns as text what can be read at the current revision and just after the compaction.
func (s *testStore) state() string {
	s.t.Helper()
	text := ""
	for _, rev := range []int64{0, s.Compacted()} {
		resp, err := s.Range(&pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, Revision: rev})
		require.NoError(s.t, err)
		h, err := s.HashKV(rev)
		require.NoError(s.t, err)
		text += fmt.Sprintf("%v %+v ", resp, h)
	}
	return text
}

// TestBatchesAreBounded applies more operations at once than fit into one batch, none of which is a
// new change. They must be committed in several batches.
func TestBatchesAreBounded(t *testing.T) {
	s := newTestStore(t, Options{})
	const n = 3*maxAtomicOps + 7
	for i := range int64(n) {
		s.do(&pb.LeaseGrantRequest{ID: i + 1, TTL: 10}, nil)
	}
	if got, bytes := s.BatchSize(); got < n || bytes < n*leaseRecordLen {
		t.Errorf("the batch has %d writes of %d bytes, want at least %d of %d",
			got, bytes, n, n*leaseRecordLen)
	}
	leases := 0
	for b := s.TakeBatch(); b != nil; b = s.TakeBatch() {
		assert.LessOrEqual(t, len(b.Ops), maxAtomicOps+1)
		leases += len(b.Ops) - 1
		s.mem.Commit(b)
		s.BatchCommitted(b)
		other, err := Open(s.mem.Copy(), Options{})
		require.NoError(t, err)
		require.Equal(t, leases, other.NumLeases())
		require.Equal(t, proto.Zxid(leases), other.Applied())
	}
	assert.Equal(t, n, leases, "leases in batches")
}

// TestRevisionUnchanged compacts a deletion that is the newest change. The revision must not
// decrease (etcd issue 17780).
func TestRevisionUnchanged(t *testing.T) {
	s := newTestStore(t, Options{})
	s.do(put("a", "1", 0), nil)
	s.do(&pb.DeleteRangeRequest{Key: []byte("a")}, nil)
	s.do(put("b", "1", 0), nil)
	s.do(&pb.DeleteRangeRequest{Key: []byte("b")}, nil)
	s.do(&pb.CompactionRequest{Revision: 5}, nil)
	for s.CompactStep(10) {
	}
	s.store()
	s.open()
	assert.EqualValues(t, 5, s.Revision())
}

func TestLeases(t *testing.T) {
	s := newTestStore(t, Options{})
	s.do(&pb.LeaseGrantRequest{ID: 0, TTL: 5}, ErrLeaseNotFound)
	s.do(&pb.LeaseGrantRequest{ID: 1, TTL: MaxTTL + 1}, ErrLeaseTooLarge)
	s.do(&pb.LeaseGrantRequest{ID: 1, TTL: 5}, nil)
	s.do(&pb.LeaseGrantRequest{ID: 1, TTL: 5}, ErrLeaseExists)
	s.do(&pb.LeaseGrantRequest{ID: 2, TTL: 5}, nil)
	s.do(put("x", "", 3), ErrLeaseNotFound)
	for _, key := range []string{"c", "a", "b", "d"} {
		s.do(put(key, "", 1), nil)
	}
	s.do(put("b", "", 2), nil) // moves to another lease
	s.do(put("d", "", 0), nil) // is detached from its lease
	s.do(&pb.LeaseCheckpointRequest{Checkpoints: []*pb.LeaseCheckpoint{{ID: 2, Remaining_TTL: 3}, {ID: 9, Remaining_TTL: 3}}}, nil)
	check := func(when string) {
		t.Helper()
		assert.Equal(t, []string{"a", "c"}, s.LeaseKeys(1), "%s: keys of 1", when)
		assert.Equal(t, []string{"b"}, s.LeaseKeys(2), "%s: keys of 2", when)
		assert.Equal(t, []Lease{{1, 5, 0}, {2, 5, 3}}, s.Leases(), when)
	}
	check("applied")
	s.store()
	s.open()
	check("opened")
	before := s.Revision()
	result, err := s.Apply(s.Applied()+1, encode(t, &pb.LeaseRevokeRequest{ID: 1}))
	require.NoError(t, err)
	assert.Equal(t, before+1, result.Revision)
	require.Len(t, result.Events, 2)
	assert.Equal(t, "a", string(result.Events[0].Kv.Key))
	s.do(&pb.LeaseRevokeRequest{ID: 1}, ErrLeaseNotFound)
	s.do(&pb.DeleteRangeRequest{Key: []byte("b")}, nil)
	before = s.Revision()
	s.do(&pb.LeaseRevokeRequest{ID: 2}, nil)
	assert.Equal(t, before, s.Revision())
	assert.Empty(t, s.Leases())
}

func TestCompleteGrant(t *testing.T) {
	s := newTestStore(t, Options{})
	r := &pb.LeaseGrantRequest{TTL: -3}
	s.CompleteGrant(r, 2, 1<<63)
	assert.EqualValues(t, 1, r.ID)
	assert.EqualValues(t, 2, r.TTL)
	s.do(r, nil)
	r = &pb.LeaseGrantRequest{TTL: 60}
	s.CompleteGrant(r, 2, 1)
	assert.EqualValues(t, 2, r.ID)
	assert.EqualValues(t, 60, r.TTL)
	r = &pb.LeaseGrantRequest{ID: 1}
	s.CompleteGrant(r, 2, 9)
	assert.EqualValues(t, 1, r.ID)
}

func TestAlarms(t *testing.T) {
	s := newTestStore(t, Options{})
	alarm := func(a pb.AlarmRequest_AlarmAction, member uint64, kind pb.AlarmType, want ...uint64) {
		t.Helper()
		var got []uint64
		for _, m := range s.do(&pb.AlarmRequest{Action: a, MemberID: member, Alarm: kind}, nil).(*pb.AlarmResponse).Alarms {
			got = append(got, m.MemberID)
		}
		assert.Equal(t, want, got, "%v %d %v", a, member, kind)
	}
	txn := func(list ...*pb.RequestOp) Message { return &pb.TxnRequest{Failure: list} }
	alarm(pb.AlarmRequest_ACTIVATE, 1, pb.AlarmType_NONE)
	alarm(pb.AlarmRequest_ACTIVATE, 2, pb.AlarmType_NOSPACE, 2)
	alarm(pb.AlarmRequest_ACTIVATE, 2, pb.AlarmType_NOSPACE, 2)
	alarm(pb.AlarmRequest_ACTIVATE, 1, pb.AlarmType_NOSPACE, 1)
	s.store()
	s.open()
	s.do(put("a", "", 0), ErrNoSpace)
	s.do(txn(putOp("a")), ErrNoSpace)
	s.do(txn(txnOp([]*pb.RequestOp{putOp("a")}, nil)), ErrNoSpace)
	s.do(txn(delOp("a", "")), nil)
	s.do(&pb.LeaseGrantRequest{ID: 1, TTL: 5}, ErrNoSpace)
	s.do(&pb.DeleteRangeRequest{Key: []byte("a")}, nil)
	s.do(&pb.LeaseRevokeRequest{ID: 1}, ErrLeaseNotFound)
	s.do(&pb.CompactionRequest{Revision: 1}, nil)
	alarm(pb.AlarmRequest_GET, 0, pb.AlarmType_NONE, 1, 2)
	alarm(pb.AlarmRequest_GET, 0, pb.AlarmType_CORRUPT)
	alarm(pb.AlarmRequest_DEACTIVATE, 1, pb.AlarmType_NOSPACE, 1)
	alarm(pb.AlarmRequest_DEACTIVATE, 1, pb.AlarmType_NOSPACE)
	s.do(put("a", "", 0), ErrNoSpace)
	alarm(pb.AlarmRequest_DEACTIVATE, 2, pb.AlarmType_NOSPACE, 2)
	s.do(put("a", "", 0), nil)
	alarm(pb.AlarmRequest_ACTIVATE, 3, pb.AlarmType_CORRUPT, 3)
	for _, m := range []Message{put("a", "", 0), &pb.DeleteRangeRequest{Key: []byte("a")}, txn(), &pb.CompactionRequest{}, &pb.LeaseGrantRequest{ID: 1}, &pb.LeaseRevokeRequest{ID: 1}} {
		s.do(m, ErrCorrupt)
	}
	s.do(&pb.LeaseCheckpointRequest{}, nil)
	s.do(&pb.AuthEnableRequest{}, ErrNoAuth)
	s.do(&pb.InternalAuthenticateRequest{}, ErrNoAuth)
	alarm(pb.AlarmRequest_GET, 0, pb.AlarmType_CORRUPT, 3)
	_, err := s.Range(&pb.RangeRequest{Key: []byte("a")})
	assert.NoError(t, err)
	alarm(pb.AlarmRequest_DEACTIVATE, 3, pb.AlarmType_CORRUPT, 3)
	s.do(put("a", "", 0), nil)
}

func TestQuota(t *testing.T) {
	s := newTestStore(t, Options{Quota: 1000})
	assert.NoError(t, s.CheckQuota(put("a", "", 0)))
	large := put("a", string(make([]byte, 800)), 0)
	if err := s.CheckQuota(large); err != ErrNoSpace {
		t.Errorf("got %v, want ErrNoSpace", err)
	}
	s.do(large, ErrNoSpace) // a server with more space has admitted it, so it takes effect
	got, err := s.Range(&pb.RangeRequest{Key: []byte("a")})
	require.NoError(t, err)
	assert.EqualValues(t, 1, got.Count)
	err = s.CheckQuota(&pb.LeaseGrantRequest{})
	if (err != nil && s.Size() < 900) || (err == nil && s.Size() > 936) {
		t.Errorf("got %v at %d bytes, want nil below 900 and an error above 936", err, s.Size())
	}
	assert.NoError(t, s.CheckQuota(&pb.DeleteRangeRequest{}))
	s = newTestStore(t, Options{Quota: -1})
	assert.NoError(t, s.CheckQuota(put("a", string(make([]byte, 1<<20)), 0)))
}

// fakeAuthority permits everything to the user "root", and stores a record for each user.
type fakeAuthority struct {
	s *Store
}

func (a *fakeAuthority) Permit(r Record) error {
	if r.User != "root" {
		return ErrEmptyKey // any error will do
	}
	return nil
}

func (a *fakeAuthority) Apply(_ proto.Zxid, request Message) (Message, error) {
	if r, ok := request.(*pb.AuthUserAddRequest); ok {
		a.s.SetAuth("user/"+r.Name, []byte(r.HashedPassword))
		return &pb.AuthUserAddResponse{}, nil
	}
	a.s.RemoveAuth("user/" + request.(*pb.AuthUserDeleteRequest).Name)
	return &pb.AuthUserDeleteResponse{}, nil
}

func TestAuthority(t *testing.T) {
	s := newTestStore(t, Options{Authority: func(s *Store) (Authority, error) { return &fakeAuthority{s}, nil }})
	s.do(put("a", "", 0), ErrEmptyKey)
	as := func(m Message) {
		t.Helper()
		r := NewRecord(m)
		r.User = "root"
		b, err := r.Encode()
		require.NoError(t, err)
		result, err := s.Apply(s.Applied()+1, b)
		require.NoError(t, err)
		require.NoError(t, result.Err)
	}
	size := s.Size()
	as(&pb.AuthUserAddRequest{Name: "u", HashedPassword: "h"})
	as(&pb.AuthUserAddRequest{Name: "v", HashedPassword: "1"})
	as(&pb.AuthUserAddRequest{Name: "v", HashedPassword: "234"})
	s.store()
	var image bytes.Buffer
	require.NoError(t, WriteImage(&image, s.mem.View()))
	s.mem = &Memory{}
	_, err := ReadImage(&image, func(b *Batch) error { s.mem.Commit(b); return nil })
	require.NoError(t, err)
	s.open()
	if j, ok := s.Authority().(*fakeAuthority); !ok || j.s != s.Store {
		t.Error("the Authority is another Store's")
	}
	as(&pb.AuthUserDeleteRequest{Name: "u"})
	as(&pb.AuthUserDeleteRequest{Name: "u"})
	var users []string
	s.AuthFrom("user/", func(key string, _ []byte) bool {
		users = append(users, key)
		return true
	})
	h, ok := s.Auth("user/v")
	require.True(t, ok)
	assert.Equal(t, "234", string(h))
	assert.Equal(t, []string{"user/v"}, users)
	assert.Equal(t, size+10, s.Size())
}

// A member that has restarted must agree with the others, also on the size that the quota limits.
// A Store that counts as empty may be replaced.
func TestEachKindOfChangeSurvivesARestart(t *testing.T) {
	alarm := func(a pb.AlarmRequest_AlarmAction) Message {
		return &pb.AlarmRequest{Action: a, Alarm: pb.AlarmType_NOSPACE}
	}
	s := newTestStore(t, Options{})
	check := func(isEmpty bool, what any) {
		t.Helper()
		want := []any{s.Digest(), s.Size(), s.Compacted(), isEmpty}
		s.store()
		s.open()
		require.Equal(t, want, []any{s.Digest(), s.Size(), s.Compacted(), s.Empty()}, "%#v", what)
	}
	for i, r := range []Message{
		&pb.LeaseGrantRequest{ID: 1, TTL: MaxTTL}, &pb.LeaseRevokeRequest{ID: 1},
		alarm(pb.AlarmRequest_ACTIVATE), alarm(pb.AlarmRequest_DEACTIVATE),
	} {
		s.do(r, nil)
		check(i%2 == 1, r)
	}
	s.SetAuth("user", []byte("hash"))
	check(false, "a user")
	s.RemoveAuth("user")
	check(true, "no user")
	for _, r := range []Message{put("a", "", 0), &pb.CompactionRequest{Revision: 2}} {
		s.do(r, nil)
		check(false, r)
	}
}

// The logs are purged when these batches are durable.
func TestForceTakeSkipsNoBatch(t *testing.T) {
	s := newTestStore(t, Options{})
	for i := range int64(maxAtomicOps + 1) {
		s.do(&pb.LeaseGrantRequest{ID: i + 1, TTL: 10}, nil)
	}
	for b := s.ForceTakeBatch(); b != nil; b = s.ForceTakeBatch() {
		s.mem.Commit(b)
	}
	s.open()
	assert.Equal(t, maxAtomicOps+1, s.NumLeases())
}
