package gateway_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding/gzip"

	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

// TestGzip sends compressed requests, and gets small and large answers and streams.
func TestGzip(t *testing.T) {
	s := start(t, gatewaytest.Options{}, gateway.Options{})
	conn, ctx, compressed := s.dial(t), testContext(t), grpc.UseCompressor(gzip.Name)
	kv := pb.NewKVClient(conn)
	watch := must.Get(pb.NewWatchClient(conn).Watch(ctx, compressed))(t)
	create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("k")}}
	require.NoError(t, watch.Send(&pb.WatchRequest{RequestUnion: create}))
	must.Get(watch.Recv())(t)
	for _, size := range []int{10, 1 << 20} {
		value := strings.Repeat("v", size)
		must.Get(kv.Put(ctx, &pb.PutRequest{Key: []byte("k"), Value: []byte(value)}, compressed))(t)
		if r := must.Get(kv.Range(ctx, &pb.RangeRequest{Key: []byte("k")}, compressed))(t); string(r.Kvs[0].Value) != value {
			t.Errorf("%d bytes are read as %d", size, len(r.Kvs[0].Value))
		}
		if r := must.Get(watch.Recv())(t); string(r.Events[0].Kv.Value) != value {
			t.Errorf("%d bytes are watched as %d", size, len(r.Events[0].Kv.Value))
		}
	}
}
