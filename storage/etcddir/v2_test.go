package etcddir

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/snap/snappb"
	"go.etcd.io/raft/v3/raftpb"

	"zebu/storage/etcddir/etcddirtest"
)

func TestV2Keys(t *testing.T) {
	type requests = []pb.Request
	const store = `{"Root":{"Path":"/","Children":{
		"0":{"Path":"/0","Children":{"version":{"Path":"/0/version","Value":"3.5.0","Children":null}}},
		"1":{"Path":"/1","Children":{"a":{"Path":"/1/a","Children":null},"d":{"Path":"/1/d","Children":{}}}},
		"2":{"Path":"/2","Children":{"enabled":{"Path":"/2/enabled","Children":null}}}}}}`
	put := func(path string) pb.Request { return pb.Request{Method: "PUT", Path: path} }
	for name, c := range map[string]struct {
		snapshot string
		logged   requests
		want     string
	}{
		"only members":  {"", requests{put("/0/members/1/attributes"), {Method: "SYNC"}, {Method: "QGET", Path: "/1/a"}}, ""},
		"in the log":    {"", requests{put("/1/b"), {Method: "POST", Path: "/1/q"}, put("/2/users/root")}, "/b /q/4 users/root"},
		"in a snapshot": {store, nil, "/a"},
		"deleted":       {store, requests{put("/1/d/b"), {Method: "DELETE", Path: "/1/a"}, {Method: "DELETE", Path: "/1/d", Recursive: true}}, ""},
		"maybe deleted": {store, requests{{Method: "DELETE", Path: "/1/a", PrevValue: "x"}}, "/a"},
	} {
		from := etcddirtest.Dir{PeerURLs: three[:1]}
		for _, r := range c.logged {
			from.Logged = append(from.Logged, etcddirtest.V2(r))
		}
		d, _ := read(t, from)
		if c.snapshot != "" {
			data, _ := (&raftpb.Snapshot{Data: []byte(c.snapshot)}).Marshal()
			data, _ = (&snappb.Snapshot{Data: data}).Marshal()
			require.NoError(t,
				os.WriteFile(filepath.Join(filepath.Dir(d.Database), "1-1.snap"), data, 0o600))
		}
		keys, err := d.V2Keys()
		assert.Equal(t, c.want, strings.Join(keys, " "), "%s: %q", name, keys)
		assert.NoError(t, err, "%s: %q", name, keys)
	}
}
