package gateway

import (
	"testing"

	"github.com/stretchr/testify/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func TestTargetOfRequest(t *testing.T) {
	keys := func(key, end string) *pb.RangeRequest {
		return &pb.RangeRequest{Key: []byte(key), RangeEnd: []byte(end)}
	}
	put := &pb.RequestOp{
		Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("/put")}},
	}
	compare := []*pb.Compare{{Key: []byte("/compared")}}
	for _, c := range []struct {
		request any
		want    string
	}{
		{keys("/a", ""), "/a"},
		{keys("/pods/", "/pods0"), "/pods/*"},
		{keys("/pods/web\x00", "/pods0"), "/pods/*"},
		{keys("/a1", "/a7"), "/a*"},
		{keys("\x00", "\x00"), "*"},
		{&pb.TxnRequest{Compare: compare, Success: []*pb.RequestOp{put}}, "/put"},
		{&pb.TxnRequest{Compare: compare, Success: []*pb.RequestOp{{}}}, "/compared"},
		{&pb.WatchRequest{}, ""},
		{(*pb.RangeRequest)(nil), ""},
		{nil, ""},
	} {
		assert.Equal(t, c.want, targetOf(c.request).String(), "%v", c.request)
	}
}
