package mvcc

import (
	"bytes"
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/proto"
	"zebu/test/harness/must"
)

var requests = []Message{
	&pb.PutRequest{Key: []byte("k"), Value: []byte("v"), Lease: 7, PrevKv: true},
	&pb.DeleteRangeRequest{Key: []byte("k"), RangeEnd: []byte{0}},
	&pb.TxnRequest{Success: []*pb.RequestOp{putOp("a"), txnOp(nil, []*pb.RequestOp{delOp("b", "c")})}},
	&pb.CompactionRequest{Revision: 5, Physical: true},
	&pb.LeaseGrantRequest{ID: -3, TTL: 60},
	&pb.LeaseRevokeRequest{ID: 9},
	&pb.LeaseCheckpointRequest{Checkpoints: []*pb.LeaseCheckpoint{{ID: 1, Remaining_TTL: 2}}},
	&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: 4, Alarm: pb.AlarmType_NOSPACE},
}

func TestRecord(t *testing.T) {
	kinds := map[Kind]bool{}
	for _, m := range requests {
		r := NewRecord(m)
		r.Epoch, r.AuthRevision, r.User = 3, 1<<40, "root"
		b, err := r.Encode()
		require.NoError(t, err)
		got, err := DecodeRecord(b)
		require.NoError(t, err)
		require.EqualValues(t, 3, got.Epoch)
		require.EqualValues(t, 1<<40, got.AuthRevision)
		require.Equal(t, "root", got.User)
		require.Equal(t, r.Kind, got.Kind)
		want, _ := m.Marshal()
		if have, _ := got.Request.Marshal(); !bytes.Equal(have, want) {
			t.Errorf("%v became %v", m, got.Request)
		}
		kinds[got.Kind] = true
		for n := range len(b) - len(want) {
			_, err := DecodeRecord(b[:n])
			assert.ErrorIs(t, err, ErrRecord, "%x", b[:n])
		}
	}
	assert.Len(t, kinds, len(requests), "kinds")
	for name, b := range map[string][]byte{
		"no kind":         {0, 0, 0, 0},
		"unknown kind":    {99, 0, 0, 0},
		"no protobuf":     {byte(KindPut), 0, 0, 0, 0xff},
		"invalid request": {byte(KindPut), 0, 0, 0},
		"long user":       {byte(KindPut), 0, 0, 0xff, 0xff, 0xff, 0x7f},
		"large epoch":     {byte(KindPut), 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f, 0, 0},
	} {
		_, err := DecodeRecord(b)
		assert.ErrorIs(t, err, ErrRecord, name)
	}
	_, err := (Record{Kind: KindTxn, Request: &pb.PutRequest{}}).Encode()
	assert.ErrorIs(t, err, ErrRecord, "wrong kind")
	_, err = NewRecord(&pb.RangeRequest{}).Encode()
	assert.ErrorIs(t, err, ErrRecord, "no mutation")
}

// FuzzApply applies whatever can be decoded. The result must be a response or an error, without a
// panic, and it must be possible to open the state again.
func FuzzApply(f *testing.F) {
	for _, m := range requests {
		b, err := NewRecord(m).Encode()
		require.NoError(f, err)
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		mem := &Memory{}
		s, err := Open(mem, Options{})
		require.NoError(t, err)
		for z, m := range []Message{
			&pb.PutRequest{Key: []byte("b"), Value: []byte("1")}, &pb.LeaseGrantRequest{ID: 7, TTL: 60},
			&pb.PutRequest{Key: []byte("k"), Lease: 7}, &pb.DeleteRangeRequest{Key: []byte("b")},
		} {
			_, err := s.Apply(proto.Zxid(z+1), encode(t, m))
			require.NoError(t, err)
		}
		for z := proto.Zxid(5); z < 7; z++ {
			result, err := s.Apply(z, b)
			if err != nil {
				require.ErrorIs(t, err, ErrRecord)
				continue
			}
			if (result.Err == nil && result.Response == nil) || s.Applied() != z {
				t.Fatalf("%+v at %v, want a response or an error at %v", result, s.Applied(), z)
			}
		}
		size := s.Size()
		if batch := s.TakeBatch(); batch != nil {
			mem.Commit(batch)
		}
		again, err := Open(mem, Options{})
		require.NoError(t, err)
		require.Equal(t, size, again.Size())
		require.Equal(t, s.Revision(), again.Revision())
	})
}

