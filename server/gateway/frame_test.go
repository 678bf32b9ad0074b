package gateway

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"zebu/server/internal/watchbudget"
	"zebu/test/harness/must"
)

func events(n, size int) []*mvccpb.Event {
	var list []*mvccpb.Event
	for i := range n {
		list = append(list, &mvccpb.Event{Kv: &mvccpb.KeyValue{Key: []byte("k"), ModRevision: int64(i), Value: []byte(strings.Repeat("x", size))}})
	}
	return list
}

// TestFrame checks that a message with events that are encoded already has the same bytes as a
// normal one.
func TestFrame(t *testing.T) {
	kv := func(size int) *mvccpb.KeyValue {
		return &mvccpb.KeyValue{Key: []byte("k"), CreateRevision: 1, ModRevision: 2, Version: 3, Value: make([]byte, size), Lease: -4}
	}
	const large = watchbudget.LargeValue
	for _, list := range [][]*mvccpb.Event{
		events(1, 0), events(3, 100), events(2, 100000),
		{{Type: mvccpb.DELETE, Kv: &mvccpb.KeyValue{Key: []byte("k")}, PrevKv: kv(large)}},
		{{Kv: kv(large), PrevKv: kv(large - 1)}, {Kv: kv(large - 1), PrevKv: kv(large)}},
	} {
		head := pb.WatchResponse{Header: &pb.ResponseHeader{ClusterId: 1, Revision: 7}, WatchId: -1, CancelReason: "reason", Fragment: true}
		whole := head
		whole.Events = list
		got := must.Get(codec{}.Marshal(&frame{&head, &encoding{events: list}}))(t)
		require.Equal(t, must.Get(whole.Marshal())(t), got.Materialize())
	}
}

// The node counts a large value once, however many messages have it.
func TestFrameCopiesNoLargeValues(t *testing.T) {
	list := events(2, watchbudget.LargeValue)
	list[1].PrevKv = list[0].Kv
	pieces := must.Get(codec{}.Marshal(&frame{&pb.WatchResponse{}, &encoding{events: list}}))(t)
	require.Len(t, pieces, 8)
	for i, kv := range []*mvccpb.KeyValue{list[0].Kv, list[1].Kv, list[1].PrevKv} {
		require.Same(t, &kv.Value[0], &pieces[2+2*i].ReadOnlyData()[0])
	}
	require.Less(t, cap(pieces[1].ReadOnlyData()), 100, "bytes for the rest")
}

// TestEncodings checks that shared events are encoded only once, and that the cache never returns
// the encoding of other events.
func TestEncodings(t *testing.T) {
	shared := encodings{large: map[sliceID]*encoding{}}
	list := events(3, 10)
	first := shared.ofSmall(list)
	require.Same(t, first, shared.ofSmall(list))
	require.Len(t, shared.ofSmall(list[:2]).events, 2)
	for range 2 * encodedSlots {
		other := events(3, 10)
		require.Same(t, other[0], shared.ofSmall(other).events[0])
	}

	first, releaseFirst := shared.ofLarge(list)
	second, releaseSecond := shared.ofLarge(list)
	releaseFirst()
	third, releaseThird := shared.ofLarge(list)
	part, releasePart := shared.ofLarge(list[:2])
	require.Same(t, first, second)
	require.Same(t, first, third)
	require.Len(t, part.events, 2)
	releaseSecond()
	releaseThird()
	releasePart()
	require.Empty(t, shared.large, "encodings that nobody sends")
}
