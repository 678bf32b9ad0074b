package etcddir

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/raft/v3/raftpb"

	"zebu/mvcc"
	"zebu/storage/etcddir/etcddirtest"
	"zebu/test/harness/must"
)

func TestMain(m *testing.M) {
	wal.SegmentSizeBytes = 64 << 10
	os.Exit(m.Run())
}

var three = []string{"http://a:1", "http://b:1", "http://c:1"}

func read(t *testing.T, from etcddirtest.Dir) (*Dir, []mvcc.Record) {
	t.Helper()
	dir := t.TempDir()
	from.Write(t, dir)
	d, err := Open(dir, "")
	require.NoError(t, err)
	t.Cleanup(func() { d.Close() })
	writes, err := d.ReadLog()
	require.NoError(t, err)
	return d, writes
}

func TestNoData(t *testing.T) {
	d, err := Open(t.TempDir(), "")
	assert.Nil(t, d)
	require.NoError(t, err)
	assert.NoError(t, d.Close())
}

func TestWritesThatAreOnlyInTheLog(t *testing.T) {
	_, writes := read(t, etcddirtest.Dir{
		PeerURLs: three[:1],
		Logged: []raftpb.Entry{
			etcddirtest.Put("a"),
			{}, // a new leader's
			etcddirtest.Entry(pb.InternalRaftRequest{Range: &pb.RangeRequest{}}),
			etcddirtest.Put("b"),
		},
		Uncommitted: 1, // etcd acknowledges a write before it syncs the commit index
	})
	require.Len(t, writes, 2)
	assert.Equal(t, "b", string(writes[1].Request.(*pb.PutRequest).Key))
}

func TestUncertainMembersCount(t *testing.T) {
	change := func(c raftpb.ConfChange) raftpb.Entry {
		data, _ := c.Marshal()
		return raftpb.Entry{Type: raftpb.EntryConfChange, Data: data}
	}
	d, _ := read(t, etcddirtest.Dir{
		PeerURLs: three,
		Logged: []raftpb.Entry{
			change(raftpb.ConfChange{Type: raftpb.ConfChangeRemoveNode, NodeID: 2}),
			change(raftpb.ConfChange{Type: raftpb.ConfChangeRemoveNode, NodeID: 3}),
			change(raftpb.ConfChange{Type: raftpb.ConfChangeAddNode, Context: []byte(`{"id":4}`)}),
		},
		Uncommitted: 2,
	})
	require.Len(t, d.Members, 3)
	assert.Equal(t, "m3", d.Members[3].Name)
	assert.EqualValues(t, 4, d.Members[4].ID)
}

func TestRestored(t *testing.T) {
	for name, c := range map[string]struct {
		dir  etcddirtest.Dir
		want bool
	}{
		"never started":      {etcddirtest.Dir{Restored: true}, true},
		"started since then": {etcddirtest.Dir{Restored: true, Logged: []raftpb.Entry{{}}}, false},
		"not restored":       {etcddirtest.Dir{}, false},
	} {
		c.dir.PeerURLs, c.dir.Self = three, 2
		d, _ := read(t, c.dir)
		assert.Equal(t, c.want, d.Restored, name)
		assert.EqualValues(t, 2, d.Self, name)
		assert.NotZero(t, d.ClusterID, name)
	}
}

