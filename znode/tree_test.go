package znode

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
)

// emptyDigest is the digest of an empty server, captured from Apache ZooKeeper 3.8 and 3.9
// (docs/protocol/files.md#transactions).
const emptyDigest = 1371985504

func TestNewTree(t *testing.T) {
	tr := New(Options{})
	if d, ok := tr.Digest(); d != emptyDigest || !ok {
		t.Errorf("digest %d %v, want %d", d, ok, emptyDigest)
	}
	if n := tr.NodeCount(); n != 5 {
		t.Errorf("NodeCount %d, want 5", n)
	}
	if n := tr.DataSize(); n != 44 {
		t.Errorf("DataSize %d, want 44", n)
	}
	assert.Equal(t, 3, tr.Descendants(tr.Lookup("/")), "Descendants(/)")
	assert.Equal(t, 2, tr.Descendants(tr.Lookup("/zookeeper")), "Descendants(/zookeeper)")
	var st proto.Stat
	config := tr.Lookup("/zookeeper/config")
	tr.Stat(config, &st)
	if want := (proto.Stat{Aversion: -1}); st != want {
		t.Errorf("config's stat %+v, want %+v", st, want)
	}
	acl := tr.ACL(config)
	require.Len(t, acl, 1)
	assert.Equal(t, proto.PermRead, acl[0].Perms)
	if d := config.Data(); d == nil || len(d) != 0 {
		t.Errorf("config's data %v, want empty and not null", d)
	}
	for _, path := range []string{"x", "/x", "//", "/zookeeper/", "zookeeper", "/zookeeper//quota", "/zookeeper/quota/"} {
		assert.Nil(t, tr.Lookup(path), "Lookup(%q) finds something", path)
	}
	if tr.Lookup("") == nil || tr.Lookup("") != tr.Lookup("/") {
		t.Error(`"" and "/" are not the same node`)
	}
}

// Replaying an older part of the log must not decrease a node's pzxid.
func TestReplayKeepsPzxid(t *testing.T) {
	tr := New(Options{})
	var res Result
	run := func(op proto.OpCode, z proto.Zxid, body []byte) {
		t.Helper()
		require.NoError(t, tr.Apply(&proto.TxnHeader{Zxid: z, Type: op, Time: 1}, body, &res))
	}
	create := func(path string, pcv int32) []byte {
		r := proto.CreateTxn{Path: path, ACL: openACL, ParentCVersion: pcv}
		return r.Append(nil)
	}
	del := (&proto.DeleteTxn{Path: "/a/x"}).Append(nil)
	run(proto.OpCreate, 10, create("/a", 1))
	run(proto.OpCreate, 20, create("/a/b", 3))
	run(proto.OpCreate, 11, create("/a/x", 1))
	run(proto.OpDelete, 12, del)
	run(proto.OpCreate2, 13, create("/a/b", 2))
	if n := tr.Lookup("/a"); n.Pzxid() != 20 || n.cversion != 3 {
		t.Errorf("pzxid %v, creations %d; want 0x14, 3", n.Pzxid(), n.cversion)
	}
	if tr.LastZxid() != 20 {
		t.Errorf("LastZxid went back to %v", tr.LastZxid())
	}
	run(proto.OpDelete, 21, del)
	if n := tr.Lookup("/a"); n.Pzxid() != 21 || res.Err != proto.ErrNoNode {
		t.Errorf("pzxid %v, %v; want 0x15, NONODE", n.Pzxid(), res.Err)
	}
}

// Null data and empty data are different, in the tree and in a snapshot
// (docs/protocol/client.md#encoding).
func TestNullData(t *testing.T) {
	tr := New(Options{})
	var res Result
	for i, data := range [][]byte{nil, {}, []byte("x")} {
		c := proto.CreateTxn{Path: "/" + string(rune('a'+i)), Data: data, ACL: openACL, ParentCVersion: -1}
		require.NoError(t, tr.Apply(&proto.TxnHeader{Zxid: proto.Zxid(i + 1), Type: proto.OpCreate}, c.Append(nil), &res))
		tr = reload(t, tr, tr.opts)
		if got := tr.Lookup(c.Path).Data(); (got == nil) != (data == nil) || string(got) != string(data) {
			t.Errorf("%q became %q, want the same, nil or not", data, got)
		}
	}
}

