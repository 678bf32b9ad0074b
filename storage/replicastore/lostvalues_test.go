package replicastore

import (
	"testing"

	"github.com/stretchr/testify/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
)

// A salvage that replays a request on a lost value makes up a state that never existed. One that
// stops at any other request loses all later writes.
func TestRequestsThatNeedALostValue(t *testing.T) {
	compare := func(target pb.Compare_CompareTarget, from, to string) *pb.TxnRequest {
		return putIf(&pb.Compare{Target: target, Key: []byte(from), RangeEnd: []byte(to)}, "x")
	}
	keep := &pb.PutRequest{Key: []byte("m"), IgnoreValue: true}
	keeps := []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: keep}}}
	nested := &pb.RequestOp_RequestTxn{RequestTxn: compare(pb.Compare_VALUE, "m", "")}
	loss := lostValues{keys: map[string]bool{"m": true}}
	for want, requests := range map[bool][]mvcc.Message{
		true: {
			keep,
			&pb.TxnRequest{Success: keeps},
			&pb.TxnRequest{Failure: keeps},
			&pb.TxnRequest{Failure: []*pb.RequestOp{{Request: nested}}},
			compare(pb.Compare_VALUE, "m", "n"),
			compare(pb.Compare_VALUE, "a", "\x00"),
		},
		false: {
			&pb.PutRequest{Key: []byte("m")},
			&pb.PutRequest{Key: []byte("n"), IgnoreValue: true},
			&pb.DeleteRangeRequest{Key: []byte("m")},
			compare(pb.Compare_MOD, "m", ""),
			compare(pb.Compare_VALUE, "a", ""),
			compare(pb.Compare_VALUE, "a", "m"),
			compare(pb.Compare_VALUE, "n", "z"),
			compare(pb.Compare_VALUE, "n", "\x00"),
		},
	} {
		for _, r := range requests {
			assert.Equal(t, want, loss.needsLostValue(r), "%v", r)
		}
	}
}
