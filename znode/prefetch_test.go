package znode

import (
	"fmt"
	"testing"

	"zebu/proto"
)

func TestPrefetchReachesNodes(t *testing.T) {
	tree, paths := benchTree(t, minPrefetchNodes)
	for _, path := range append(paths, "/missing") {
		parent, name := split(path)
		lookups := []lookup{{hash: tree.index.hash(tree.resolve(parent), name)}}
		tree.prefetchChildren(lookups)
		if lookups[0].node != tree.resolve(path) {
			t.Fatalf("%s: node %d instead of %d", path, lookups[0].node, tree.resolve(path))
		}
	}
}

// FuzzPrefetch passes in requests that nothing has checked yet.
func FuzzPrefetch(f *testing.F) {
	tree, paths := benchTree(f, minPrefetchNodes)
	for _, path := range []string{"", "/", "//", "a", "/missing/a", paths[1], paths[1] + "/a/"} {
		f.Add(proto.AppendStr(nil, path))
	}
	f.Add([]byte{0x7f, 0, 0, 0})
	f.Add([]byte{})
	f.Fuzz(func(_ *testing.T, body []byte) {
		tree.Prefetch(2*PrefetchSize, func(int) (proto.OpCode, []byte) { return proto.OpSetData, body })
		tree.PrefetchTxns(minPrefetch, func(int) []byte { return body })
	})
}

// BenchmarkPrefetch looks up PrefetchSize of a million nodes.
func BenchmarkPrefetch(b *testing.B) {
	tree, paths := benchTree(b, 1_000_000)
	bodies := make([][]byte, len(paths))
	for i := range bodies {
		bodies[i] = proto.AppendStr(nil, paths[int64(i)*7919%int64(len(paths))])
	}
	for _, n := range []int{0, PrefetchSize} {
		b.Run(fmt.Sprint("prefetch=", n), func(b *testing.B) {
			b.ReportAllocs()
			for at := 0; b.Loop(); at = (at + PrefetchSize) % len(bodies) {
				tree.Prefetch(n, func(i int) (proto.OpCode, []byte) { return proto.OpSetData, bodies[at+i] })
				for _, body := range bodies[at : at+PrefetchSize] {
					d := proto.NewDecoder(body)
					tree.Lookup(d.Str())
				}
			}
		})
	}
}
