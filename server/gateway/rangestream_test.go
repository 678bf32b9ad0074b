package gateway_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

// partsOf reads a range with RangeStream. It returns the number of keys in each message, the other
// fields of the last message, and all messages combined.
func partsOf(ctx context.Context, t *testing.T, conn *grpc.ClientConn, r *pb.RangeRequest) (summary string, all *pb.RangeResponse) {
	t.Helper()
	stream := must.Get(conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, "/etcdserverpb.KV/RangeStream", grpc.ForceCodecV2(raw{})))(t)
	b := must.Get(r.Marshal())(t)
	require.NoError(t, errors.Join(stream.SendMsg(&b), stream.CloseSend()))
	all = &pb.RangeResponse{}
	var list []string
	for {
		err := stream.RecvMsg(&b)
		if err == io.EOF {
			break
		}
		if err != nil {
			s := status.Convert(err)
			list = append(list, fmt.Sprintf("%s: %s", s.Code(), s.Message()))
			break
		}
		assert.Nil(t, all.Header, "%v: more after the last part", r)
		// A RangeStreamResponse has a RangeResponse as field 1.
		size, n := binary.Uvarint(b[1:])
		require.EqualValues(t, 1<<3|2, b[0], "%v", r)
		require.Equal(t, len(b)-1-n, int(size), "%v", r)
		part := &pb.RangeResponse{}
		require.NoError(t, part.Unmarshal(b[1+n:]))
		text := fmt.Sprint(len(part.Kvs))
		if part.Header != nil {
			text += fmt.Sprintf(" of %d", part.Count)
			if part.More {
				text += " more"
			}
		} else if part.Count != 0 || part.More {
			t.Errorf("%v: count or more before the last part", r)
		}
		list = append(list, text)
		part.Kvs = append(all.Kvs, part.Kvs...)
		all = part
	}
	return strings.Join(list, ", "), all
}

// TestRangeStream compares RangeStream with the answers of etcd 3.7.3. All sizes are divided by
// 500.
func TestRangeStream(t *testing.T) {
	const first = 2 // the revision of the first put
	s := start(t, gatewaytest.Options{}, gateway.Options{MaxRequestBytes: 3 << 10})
	c, conn, ctx := s.client(t), s.dial(t), testContext(t)
	for _, keys := range []struct {
		prefix    string
		n, length int
	}{{"s", 100, 5}, {"m", 60, 200}, {"b", 30, 1000}} {
		for i := range keys.n {
			must.Get(c.Put(ctx, fmt.Sprintf("%s%03d", keys.prefix, i), strings.Repeat("v", keys.length)))(t)
		}
	}
	const sorted, filtered = "Unimplemented: RangeStream does not support custom sort orders", "Unimplemented: RangeStream does not support revision filters"
	for _, test := range []struct {
		keys string
		r    pb.RangeRequest
		want string
	}{
		{"s", pb.RangeRequest{}, "10, 20, 40, 30 of 100"},
		{"s", pb.RangeRequest{Limit: 25}, "10, 15 of 100 more"},
		{"s", pb.RangeRequest{Limit: 10}, "10 of 100 more"},
		{"s", pb.RangeRequest{Limit: 30}, "10, 20 of 100 more"},
		{"s", pb.RangeRequest{Limit: 100}, "10, 20, 40, 30 of 100"},
		{"s", pb.RangeRequest{Limit: 3, KeysOnly: true}, "3 of 100 more"},
		{"s", pb.RangeRequest{Limit: 500, SortOrder: pb.RangeRequest_ASCEND}, "10, 20, 40, 30 of 100"},
		{"s", pb.RangeRequest{Revision: first + 19}, "10, 10 of 20"},
		{"s", pb.RangeRequest{Revision: -3}, "10, 20, 40, 30 of 100"},
		{"m", pb.RangeRequest{}, "10, 10, 10, 10, 10, 10 of 60"},
		{"m", pb.RangeRequest{KeysOnly: true}, "10, 20, 30 of 60"},
		{"b", pb.RangeRequest{}, "10, 5, 5, 5, 5 of 30"},
		{"a", pb.RangeRequest{RangeEnd: []byte{0}, Serializable: true}, "10, 5, 5, 5, 5, 5, 10, 10, 10, 10, 10, 10, 20, 40, 35 of 190"},
		{"s", pb.RangeRequest{CountOnly: true, Limit: 5}, "0 of 100"},
		{"none", pb.RangeRequest{}, "0 of 0"},
		{"", pb.RangeRequest{}, "InvalidArgument: etcdserver: key is not provided"},
		{"s", pb.RangeRequest{SortOrder: 9}, "InvalidArgument: etcdserver: invalid sort option"},
		{"s", pb.RangeRequest{SortOrder: pb.RangeRequest_DESCEND, MinModRevision: 1}, sorted},
		{"s", pb.RangeRequest{SortTarget: pb.RangeRequest_MOD, SortOrder: pb.RangeRequest_ASCEND}, sorted},
		{"s", pb.RangeRequest{SortTarget: pb.RangeRequest_MOD}, sorted}, // etcd loses keys here
		{"s", pb.RangeRequest{MinModRevision: 1}, filtered},
		{"s", pb.RangeRequest{MaxCreateRevision: 9}, filtered},
		{"s", pb.RangeRequest{Revision: 9999}, "OutOfRange: etcdserver: mvcc: required revision is a future revision"},
	} {
		r := test.r
		r.Key = []byte(test.keys)
		if r.RangeEnd == nil {
			r.RangeEnd = []byte(clientv3.GetPrefixRangeEnd(test.keys))
		}
		summary, all := partsOf(ctx, t, conn, &r)
		if summary != test.want {
			t.Errorf("%v: %s, not %s", &r, summary, test.want)
		}
		if all.Header == nil {
			continue
		}
		whole := must.Get(pb.NewKVClient(conn).Range(ctx, &r))(t)
		if whole.String() != all.String() {
			t.Errorf("%v: %v, at once %v", &r, all, whole)
		}
	}
}

