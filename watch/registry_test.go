package watch

import (
	"fmt"
	"math"
	"runtime"
	"strings"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/test/harness/level"
)

// TestTrigger checks the rules of docs/protocol/watches.md#triggers.
func TestTrigger(t *testing.T) {
	const created, deleted = proto.EventNodeCreated, proto.EventNodeDeleted
	const changed, children = proto.EventNodeDataChanged, proto.EventNodeChildrenChanged
	type fire struct {
		ev   proto.EventType
		path string
		want []ConnID
	}
	tests := []struct {
		name  string
		add   func(r *Registry)
		fires []fire
	}{
		{"a standard data watch fires once", func(r *Registry) { r.AddData("/a", 1, Standard) },
			[]fire{{children, "/a", nil}, {changed, "/a", []ConnID{1}}, {changed, "/a", nil}}},
		{"a standard child watch fires once", func(r *Registry) { r.AddChild("/a", 1, Standard) },
			[]fire{{changed, "/a", nil}, {created, "/a", nil}, {children, "/a", []ConnID{1}}, {children, "/a", nil}}},
		{"deletion reaches a connection once and consumes both its watches",
			func(r *Registry) {
				r.AddData("/a", 1, Standard)
				r.AddChild("/a", 1, Standard)
				r.AddChild("/a", 2, Standard)
			},
			[]fire{{deleted, "/a", []ConnID{1, 2}}, {deleted, "/a", nil}}},
		{"a persistent watch stays, and sees the node and its children set", func(r *Registry) { r.Add("/a", 1, Persistent) },
			[]fire{{created, "/a", []ConnID{1}}, {changed, "/a", []ConnID{1}}, {children, "/a", []ConnID{1}},
				{deleted, "/a", []ConnID{1}}, {created, "/a", []ConnID{1}}, {created, "/a/b", nil}}},
		{"a recursive watch sees the subtree and never its children sets", func(r *Registry) { r.Add("/a", 1, Recursive) },
			[]fire{{created, "/a", []ConnID{1}}, {created, "/a/b/c", []ConnID{1}}, {children, "/a", nil}, {children, "/a/b", nil},
				{deleted, "/a/b/c", []ConnID{1}}, {changed, "/ab", nil}}},
		{"a recursive watch on the root", func(r *Registry) { r.Add("/", 1, Recursive) },
			[]fire{{changed, "/", []ConnID{1}}, {created, "/a", []ConnID{1}}, {created, "/a/b", []ConnID{1}}}},
		{"one event however many modes and ancestors match",
			func(r *Registry) { r.Add("/a/b", 1, allModes); r.Add("/a", 1, Recursive); r.Add("/", 1, Recursive) },
			[]fire{{deleted, "/a/b", []ConnID{1}}, {changed, "/a/b", []ConnID{1}}}},
		{"a recursive watch notified of a deletion does not get it again from the child table",
			func(r *Registry) { r.Add("/", 1, Recursive); r.AddChild("/a", 1, Standard) },
			[]fire{{deleted, "/a", []ConnID{1}}, {children, "/a", nil}}},
		{"a standard watch consumed leaves the persistent one of the same path",
			func(r *Registry) { r.AddData("/a", 1, Standard); r.Add("/a", 1, Persistent) },
			[]fire{{changed, "/a", []ConnID{1}}, {changed, "/a", []ConnID{1}}}},
		{"a standard watch on an ancestor is not recursive",
			func(r *Registry) { r.AddData("/a", 1, Standard); r.Add("/b", 2, Recursive) },
			[]fire{{changed, "/a/c", nil}, {changed, "/a", []ConnID{1}}}},
		{"order is of registration, the path before its ancestors", func(r *Registry) {
			r.Add("/", 9, Recursive)
			r.AddData("/a", 3, Standard)
			r.AddData("/a", 1, Standard)
			r.AddData("/a", 2, Standard)
			r.AddData("/a", 3, Standard)
		}, []fire{{changed, "/a", []ConnID{3, 1, 2, 9}}, {changed, "/a", []ConnID{9}}}},
		{"an invalid path has no parent", func(r *Registry) { r.Add("/", 1, Recursive); r.AddData("", 2, Standard) },
			[]fire{{changed, "x", nil}, {changed, "", []ConnID{2}}}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r := New()
			tt.add(r)
			for _, f := range tt.fires {
				assert.Equal(t, f.want, r.Trigger(nil, f.ev, f.path),
					"Trigger(%d, %q)", f.ev, f.path)
			}
		})
	}
}

func TestAddCopiesPath(t *testing.T) {
	r := New()
	buf := []byte("/node")
	r.AddData(unsafe.String(&buf[0], len(buf)), 1, Standard) // aliases buf, as a decoded path does
	clear(buf)
	assert.True(t, r.Contains(1, "/node", proto.WatcherData),
		"the path has changed with the caller's buffer")
	for _, size := range []int{40, arenaLarge - 8, arenaLarge, 2 * arenaChunk} {
		path := "/" + strings.Repeat("p", size)
		r.AddData(path, 1, Standard)
		if !r.Contains(1, path, proto.WatcherData) || r.Contains(1, path[1:], proto.WatcherData) {
			t.Errorf("path of %d bytes is not what was added", len(path))
		}
	}
}