// Logs can contain old formats of transactions, and formats that depend on settings
// (docs/protocol/files.md#transactions).
func TestOldTransactions(t *testing.T) {
	trailer := (&proto.TxnDigest{Version: 2, TreeDigest: 7}).Append(nil)
	check := (&proto.PathVersion{Path: "/x", Version: 2}).Append(nil)
	tests := []struct {
		name    string
		op      proto.OpCode
		body    []byte
		digest  bool
		wantErr bool
	}{
		{"closeSession without list", proto.OpCloseSession, nil, false, false},
		{"closeSession without list, with digest", proto.OpCloseSession, trailer, true, false},
		{"closeSession, empty list, digest", proto.OpCloseSession, append([]byte{0, 0, 0, 0}, trailer...), true, false},
		{"closeSession, cut off", proto.OpCloseSession, []byte{0, 0, 0, 3}, false, false},
		{"error", proto.OpError, []byte{0xff, 0xff, 0xff, 0x9b}, false, false},
		{"error with digest", proto.OpError, append([]byte{0xff, 0xff, 0xff, 0x9b}, trailer...), true, false},
		{"check outside a multi", proto.OpCheck, check, false, false},
		{"createSession", proto.OpCreateSession, append([]byte{0, 0, 0x75, 0x30}, trailer...), true, false},
		{"unknown type", 99, nil, false, true},
		{"setData, cut off", proto.OpSetData, []byte{0, 0, 0, 9}, false, true},
		{"multi in a multi", proto.OpMulti, []byte{0, 0, 0, 1, 0, 0, 0, 14, 0, 0, 0, 0}, false, true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			tr := New(Options{})
			var res Result
			err := tr.Apply(&proto.TxnHeader{Zxid: 5, Type: tt.op}, tt.body, &res)
			if (err != nil) != tt.wantErr || res.HasDigest != tt.digest {
				t.Errorf("error %v, digest %v; want an error: %t, a digest: %t",
					err, res.HasDigest, tt.wantErr, tt.digest)
			}
			if tt.op == proto.OpCreateSession && res.Timeout != 30000 {
				t.Errorf("timeout %d, want 30000", res.Timeout)
			}
			if tt.op == proto.OpError && res.Err != proto.ErrNoNode {
				t.Errorf("Err %v, want ErrNoNode", res.Err)
			}
			if want := proto.Zxid(5); !tt.wantErr && tr.LastZxid() != want {
				t.Errorf("LastZxid %v, want %v", tr.LastZxid(), want)
			}
		})
	}
}

// If a snapshot does not define an ACL id, clients must not get access to the node.
func TestUnknownACL(t *testing.T) {
	l := NewLoader(Options{})
	for _, p := range []string{"", "/a"} {
		require.NoError(t, l.AddNode(p, nil, 77, &proto.StatPersisted{}))
	}
	tr, err := l.Finish(3)
	require.NoError(t, err)
	for range 2 {
		acl := tr.ACL(tr.Lookup("/a"))
		assert.False(t, tr.Permits(acl, proto.PermAll, []proto.ID{{Scheme: "ip", ID: "::1"}}),
			"%v allows access without authentication", acl)
		assert.True(t, tr.Permits(acl, proto.PermRead, []proto.ID{{Scheme: "super"}}),
			"the super user has no access")
		sub := tr.Subtree("/a", nil)
		assert.False(t, sub.Readable(sub.Top()), "an export shows the node")
		check(t, tr)
		tr = reload(t, tr, tr.opts)
	}
	assert.NotNil(t, tr.Lookup("/zookeeper/config"), "reserved nodes are missing")
}

func TestLoaderErrors(t *testing.T) {
	var st proto.StatPersisted
	_, err := NewLoader(Options{}).Finish(1)
	assert.Error(t, err, "a snapshot without nodes is accepted")
	l := NewLoader(Options{})
	assert.Error(t, l.AddACL(1, nil), "a null ACL is accepted")
	require.NoError(t, l.AddNode("", nil, -1, &st))
	for _, p := range []string{"", "/", "a", "/a/b", "/a/", "//", "//a"} {
		assert.Error(t, l.AddNode(p, nil, -1, &st), "%q is accepted", p)
	}
}

