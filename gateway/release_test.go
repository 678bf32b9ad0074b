package gateway_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/gateway"
	"zebu/gateway/gatewaytest"
	"zebu/internal/dev/must"
	"zebu/mvcc"
)

// The tests of this file rely on the check of the budgets when a server of a test has stopped.

// fill puts n keys with a prefix, without the gateway.
func (s *server) fill(t *testing.T, prefix string, n, size int) {
	t.Helper()
	for i := range n {
		put := &pb.PutRequest{Key: fmt.Appendf(nil, "%s%05d", prefix, i), Value: make([]byte, size)}
		require.NoError(t, must.Get(s.node.Propose(t.Context(), mvcc.NewRecord(put)))(t).Err)
	}
}

func watchRequest(r *pb.WatchCreateRequest) *pb.WatchRequest {
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}}
}

func TestFailedLargeRange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startInside(t, newNode(t, gatewaytest.Options{}), gateway.Options{MaxUnread: 1 << 20})
		s.fill(t, "k", 12, 100_000)
		filtered := &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l"), MinModRevision: 1}
		_, err := pb.NewKVClient(s.dial(t)).Range(t.Context(), filtered)
		require.ErrorContains(t, err, "the response is larger than 1 MiB")
	})
}

func TestWatchStreamEndsWithUnsentEvents(t *testing.T) {
	for _, fragment := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			o := gateway.Options{MaxRequestBytes: 1 << 10}
			s := startInside(t, newNode(t, gatewaytest.Options{}), o)
			s.fill(t, "k", 20, 100_000)
			ctx, cancel := context.WithCancel(t.Context())
			conn, _ := s.dialStoppable(t)
			stream := must.Get(pb.NewWatchClient(conn).Watch(ctx))(t)
			require.NoError(t, stream.Send(watchRequest(&pb.WatchCreateRequest{
				Key: []byte("k"), RangeEnd: []byte("l"), StartRevision: 1, Fragment: fragment,
			})))
			synctest.Wait()
			s.fill(t, "k", 20, 100_000)
			received := 8 // the stream then waits in the middle of its responses
			if fragment {
				received = 1 // or in the middle of the fragments
			}
			for range received {
				must.Get(stream.Recv())(t)
			}
			synctest.Wait()
			require.Positive(t, s.Unread())
			cancel()
		})
	}
}