// TestRangeStreamPermissions reads with and without permission.
func TestRangeStreamPermissions(t *testing.T) {
	s := start(t, gatewaytest.Options{}, gateway.Options{Authenticator: prefixAuth{}})
	conn, ctx := s.dial(t), testContext(t)
	summary, _ := partsOf(ctx, t, conn, &pb.RangeRequest{Key: []byte("u")})
	assert.Equal(t, "InvalidArgument: etcdserver: user name is empty", summary, "without a user")
	summary, _ = partsOf(metadata.AppendToOutgoingContext(ctx, "token", "u"), t, conn, &pb.RangeRequest{Key: []byte("u")})
	assert.Equal(t, "0 of 0", summary, "the user")
}

// A message above the size of a pooled buffer is encoded in pieces.
func TestRangeStreamLargeMessages(t *testing.T) {
	s := start(t, gatewaytest.Options{}, gateway.Options{})
	c, conn, ctx := s.client(t), s.dial(t), testContext(t)
	for i, length := range []int{400_000, 10, 400_000, 400_000, 1_200_000, 0, 300_000} {
		must.Get(c.Put(ctx, fmt.Sprint("k", i), strings.Repeat(fmt.Sprint(i), length)))(t)
	}
	r := &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l"), Limit: 6}
	summary, all := partsOf(ctx, t, conn, r)
	whole := must.Get(pb.NewKVClient(conn).Range(ctx, r))(t)
	if summary != "6 of 7 more" || !bytes.Equal(must.Get(all.Marshal())(t), must.Get(whole.Marshal())(t)) {
		t.Errorf("%s, or other keys than in a range", summary)
	}
}

// Memory cuts every message short, so the next one must not ask for twice as many keys each time.
func TestRangeStreamWithLittleMemory(t *testing.T) {
	s := start(t, gatewaytest.Options{}, gateway.Options{MaxUnread: 128 << 10})
	c, conn, ctx := s.client(t), s.dial(t), testContext(t)
	const keys = 300
	for i := range keys {
		must.Get(c.Put(ctx, fmt.Sprint("k", i), strings.Repeat("v", 50_000)))(t)
	}
	summary, all := partsOf(ctx, t, conn, &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")})
	assert.Equal(t, keys, len(all.Kvs), summary)
}

// A refusal would waste the parts that were sent, so only calls that have not begun are refused.
func TestRangeStreamThatHasBegunIsNotRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 1 << 20
		s := startInside(t, newNode(t, gatewaytest.Options{}), gateway.Options{MaxUnread: limit})
		s.fill(t, "a", 10, 1)
		s.fill(t, "b", 1, limit/8)
		release := s.OccupyMemory(limit - limit/16)
		// Together, the requests have more bytes than waiting calls may keep.
		r := &pb.RangeRequest{Key: []byte("a"), RangeEnd: bytes.Repeat([]byte("c"), 1<<20)}
		conn, request, part := s.dial(t), must.Get(r.Marshal())(t), []byte{}
		streams := make([]grpc.ClientStream, 20)
		for i := range streams {
			streams[i] = must.Get(conn.NewStream(t.Context(), &grpc.StreamDesc{ServerStreams: true},
				"/etcdserverpb.KV/RangeStream", grpc.ForceCodecV2(raw{})))(t)
			require.NoError(t, streams[i].SendMsg(&request))
			require.NoError(t, streams[i].RecvMsg(&part))
			synctest.Wait()
		}
		release()
		for i, stream := range streams {
			require.NoError(t, stream.RecvMsg(&part), "stream %d", i)
			assert.Greater(t, len(part), limit/8)
		}
	})
}
