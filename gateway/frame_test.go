package gateway

import (
	"bytes"
	"runtime"
	"strings"
	"testing"
	"weak"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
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
	var shared encodings
	for _, list := range [][]*mvccpb.Event{nil, events(1, 0), events(3, 100), events(2, 100000), {{Type: mvccpb.DELETE, Kv: &mvccpb.KeyValue{Key: []byte("k")}}}} {
		head := pb.WatchResponse{Header: &pb.ResponseHeader{ClusterId: 1, Revision: 7}, WatchId: -1, CancelReason: "reason", Fragment: true}
		whole := head
		whole.Events = list
		want, err := whole.Marshal()
		require.NoError(t, err)
		f := &frame{head: &head, events: list, shared: &shared}
		got, err := codec{}.Marshal(f)
		if err != nil || !bytes.Equal(got.Materialize(), want) {
			t.Errorf("%d events: %x instead of %x, %v", len(list), got.Materialize(), want, err)
		}
	}
}

// TestEncodings checks that shared events are encoded only once, and that the cache never returns
// the bytes of other events.
func TestEncodings(t *testing.T) {
	var shared encodings
	encode := func(list []*mvccpb.Event) []byte {
		b, err := shared.encode(list)
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	list := events(3, 10)
	first := encode(list)
	if again := encode(list); &again[0] != &first[0] {
		t.Error("encoded twice")
	}
	if part := encode(list[:2]); len(part) >= len(first) {
		t.Error("two events have the encoding of all three")
	}
	if allocs := testing.AllocsPerRun(100, func() { _, _ = shared.encode(list[:2]) }); allocs != 0 {
		t.Errorf("%v allocations, want none", allocs)
	}
	other := events(3, 10)
	if b := encode(other); !bytes.Equal(b, first) || &b[0] == &first[0] {
		t.Error("other events have a wrong or a shared encoding")
	}
	large := events(2, maxEncoded)
	one := encode(large)
	runtime.GC()
	if two := encode(large); &one[0] != &two[0] || len(one) != len(two) {
		t.Error("a large encoding that is being sent is not shared")
	}
	sent := weak.Make(&one[0])
	runtime.GC()
	if sent.Value() != nil {
		t.Error("a large encoding is cached")
	}
	if all, part := encode(large), encode(large[:1]); len(part) >= len(all) {
		t.Error("one large event has the encoding of both")
	}
}