// The loader indexes nodes in groups. It must find a duplicate at every distance, and before it
// adds children to it.
func TestLoadDuplicate(t *testing.T) {
	for between := range 2 * PrefetchSize {
		for _, child := range []bool{false, true} {
			paths := []string{"", "/same"}
			for i := range between {
				paths = append(paths, fmt.Sprint("/", i))
			}
			paths = append(paths, "/same")
			if child {
				paths = append(paths, "/same/child")
			}
			l := NewLoader(Options{})
			var err error
			for i := 0; i < len(paths) && err == nil; i++ {
				err = l.AddNode(paths[i], nil, -1, &proto.StatPersisted{})
			}
			if err == nil {
				_, err = l.Finish(1)
			}
			assert.EqualError(t, err, `load node "/same": it already exists`,
				"%d nodes in between", between)
		}
	}
}

// The index must find exactly the existing nodes while it grows and shrinks.
func TestManyNodes(t *testing.T) {
	tr := New(Options{})
	g := rand.New(rand.NewPCG(1, 2))
	var res Result
	exists := map[string]bool{}
	for z := proto.Zxid(1); z <= 60_000; z++ {
		path := fmt.Sprintf("/%d", g.IntN(20_000))
		h := proto.TxnHeader{Zxid: z, Type: proto.OpCreate}
		c := proto.CreateTxn{Path: path, ACL: openACL, ParentCVersion: -1}
		body := c.Append(nil)
		if z > 30_000 && g.IntN(3) > 0 {
			h.Type, body = proto.OpDelete, (&proto.DeleteTxn{Path: path}).Append(nil)
		}
		require.NoError(t, tr.Apply(&h, body, &res))
		want := proto.OK
		switch {
		case h.Type == proto.OpCreate && exists[path]:
			want = proto.ErrNodeExists
		case h.Type == proto.OpDelete && !exists[path]:
			want = proto.ErrNoNode
		}
		require.Equal(t, want, res.Err, "%v %s", h.Type, path)
		exists[path] = h.Type == proto.OpCreate
	}
	for i := range 20_000 {
		if path := fmt.Sprintf("/%d", i); (tr.Lookup(path) != nil) != exists[path] {
			t.Errorf("%s is there: %v", path, !exists[path])
		}
	}
	check(t, tr)
}

// A list must be removed with its last node, and its index must be reused.
func TestACLTable(t *testing.T) {
	tr := New(Options{})
	fixed := len(tr.acls.entries)
	list := func(i int) []proto.ACL { return []proto.ACL{{Perms: int32(i), ID: id("digest", "u:x")}} }
	var res Result
	z := proto.Zxid(0)
	run := func(op proto.OpCode, body []byte) {
		t.Helper()
		z++
		err := tr.Apply(&proto.TxnHeader{Zxid: z, Type: op}, body, &res)
		require.NoError(t, err)
		require.Equal(t, proto.OK, res.Err)
	}
	for round := range 3 {
		for i := range 50 {
			c := proto.CreateTxn{Path: fmt.Sprintf("/%d", i), ACL: list(i % 10), ParentCVersion: -1}
			run(proto.OpCreate, c.Append(nil))
		}
		v := tr.Image()
		if n := v.NumACLs(); n != 11 { // 10 lists and that of the configuration node
			t.Errorf("round %d: %d lists, want 11", round, n)
		}
		for i := range 50 {
			s := proto.SetACLTxn{Path: fmt.Sprintf("/%d", i), ACL: list(20 + i), Version: 1}
			run(proto.OpSetACL, s.Append(nil))
		}
		check(t, tr)
		for i := range 50 {
			run(proto.OpDelete, (&proto.DeleteTxn{Path: fmt.Sprintf("/%d", i)}).Append(nil))
		}
		if n := v.NumACLs(); n != 11 {
			t.Errorf("round %d: the image's lists went from 11 to %d", round, n)
		}
		assert.Equal(t, 1, tr.Image().NumACLs(), "round %d: lists are left", round)
	}
	n := len(tr.acls.entries)
	assert.LessOrEqual(t, n, fixed+60, "%d entries for 60 lists", n-fixed)
}

func TestChunkFillsItsAllocation(t *testing.T) {
	if unsafe.Sizeof(uintptr(0)) < 8 {
		t.Skip("chunkLen is chosen for 64-bit processors")
	}
	const space = 8<<10 - 8 // Go's allocator adds a header
	if want := space / unsafe.Sizeof(Node{}); chunkLen != want {
		t.Errorf("chunkLen is %d, but there is room for %d nodes", chunkLen, want)
	}
}
