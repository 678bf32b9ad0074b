package mvcc

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime"
	"runtime/metrics"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

type flag bool

func (f flag) exists() bool { return bool(f) }

// TestTree compares a tree with a map while it grows and shrinks. Long keys make it deep.
func TestTree(t *testing.T) {
	for _, c := range []struct{ prefixLen, keys, depth int }{{0, 3000, 2}, {8 << 10, 600, 3}} {
		g := rand.New(rand.NewPCG(3, 4))
		prefix := strings.Repeat("p", c.prefixLen)
		randomKey := func() string {
			n := g.IntN(c.keys)
			return fmt.Sprint(n%3, prefix, n, strings.Repeat("\x00", n%5*50))
		}
		var tr tree[flag]
		model, deepest := map[string]flag{}, 0
		for round := range 24 {
			for range c.keys / 2 {
				key, value := randomKey(), flag(g.IntN(2) == 0)
				remove := g.IntN(20) > 18-round%12/6*18 // seldom, and then mostly
				tr.update([]byte(key), 1, func(v *flag) {
					if *v != model[key] {
						t.Fatalf("round %d: a key has the value %v", round, *v)
					}
					*v = value && !flag(remove)
					model[key] = *v
				})
				if remove {
					tr.remove([]byte(key))
					delete(model, key)
				}
			}
			deepest = max(deepest, depthOf(&tr.root))
			compareSpan(t, &tr, model, span{})
			compareSpan(t, &tr, model, span{from: []byte(randomKey())})
			compareSpan(t, &tr, model, span{[]byte(randomKey()), []byte(randomKey())})
		}
		for key := range model {
			tr.update([]byte(key), 1, func(v *flag) { *v = false })
			tr.remove([]byte(key))
		}
		compareSpan(t, &tr, nil, span{})
		assert.GreaterOrEqual(t, deepest, c.depth)
		assert.Equal(t, 1, depthOf(&tr.root))
	}
}

// TestTreeSpans deletes and removes random spans of a deep tree.
func TestTreeSpans(t *testing.T) {
	g := rand.New(rand.NewPCG(5, 6))
	prefix := strings.Repeat("p", 8<<10)
	keyOf := func(n int) []byte { return fmt.Appendf(nil, "%s%03d", prefix, n) }
	var tr tree[flag]
	model := map[string]flag{}
	for round := range 12 {
		for range 300 {
			key := keyOf(g.IntN(400))
			tr.update(key, 1, func(v *flag) { *v = true })
			model[string(key)] = true
		}
		s := span{keyOf(g.IntN(250)), keyOf(100 + g.IntN(300))}
		if round%4 == 0 {
			s.to = nil
		}
		tr.updateExisting(s, 1, func(key []byte, v *flag) { *v, model[string(key)] = false, false })
		compareSpan(t, &tr, model, span{})
		tr.removeSpan(s)
		maps.DeleteFunc(model, func(key string, _ flag) bool {
			return key >= string(s.from) && (s.to == nil || key < string(s.to))
		})
		compareSpan(t, &tr, model, span{})
	}
}

func depthOf(n *node[flag]) int {
	if n.isLeaf() {
		return 1
	}
	return 1 + depthOf(n.children[0])
}

func compareSpan(t *testing.T, tr *tree[flag], model map[string]flag, s span) {
	t.Helper()
	var got, want []string
	live := int64(0)
	for _, key := range slices.Sorted(maps.Keys(model)) {
		if key >= string(s.from) && (s.to == nil || key < string(s.to)) {
			want = append(want, key)
			live += countExisting([]flag{model[key]})
		}
	}
	tr.root.visit(s, func(keys *keyData, offsets []int, values []flag) bool {
		for i, offset := range offsets {
			key := keys.appendKey(nil, offset)
			if tr.get(key) != &values[i] {
				t.Fatal("get does not find a key")
			}
			got = append(got, string(key))
		}
		return true
	})
	if n := tr.root.count(s, 1, countExisting); n != live || !slices.Equal(got, want) {
		t.Fatalf("%d keys of which %d count, want %d and %d", len(got), n, len(want), live)
	}
}

// TestFindOldVersion searches many versions of two keys while the oldest ones are removed.
func TestFindOldVersion(t *testing.T) {
	var x index
	var entries [2]entry
	const last = 100_000 // too many for a search that visits all newer versions
	compacted := int64(2)
	for rev := int64(1); rev <= last; rev++ {
		x.put(&entries[rev%2], version{main: rev, size: 1})
		if rev%1000 == 0 {
			compacted += 70
			x.compact(compacted, last, func(version, bool) {})
		}
	}
	for rev := compacted; rev <= last; rev++ {
		v, ok := x.find(&entries[0], rev)
		require.True(t, ok, "at %d", rev)
		require.Equal(t, rev-rev%2, v.main, "at %d", rev)
	}
}

func podKey(i int) []byte { return fmt.Appendf(nil, "/registry/pods/ns-%04d/pod-%08d", i%2000, i) }

// heapBytes returns the size of the live heap, and of the part that the garbage collector scans.
func heapBytes() (live, scanned int) {
	runtime.GC()
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/heap:bytes"}}
	metrics.Read(samples)
	return int(samples[0].Value.Uint64()), int(samples[1].Value.Uint64())
}

// TestIndexMemory fills the index with keys of a lease, and then deletes most of them.
func TestIndexMemory(t *testing.T) {
	const keys = 50_000
	s := &Store{leases: map[LeaseID]lease{1: {}}}
	liveBefore, scannedBefore := heapBytes()
	for i := range keys {
		s.index.keys.update(podKey(i), 2, func(e *entry) {
			s.index.put(e, version{2, uint32(i), 1})
			s.attach(podKey(i), e, 1)
		})
	}
	live, scanned := heapBytes()
	live, scanned = live-liveBefore, scanned-scannedBefore
	if live > 150*keys || scanned > 8*keys {
		t.Errorf("%d bytes for a key, of which %d are scanned; want at most 150 and 8",
			live/keys, scanned/keys)
	}
	for i := range keys {
		if key := podKey(i); !bytes.HasSuffix(key, []byte("00")) {
			s.index.keys.update(key, 3, func(e *entry) {
				s.index.end(key, e, version{3, uint32(i), 1})
				s.attach(key, e, 0)
			})
		}
	}
	s.index.compact(4, 2*keys, func(version, bool) {})
	if left, _ := heapBytes(); left-liveBefore > live/20 {
		t.Errorf("%d of %d bytes are left for a hundredth of the keys", left-liveBefore, live)
	}
	runtime.KeepAlive(s)
}

// BenchmarkIndex measures operations on random keys in indexes of two sizes.
func BenchmarkIndex(b *testing.B) {
	for _, keys := range []int{200_000, 2_000_000} {
		var x index
		rev := int64(1)
		put := func(i int) {
			rev++
			x.keys.update(podKey(i), rev, func(e *entry) { x.put(e, version{rev, 0, 1}) })
		}
		for i := range keys {
			put(i)
		}
		run := func(name string, f func(i int)) {
			b.Run(fmt.Sprint(name, "/", keys), func(b *testing.B) {
				for b.Loop() {
					f(rand.IntN(keys))
				}
			})
		}
		run("get", func(i int) { x.keys.get(podKey(i)) })
		run("count", func(i int) { x.count(span{from: podKey(i)}, rev) })
		run("put", put)
	}
}
