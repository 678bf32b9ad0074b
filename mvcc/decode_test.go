package mvcc

import (
	"bytes"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// TestUnmarshalShared compares with the generated code, on valid requests and damaged ones.
func TestUnmarshalShared(t *testing.T) {
	g := rand.New(rand.NewPCG(7, 8))
	for range 5000 {
		txn := randomWrite(g, 10)
		txn.Failure = randomWrite(g, 10).Success
		txn.Compare = []*pb.Compare{{Key: []byte("k")}}[:g.IntN(2)]
		var m, got, want Message = txn, &pb.TxnRequest{}, &pb.TxnRequest{}
		if g.IntN(3) == 0 {
			m, got, want = put("k", "v"[:g.IntN(2)], g.Int64N(2)), &pb.PutRequest{}, &pb.PutRequest{}
		}
		b, _ := m.Marshal()
		b = bytes.Repeat(b, 1+g.IntN(2))
		for range g.IntN(3) {
			b[g.IntN(len(b))] = byte(g.IntN(32) << (3 * g.IntN(2)))
		}
		shared := bytes.Clone(b)
		err, wantErr := UnmarshalShared(got, shared), want.Unmarshal(b)
		same := err != nil || reflect.DeepEqual(got, want)
		if (err == nil) != (wantErr == nil) || !same || !bytes.Equal(b, shared) {
			t.Fatalf("%x: %v, %v; want %v, %v", b, got, err, want, wantErr)
		}
	}
}

// TestUnmarshalKeyValue does the same for stored values.
func TestUnmarshalKeyValue(t *testing.T) {
	g := rand.New(rand.NewPCG(9, 10))
	for range 5000 {
		kv := mvccpb.KeyValue{
			Key:            []byte("key"),
			CreateRevision: g.Int64N(3) << 20,
			ModRevision:    g.Int64N(300),
			Version:        g.Int64N(2),
			Value:          []byte("value")[:g.IntN(6)],
			Lease:          g.Int64N(3) - 1,
		}
		b, _ := kv.Marshal()
		b = bytes.Repeat(b, 1+g.IntN(2))
		for range g.IntN(3) {
			b[g.IntN(len(b))] = byte(g.IntN(32) << (3 * g.IntN(2)))
		}
		var got, want mvccpb.KeyValue
		shared := bytes.Clone(b)
		err, wantErr := unmarshalKeyValue(&got, shared), want.Unmarshal(b)
		same := err != nil || reflect.DeepEqual(got, want)
		if (err == nil) != (wantErr == nil) || !same || !bytes.Equal(b, shared) {
			t.Fatalf("%x: %v, %v; want %v, %v", b, &got, err, &want, wantErr)
		}
	}
}

// TestApplyCopiesOnce checks that a put takes few allocations, and keeps nothing of its record.
func TestApplyCopiesOnce(t *testing.T) {
	s := newTestStore(t, Options{})
	value := strings.Repeat("v", 200)
	txn := &pb.TxnRequest{}
	for i := range 100 {
		op := &pb.RequestOp_RequestPut{RequestPut: put(string(numberedKey(i)), value, 0)}
		txn.Success = append(txn.Success, &pb.RequestOp{Request: op})
	}
	record := encode(t, txn)
	var result Result
	n := testing.AllocsPerRun(10, func() { result, _ = s.Apply(s.Applied()+1, record) })
	if n > 700 {
		t.Errorf("%v allocations for 100 puts, want at most 700", n)
	}
	clear(record)
	if kv := result.Events[1].Kv; string(kv.Key) != "000001" || string(kv.Value) != value {
		t.Errorf("the event has %v, want the key 000001 and its value", kv)
	}
}