// TestEventNumberWraps checks that an event reaches a connection whose last event was 2^32 calls of
// Trigger ago.
func TestEventNumberWraps(t *testing.T) {
	r := New()
	r.AddData("/a", 1, Persistent)
	for range 3 {
		r.lastEvent = []uint32{0, 1}
		r.eventNumber = ^uint32(0)
		require.Len(t, r.Trigger(nil, proto.EventNodeDataChanged, "/a"), 1, "Trigger")
	}
}

// TestArenaIsBounded adds and removes many paths while a few remain. The arena must reuse the
// memory of the removed ones.
func TestArenaIsBounded(t *testing.T) {
	r := New()
	for i := range 200000 {
		r.AddData(fmt.Sprintf("/some/parent/that/is/long/%d", i), ConnID(i%10), Standard)
		if i%100 != 0 {
			r.Trigger(nil, proto.EventNodeDeleted, fmt.Sprintf("/some/parent/that/is/long/%d", i))
		}
	}
	total, live := 0, 0
	for _, c := range r.data.arena.chunks {
		total += cap(c.buf)
		live += c.live
	}
	if limit := 3*live + 2*arenaChunk; total > limit {
		t.Errorf("%d bytes of arena for %d bytes of paths, want at most %d", total, live, limit)
	}
	got := r.Stats().Data
	assert.Equal(t, 2000, got.Watches)
	assert.Equal(t, 2000, got.Paths)
	for i := 0; i < 200000; i += 100 {
		got := r.Trigger(nil, proto.EventNodeDeleted, fmt.Sprintf("/some/parent/that/is/long/%d", i))
		require.Len(t, got, 1, "path %d", i)
	}
}

// distributions are two extreme distributions of a million watches on ten thousand connections.
var distributions = []struct {
	name string
	add  func(r *Registry)
}{
	{"1000000 paths x 1 watcher", func(r *Registry) {
		for i := range 1000000 {
			r.AddData(longPath(i), ConnID(i%10000), Standard)
		}
	}},
	{"100 paths x 10000 watchers", func(r *Registry) {
		for c := range ConnID(10000) {
			for p := range 100 {
				r.AddData(longPath(p), c, Standard)
			}
		}
	}},
}

// longPath returns the i-th path. All paths have 30 bytes.
func longPath(i int) string { return fmt.Sprintf("/services/payments/node%07d", i) }

func heapInUse() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

func TestMemoryPerWatch(t *testing.T) {
	level.NeedAll(t)
	const limit = 100 << 20
	for _, shape := range distributions {
		t.Run(shape.name, func(t *testing.T) {
			before := heapInUse()
			r := New()
			shape.add(r)
			used := heapInUse() - before
			t.Logf("%d MB, %.1f bytes per watch", used>>20, float64(used)/1e6)
			assert.LessOrEqual(t, used, uint64(limit), "bytes for a million watches")
			for c := range ConnID(10000) {
				r.RemoveConn(c)
			}
			left := heapInUse() - before
			assert.LessOrEqual(t, int64(left), int64(1<<20),
				"%d bytes kept after every connection has gone", left)
			runtime.KeepAlive(r)
		})
	}
}

func TestTriggerWithoutWatchersAllocatesNothing(t *testing.T) {
	r := New()
	for i := range 1000 {
		r.AddData(longPath(i), 1, Standard)
	}
	dst := make([]ConnID, 0, 4)
	if n := testing.AllocsPerRun(100, func() { dst = r.Trigger(dst[:0], proto.EventNodeDataChanged, "/services/none") }); n != 0 {
		t.Errorf("%v allocations, want none", n)
	}
}

func BenchmarkTriggerMiss(b *testing.B) {
	r := New()
	distributions[0].add(r)
	var dst []ConnID
	path := "/services/payments/node-none"
	for b.Loop() {
		dst = r.Trigger(dst[:0], proto.EventNodeDataChanged, path)
	}
}

func BenchmarkTriggerNoWatches(b *testing.B) {
	r := New()
	var dst []ConnID
	for b.Loop() {
		dst = r.Trigger(dst[:0], proto.EventNodeDataChanged, "/services/payments/node")
	}
}

// BenchmarkAddAndTrigger adds a watch and fires it while there are a million other watches.
func BenchmarkAddAndTrigger(b *testing.B) {
	r := New()
	distributions[0].add(r)
	paths := make([]string, 4096)
	for i := range paths {
		paths[i] = fmt.Sprintf("/other/place/%d", i)
	}
	var dst []ConnID
	i := 0
	for b.Loop() {
		path := paths[i%len(paths)]
		r.AddData(path, ConnID(i%10000), Standard)
		dst = r.Trigger(dst[:0], proto.EventNodeDataChanged, path)
		i++
	}
}

// BenchmarkFanOut fires an event for a path with 10,000 persistent watches.
func BenchmarkFanOut(b *testing.B) {
	r := New()
	for c := range ConnID(10000) {
		r.AddData("/a", c, Persistent)
	}
	var dst []ConnID
	for b.Loop() {
		dst = r.Trigger(dst[:0], proto.EventNodeDataChanged, "/a")
	}
}

func BenchmarkAddMillion(b *testing.B) {
	for _, shape := range distributions {
		b.Run(shape.name, func(b *testing.B) {
			for b.Loop() {
				shape.add(New())
			}
		})
	}
}

// RemoveConn removes all watches of a connection. The cost depends only on their number.
func (r *Registry) RemoveConn(c ConnID) { r.RemoveSome(c, math.MaxInt) }