func TestRecordOfOtherEpoch(t *testing.T) {
	s, err := Open(&Memory{}, Options{})
	require.NoError(t, err)
	grant := encode(t, &pb.LeaseGrantRequest{ID: 7, TTL: 60})
	_, err = s.Apply(proto.MakeZxid(1, 1), grant)
	require.NoError(t, err)
	r := NewInternalRecord(&pb.LeaseRevokeRequest{ID: 7}, 1)
	assert.True(t, r.IsInternal())
	assert.False(t, Record{}.IsInternal())
	assert.False(t, Record{AuthRevision: r.AuthRevision, User: "u"}.IsInternal())
	b, err := r.Encode()
	require.NoError(t, err)
	if got, err := s.Apply(proto.MakeZxid(2, 1), b); err != nil || got.Err != ErrFenced {
		t.Errorf("in a later epoch: %+v, %v; want ErrFenced", got, err)
	}
	if _, ok := s.Lease(7); !ok {
		t.Error("the lease is gone")
	}
	if got, err := s.Apply(proto.MakeZxid(2, 1), grant); err != nil || got.Err != nil || got.Response != nil {
		t.Errorf("applied again: %+v, %v; want no error and no response", got, err)
	}
	r.Epoch = 2
	b, err = r.Encode()
	require.NoError(t, err)
	got, err := s.Apply(proto.MakeZxid(2, 2), b)
	require.NoError(t, err, "in its epoch")
	assert.NoError(t, got.Err, "in its epoch")
	_, exists := s.Lease(7)
	assert.False(t, exists)
}

// TestEncodeErrors checks that records that cannot be applied are not encoded.
func TestEncodeErrors(t *testing.T) {
	for name, m := range map[string]Message{
		"put without a key":          &pb.PutRequest{},
		"an operation with nothing":  &pb.TxnRequest{Success: []*pb.RequestOp{{}}},
		"a range that is not there":  &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{}}}},
		"two puts of a key":          &pb.TxnRequest{Success: []*pb.RequestOp{putOp("k"), putOp("k")}},
		"a deletion without a range": &pb.DeleteRangeRequest{},
	} {
		b, err := NewRecord(m).Encode()
		assert.ErrorIs(t, err, ErrRecord, "%s: %x", name, b)
	}
}

// A record that is logged but cannot be decoded would stop every member. One that is skipped would
// be a lost write.
func TestOnlyDecodableRecordsAreEncodedOrApplied(t *testing.T) {
	valid := Record{KindPut, math.MaxInt32, 0, strings.Repeat("u", maxUser), put("k", "v", 0)}
	b := must.Get(valid.Encode())(t)
	assert.Equal(t, valid, must.Get(DecodeRecord(b))(t))
	for i, change := range []func(*Record){
		func(r *Record) { r.User += "u" },
		func(r *Record) { r.Epoch = -1 },
		func(r *Record) { r.Kind = KindDeleteRange },
		func(r *Record) { r.Kind, r.Request = 0, &pb.RangeRequest{Key: []byte("k")} },
	} {
		r := valid
		change(&r)
		assert.ErrorIs(t, errorOf(r.Encode()), ErrRecord, "change %d", i)
	}
	s := newTestStore(t, Options{})
	assert.ErrorIs(t, errorOf(s.Apply(1, b[:len(b)-1])), ErrRecord)
	assert.Zero(t, s.Applied())
}
