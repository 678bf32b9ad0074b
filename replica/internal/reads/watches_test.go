package reads

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/replica/internal/requests"
	"zebu/replica/internal/state"
	"zebu/watch"
	"zebu/znode"
)

// newRegistry returns a reader of a tree with the directories of Dubbo services, and their paths.
func newRegistry(t testing.TB, services int) (r *Reader, paths []string) {
	tree := znode.New(znode.Options{})
	acl := tree.ACL(tree.Lookup("/"))
	for i := range services {
		for _, directory := range []string{"", "/providers", "/routers"} {
			path := fmt.Sprintf("/com.example.shop.api.Service%05d%s", i, directory)
			paths = append(paths, path)
			hdr := proto.TxnHeader{Type: proto.OpCreate, Zxid: proto.Zxid(len(paths))}
			txn := proto.CreateTxn{Path: path, ACL: acl, ParentCVersion: -1}
			require.NoError(t, tree.Apply(&hdr, txn.Append(nil), new(znode.Result)))
		}
	}
	return &Reader{State: &state.Machine{Tree: tree}, Watches: watch.New()}, paths
}

func (r *Reader) restore(id int, data, children []string) {
	body := proto.SetWatches{RelativeZxid: 1 << 40, DataWatches: data, ChildWatches: children}
	req := requests.Request{Op: proto.OpSetWatches, Body: body.Append(nil)}
	r.Read(&Client{ID: watch.ConnID(id)}, &req, nil)
}

func TestRestoredWatchesAreSetOnceInALargeTree(t *testing.T) {
	const clients = 12
	r, paths := newRegistry(t, 701)
	withMissing := append([]string{"/missing", "no/slash", "//"}, paths...)
	for i := range 2 * clients {
		r.restore(i%clients, withMissing, withMissing)
	}
	want := watch.TableStats{Watches: clients * len(paths), Paths: len(paths), Connections: clients}
	require.Equal(t, watch.Stats{Data: want, Child: want}, r.Watches.Stats())
}

func BenchmarkRestore2000Watches(b *testing.B) {
	r, paths := newRegistry(b, 18_000)
	rand.Shuffle(len(paths), func(i, j int) { paths[i], paths[j] = paths[j], paths[i] })
	for i := 0; b.Loop(); i++ {
		r.restore(i/3, nil, paths[rand.N(len(paths)-2000):][:2000])
	}
}
