package backend

import (
	"bytes"
	"reflect"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/test/harness/level"
	"zebu/test/harness/must"
	"zebu/test/harness/sizes"
)

// Its size decides whether a value is stored in Badger, in a segment or in its own file, and how it
// is buffered and cached. It must survive moves, a restart and a transfer in any case.
func TestValuesOfAnySizeAreKept(t *testing.T) {
	t.Parallel()
	const memTable, keys = 2 << 20, 60
	const overhead = 13 // of a record with a key of one byte
	sizes.Run(t, 2*level.Rounds(20), func(t *testing.T, g *sizes.Source) {
		b, s := mustOpen(t, memoryDir(t), memTable)
		setSegments(b, defaultMaxInline, []int64{maxSkipped, 3 * writeBufferBytes}[g.Seed%2])
		want := map[string]string{}
		check := func(when string) {
			got, step := map[string]string{}, byte(1+g.Near(2, 8, keys))
			for first := byte(1); first <= keys; first += step {
				r := &pb.RangeRequest{Key: []byte{first}, RangeEnd: []byte{first + step}}
				for _, kv := range must.Get(s.Range(r))(t).Kvs {
					got[string(kv.Key)] = string(kv.Value)
				}
			}
			require.True(t, reflect.DeepEqual(want, got), "the values differ after %s", when)
		}
		for round := range 8 {
			for range 1 + g.IntN(50) {
				size := g.Near(0, defaultMaxInline+1, maxOutline, maxSkipped, maxCachedValue,
					memTable/valuePart)
				key, value := []byte{byte(1 + g.IntN(keys))}, g.Bytes(max(0, size-overhead))
				do(t, s, &pb.PutRequest{Key: key, Value: value})
				want[string(key)] = string(value)
				if g.Seed%2 == 0 && round%4 == 3 {
					commitAll(t, b, s) // a segment may have only this value
				}
			}
			commitAll(t, b, s)
			check("a commit")
			if round%4 == 2 {
				compactAll(t, b, s)
				require.NoError(t, b.collectSegments())
				check("a move")
			}
		}
		mustClose(t, b)
		b, s = mustOpen(t, b.dir, memTable)
		check("a restart")

		var image bytes.Buffer
		view := b.View()
		require.NoError(t, mvcc.WriteImage(&image, view))
		view.Close()
		must.Get(b.Import(iotest.HalfReader(&image)))(t)
		shared := &Shared{Backend: b}
		defer shared.Close()
		s = must.Get(mvcc.Open(shared, mvcc.Options{}))(t)
		check("an import")
		check("a read that has filled the cache")
	})
}