func TestHasWritesAfter(t *testing.T) {
	type changes = []etcddirtest.Change
	type entries = []raftpb.Entry
	revoke := etcddirtest.Entry(pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: 5}})
	addRole := etcddirtest.Entry(pb.InternalRaftRequest{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: "r"}})
	enable := etcddirtest.Entry(pb.InternalRaftRequest{AuthEnable: &pb.AuthEnableRequest{}})
	alarm := func(action pb.AlarmRequest_AlarmAction, kind pb.AlarmType) raftpb.Entry {
		return etcddirtest.Entry(pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{Action: action, Alarm: kind}})
	}
	fence := alarm(pb.AlarmRequest_ACTIVATE, pb.AlarmType_CORRUPT)
	lift := alarm(pb.AlarmRequest_DEACTIVATE, pb.AlarmType_CORRUPT)
	noSpace, put := alarm(pb.AlarmRequest_ACTIVATE, pb.AlarmType_NOSPACE), etcddirtest.Put("c")
	a, b := etcddirtest.Change{Key: "a"}, etcddirtest.Change{Key: "b", Lease: 5} // revisions 2 and 3
	deleteA, deleteB := etcddirtest.Change{Key: "a", Deleted: true}, etcddirtest.Change{Key: "b", Deleted: true}
	for name, c := range map[string]struct {
		dir  etcddirtest.Dir
		want bool
	}{
		"the same state":             {etcddirtest.Dir{Changes: changes{a, b}}, false},
		"a member that lags":         {etcddirtest.Dir{Changes: changes{a}}, false},
		"a database that lags":       {etcddirtest.Dir{Changes: changes{a}, Logged: entries{etcddirtest.Put("b")}}, false},
		"a put":                      {etcddirtest.Dir{Changes: changes{a, b, {Key: "c"}}}, true},
		"a logged put":               {etcddirtest.Dir{Changes: changes{a, b}, Logged: entries{etcddirtest.Put("c")}}, true},
		"a deletion":                 {etcddirtest.Dir{Changes: changes{a, b, deleteA}}, true},
		"a deletion of a leased key": {etcddirtest.Dir{Changes: changes{a, b, deleteB}, Leases: []int64{5}}, true},
		"the end of a lease":         {etcddirtest.Dir{Changes: changes{a, b, deleteB}}, false},
		"the logged end of a lease":  {etcddirtest.Dir{Changes: changes{a, b}, Logged: entries{revoke}}, false},
		"a role":                     {etcddirtest.Dir{Changes: changes{a, b}, AuthRevision: 2}, true},
		"authentication":             {etcddirtest.Dir{Changes: changes{a, b}, Logged: entries{enable}}, true},
		"a put behind a fence":       {etcddirtest.Dir{Changes: changes{a, b}, Logged: entries{fence, put}}, false},
		"a role behind a fence":      {etcddirtest.Dir{Changes: changes{a, b}, Logged: entries{fence, addRole}}, true},
		"a put after a fence":        {etcddirtest.Dir{Changes: changes{a, b}, Logged: entries{fence, lift, put}}, true},
		"another alarm":              {etcddirtest.Dir{Changes: changes{a, b}, Logged: entries{noSpace, put}}, true},
		"a logged role":              {etcddirtest.Dir{Changes: changes{a, b}, Logged: entries{addRole}}, true},
	} {
		c.dir.PeerURLs = three
		d, writes := read(t, c.dir)
		got, err := d.HasWritesAfter(Position{Revision: 3}, writes)
		assert.Equal(t, c.want, got, name)
		assert.NoError(t, err, name)
	}
}

func TestDamage(t *testing.T) {
	const database, log = "member/snap/db", "member/wal/0000000000000000-0000000000000000.wal"
	for _, c := range []struct {
		file, want string
		damage     func([]byte) []byte // nil removes the file
	}{
		{database, "is missing", nil},
		{database, "invalid database", func(b []byte) []byte { return make([]byte, len(b)) }},
		{log, "read etcd's log", nil},
		{log, "crc mismatch", func(b []byte) []byte { return bytes.Replace(b, []byte("marker"), []byte("damage"), 1) }},
	} {
		dir := t.TempDir()
		etcddirtest.Dir{PeerURLs: three, Logged: []raftpb.Entry{etcddirtest.Put("marker")}}.Write(t,
			dir)
		path := filepath.Join(dir, c.file)
		data, _ := os.ReadFile(path)
		os.Remove(path)
		if c.damage != nil {
			os.WriteFile(path, c.damage(data), 0o600)
		}
		d, err := Open(dir, "")
		if err == nil {
			_, err = d.ReadLog()
			d.Close()
		}
		assert.ErrorContains(t, err, c.want, c.file)
	}
}

func TestTombstoneIsNoData(t *testing.T) {
	for _, name := range []string{"member", "member/snap"} {
		dir := t.TempDir()
		file := filepath.Join(dir, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o700))
		require.NoError(t, os.WriteFile(file, nil, 0o600))
		assert.Nil(t, must.Get(Open(dir, ""))(t), name)
	}
}

func TestFenceAndLeasesOfTheDatabase(t *testing.T) {
	for _, isFenced := range []bool{false, true} {
		from := etcddirtest.Dir{PeerURLs: []string{"http://a"}, Self: 1, Leases: []int64{4, 5}}
		from.IsFenced = isFenced
		d, _ := read(t, from)
		assert.Equal(t, isFenced, d.IsFenced)
		assert.EqualValues(t, 2, d.Summary.Leases)
	}
}
