package gateway_test

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/level"
	"zebu/test/harness/must"
)

// Some tests of this file rely on the check of the budgets when a server of a test has stopped.

// fill puts n keys with a prefix, without the gateway.
func (s *server) fill(t *testing.T, prefix string, n, size int) {
	t.Helper()
	for i := range n {
		put := &pb.PutRequest{Key: fmt.Appendf(nil, "%s%05d", prefix, i), Value: make([]byte, size)}
		require.NoError(t, must.Get(propose(t.Context(), s.node, mvcc.NewRecord(put)))(t).Err)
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
				Key:           []byte("k"),
				RangeEnd:      []byte("l"),
				StartRevision: 1,
				Fragment:      fragment,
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

// TestLargeCallsReleaseTheirBudgets checks the budgets while the connection is still open.
func TestLargeCallsReleaseTheirBudgets(t *testing.T) {
	count := 4200 // enough for a reservation of the selection
	if level.Short() {
		count = 20
	}
	keys := func(revision int64) *pb.RangeRequest {
		return &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l"), Revision: revision}
	}
	write := func(revision int64) mvcc.Message {
		txn := txnOf(keys(revision), 1)
		put := &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("a")}}
		txn.Success = append(txn.Success, &pb.RequestOp{Request: put})
		return txn
	}
	for _, kind := range []struct {
		name, method string
		request      func(revision int64) mvcc.Message
		outcomes     string // besides success, refusal and cancellation
	}{
		{"range", "KV/Range", func(rev int64) mvcc.Message { return keys(rev) }, "compaction, too large"},
		{"filtered range", "KV/Range", func(rev int64) mvcc.Message {
			r := keys(rev)
			r.MinModRevision = 1
			return r
		}, "compaction, too large"},
		{"range stream", "KV/RangeStream", func(rev int64) mvcc.Message { return keys(rev) }, "compaction, too large"},
		{"reading txn", "KV/Txn", func(rev int64) mvcc.Message { return txnOf(keys(rev), 1) }, "compaction, too large"},
		{"writing txn", "KV/Txn", write, "compaction"},
		{"deletion", "KV/DeleteRange", func(int64) mvcc.Message {
			return &pb.DeleteRangeRequest{Key: []byte("k"), RangeEnd: []byte("l"), PrevKv: true}
		}, ""},
		{"keys of a lease", "Lease/LeaseTimeToLive", func(int64) mvcc.Message {
			return &pb.LeaseTimeToLiveRequest{ID: 1, Keys: true}
		}, "too large"},
		{"watch", "Watch/Watch", func(rev int64) mvcc.Message {
			return watchRequest(&pb.WatchCreateRequest{Key: []byte("k"), RangeEnd: []byte("l"), StartRevision: max(1, rev)})
		}, "compaction"},
		{"snapshot", "Maintenance/Snapshot", func(int64) mvcc.Message { return &pb.SnapshotRequest{} }, ""},
	} {
		outcomes := "success, refusal, cancellation while waiting, cancellation while sending, " + kind.outcomes
		for outcome := range strings.SplitSeq(strings.TrimSuffix(outcomes, ", "), ", ") {
			if kind.name == "watch" && outcome == "refusal" {
				continue // a watch takes nothing from these budgets
			}
			t.Run(kind.name+"/"+outcome, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					testRelease(t, count, kind.method, kind.request, outcome)
				})
			})
		}
	}
}

func testRelease(t *testing.T, keys int, method string, request func(int64) mvcc.Message, outcome string) {
	const limit = 1 << 20
	s := startInside(t, newNode(t, gatewaytest.Options{}), gateway.Options{
		MaxUnread: limit,
		SnapshotFile: func(_ mvcc.View, send func(io.Reader, int64) error) error {
			return send(strings.NewReader(strings.Repeat("s", 400_000)), 400_000)
		},
	})
	apply := func(r mvcc.Message) {
		require.NoError(t, must.Get(propose(t.Context(), s.node, mvcc.NewRecord(r)))(t).Err)
	}
	put := func(key string) *pb.RequestOp {
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte(key), Lease: 1}}}
	}
	apply(&pb.LeaseGrantRequest{ID: 1, TTL: longTTL})
	many := &pb.TxnRequest{}
	many.Success = append(many.Success, put("k"+strings.Repeat("-", 50_000))) // a large first part
	for i := range keys {
		many.Success = append(many.Success, put(fmt.Sprintf("k%0*d", 200_000/keys, i)))
	}
	apply(many)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	c, revision, release := s.dialSlow(t, 100*slowRate), int64(0), func() {}
	switch outcome {
	case "compaction":
		revision = 1
		apply(&pb.CompactionRequest{Revision: 2})
	case "too large":
		apply(&pb.TxnRequest{Success: []*pb.RequestOp{put(strings.Repeat("k", limit))}})
	case "refusal", "cancellation while waiting":
		release = s.OccupyMemory(limit)
	}
	stream := must.Get(open(ctx, c, method, request(revision)))(t)
	if outcome != "success" {
		time.Sleep(time.Second)
	}
	switch outcome {
	case "success":
		require.NoError(t, receive(stream, 200_000))
	case "refusal":
		s.RefuseWaiting()
		require.ErrorContains(t, receive(stream, 200_000), "etcdserver: ")
	case "too large":
		require.ErrorContains(t, receive(stream, 2*limit), "the response is larger than")
	case "compaction":
		if method != "Watch/Watch" {
			require.ErrorContains(t, receive(stream, 1), "compacted")
		}
	case "cancellation while sending":
		require.Positive(t, s.Unread())
	}
	if method == "Watch/Watch" || outcome != "compaction" {
		cancel()
	}
	time.Sleep(time.Second)
	release()
	require.NoError(t, s.CheckBudgets())
}
