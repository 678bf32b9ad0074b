package gateway_test

import (
	"bytes"
	"crypto/sha256"
	"io"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"zebu/mvcc"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/level"
	"zebu/test/harness/must"
	"zebu/test/harness/sizes"
	"zebu/test/harness/wait"
)

// firstVersion returns a key as the first transaction of a node creates it.
func firstVersion(n int, value []byte) *mvccpb.KeyValue {
	key := []byte{'k', byte(n)}
	return &mvccpb.KeyValue{Key: key, Value: value, CreateRevision: 2, ModRevision: 2, Version: 1}
}

// putAll writes keys in one revision, regardless of the limit for requests.
func (s *server) putAll(t *testing.T, kvs []*mvccpb.KeyValue) {
	var txn pb.TxnRequest
	for _, kv := range kvs {
		put := &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: kv.Key, Value: kv.Value}}
		txn.Success = append(txn.Success, &pb.RequestOp{Request: put})
	}
	require.NoError(t, must.Get(propose(t.Context(), s.node, mvcc.NewRecord(&txn)))(t).Err)
}

func (s *server) awaitNothingUnread(t *testing.T) {
	wait.Until(t, "the release of all reservations", func() bool { return s.Unread() == 0 })
}

func TestWatchFragmentsOfAnySize(t *testing.T) {
	const maxRequest, limit = 1 << 10, 513 << 10
	sizes.Run(t, 20*level.Rounds(10), func(t *testing.T, g *sizes.Source) {
		s := start(t, gatewaytest.Options{}, gateway.Options{MaxRequestBytes: maxRequest})
		stream := must.Get(pb.NewWatchClient(s.dial(t)).Watch(testContext(t)))(t)
		create := &pb.WatchCreateRequest{Key: []byte("k"), RangeEnd: []byte("l"), WatchId: 7}
		create.Fragment = g.Seed%5 != 4
		union := &pb.WatchRequest_CreateRequest{CreateRequest: create}
		require.NoError(t, stream.Send(&pb.WatchRequest{RequestUnion: union}))
		header := must.Get(stream.Recv())(t).Header
		header.Revision++

		var want, got []*mvccpb.KeyValue
		for range 1 + g.Seed%4 { // groups of events that just fit a fragment, or just do not
			group := pb.WatchResponse{Header: header, WatchId: 7, Fragment: true}
			for range 1 + g.IntN(3) {
				want = append(want, firstVersion(len(want), g.Bytes(20_000)))
				group.Events = append(group.Events, &mvccpb.Event{Kv: want[len(want)-1]})
			}
			kv := group.Events[g.IntN(len(group.Events))].Kv
			kv.Value = g.Bytes(len(kv.Value) + g.Near(limit, limit+2) - group.Size())
		}
		s.putAll(t, want)
		for len(got) < len(want) {
			r := must.Get(stream.Recv())(t)
			require.NotEmpty(t, r.Events)
			for _, e := range r.Events {
				got = append(got, e.Kv)
			}
			require.Equal(t, header, r.Header)
			require.Equal(t, create.WatchId, r.WatchId)
			require.Equal(t, len(got) < len(want), r.Fragment, "after %d events", len(got))
			if create.Fragment && len(r.Events) > 1 {
				require.Less(t, r.Size(), limit)
			}
			if r.Fragment {
				require.True(t, create.Fragment, "the client has not asked for fragments")
				r.Events = append(r.Events, &mvccpb.Event{Kv: want[len(got)]})
				require.GreaterOrEqual(t, r.Size(), limit, "the next event would have fit")
			}
		}
		require.True(t, reflect.DeepEqual(want, got), "the events differ")
		s.awaitNothingUnread(t)
	})
}

// The boundaries are those of the parts of a stream, and of the pieces and buffers of a response.
func TestRangesOfAnySize(t *testing.T) {
	sizes.Run(t, 12*level.Rounds(10), func(t *testing.T, g *sizes.Source) {
		s := start(t, gatewaytest.Options{}, gateway.Options{})
		want := make([]*mvccpb.KeyValue, max(1, g.Near(2, 10, 30, 70)))
		total := []int{2 << 10, 256 << 10, 1 << 20, 2 << 20}[g.Seed%4]
		for i := range want {
			want[i] = firstVersion(i, g.Bytes(1+g.Near(total/len(want)-20, total/len(want)-66)))
		}
		s.putAll(t, want)
		conn, limit := s.dial(t), max(1, g.Near(10, len(want), len(want)))
		r := &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l"), Limit: int64(limit)}
		_, streamed := partsOf(testContext(t), t, conn, r)
		unary := must.Get(pb.NewKVClient(conn).Range(testContext(t), r))(t)
		for _, got := range []*pb.RangeResponse{streamed, unary} {
			require.True(t, reflect.DeepEqual(want[:min(limit, len(want))], got.Kvs), "keys differ")
			require.EqualValues(t, len(want), got.Count)
			require.Equal(t, limit < len(want), got.More)
		}
		s.awaitNothingUnread(t)
	})
}

// A file that ends early must not get a checksum, with which it would pass for a complete one.
func TestSnapshotsOfAnySize(t *testing.T) {
	const chunk = 1<<20 - 32
	sizes.Run(t, 9, func(t *testing.T, g *sizes.Source) {
		data, missing := g.Bytes((1+g.Seed/3%2)*chunk+g.Seed%3-1), g.Seed/6
		write := func(_ mvcc.View, send func(io.Reader, int64) error) error {
			file := io.MultiReader(bytes.NewReader(data[:99]), bytes.NewReader(data[99:]))
			return send(file, int64(len(data)+missing))
		}
		s := start(t, gatewaytest.Options{}, gateway.Options{SnapshotFile: write})
		got, err := readAll(must.Get(s.client(t).Snapshot(testContext(t)))(t))
		require.Equal(t, missing > 0, err != nil, "error: %v", err)
		sum := sha256.Sum256(data)
		require.Equal(t, missing == 0, got == string(data)+string(sum[:]), "the file is complete")
		s.awaitNothingUnread(t)
	})
}
