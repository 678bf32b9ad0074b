package etcddir

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/snap"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"zebu/storage/etcddir/etcddirtest"
	"zebu/test/harness/must"
)

func TestStateOfAnAddedLearner(t *testing.T) {
	promotion := etcddirtest.ConfChange(raftpb.ConfChangeAddNode, 3, `{"id":3,"isPromote":true}`)
	start35 := etcddirtest.V2(pb.Request{Method: "PUT", Path: "/0/members/3/attributes", Val: `{"name":"a"}`})
	start36 := etcddirtest.Entry(pb.InternalRaftRequest{ClusterMemberAttrSet: &membershippb.ClusterMemberAttrSetRequest{
		Member_ID:        3,
		MemberAttributes: &membershippb.Attributes{Name: "b"},
	}})
	for name, c := range map[string]struct {
		dir  etcddirtest.Dir
		want Member
	}{
		"never started":            {etcddirtest.Dir{}, Member{IsLearner: true}},
		"started with etcd 3.5":    {etcddirtest.Dir{Logged: []raftpb.Entry{start35}}, Member{Name: "a", IsLearner: true}},
		"started with etcd 3.6":    {etcddirtest.Dir{Logged: []raftpb.Entry{start36}}, Member{Name: "b", IsLearner: true}},
		"promoted only in the log": {etcddirtest.Dir{Unsaved: []raftpb.Entry{promotion}}, Member{}},
		"perhaps promoted":         {etcddirtest.Dir{Logged: []raftpb.Entry{promotion}, Uncommitted: 1}, Member{}},
	} {
		c.dir.PeerURLs, c.dir.Learners, c.dir.Unstarted = three, []uint64{3}, []uint64{3}
		d, _ := read(t, c.dir)
		if got := d.Members[3]; got.Name != c.want.Name || got.IsLearner != c.want.IsLearner {
			t.Errorf("%s: %+v, expected %+v", name, got, c.want)
		}
	}
}

func TestLogOverridesTheMembersOfTheDatabase(t *testing.T) {
	change := etcddirtest.ConfChange
	from := etcddirtest.Dir{PeerURLs: three, Self: 1}
	from.Unsaved = []raftpb.Entry{
		change(raftpb.ConfChangeRemoveNode, 3, ""),
		change(raftpb.ConfChangeUpdateNode, 2, `{"id":2,"peerURLs":["http://moved:1"]}`),
		change(raftpb.ConfChangeAddNode, 4, `{"id":4,"peerURLs":["http://c:1"]}`),
		etcddirtest.V2(pb.Request{Method: "PUT", Path: "/0/members/4/attributes", Val: `{"name":"m3"}`}),
		// etcd rejects these two, because the URL is taken.
		change(raftpb.ConfChangeAddNode, 5, `{"id":5,"peerURLs":["http://a:1"]}`),
		change(raftpb.ConfChangeUpdateNode, 2, `{"id":2,"peerURLs":["http://a:1"]}`),
	}
	want := map[uint64]Member{
		1: {ID: 1, Name: "m1", PeerURLs: three[:1]},
		2: {ID: 2, Name: "m2", PeerURLs: []string{"http://moved:1"}},
		4: {ID: 4, Name: "m3", PeerURLs: three[2:]},
	}
	d, _ := read(t, from)
	assert.Equal(t, want, d.Members)
	assert.True(t, d.HasShrunk)

	live := At(filepath.Dir(filepath.Dir(d.wal)), "")
	require.NoError(t, live.ReadStartedMembers())
	assert.Equal(t, want, live.Members, "beside a running etcd")
	assert.EqualValues(t, 1, live.Self)
}

// etcd 3.4 saves its applied index only with a write.
func TestRejectedAdditionAtTheEndOfTheLog(t *testing.T) {
	for _, kind := range []raftpb.ConfChangeType{raftpb.ConfChangeAddNode, raftpb.ConfChangeAddLearnerNode} {
		rejected := etcddirtest.ConfChange(kind, 4, `{"id":4,"peerURLs":["http://a:1"]}`)
		d, _ := read(t, etcddirtest.Dir{PeerURLs: three, Logged: []raftpb.Entry{rejected}})
		assert.Len(t, d.Members, 3, kind)
	}
}

// The log of etcd 3.4 does not have Raft's list in the record of a snapshot.
func TestSnapshotOverridesTheMembersOfTheDatabase(t *testing.T) {
	d, log := At(t.TempDir(), ""), raftLog{}
	d.Members = map[uint64]Member{1: {ID: 1, Name: "m1", IsLearner: true}, 2: {ID: 2, Name: "gone"}}
	log.start.Index, log.start.Term = 9, 2
	require.NoError(t, os.MkdirAll(filepath.Dir(d.Database), 0o700))
	require.NoError(t, snap.New(zap.NewNop(), filepath.Dir(d.Database)).SaveSnap(raftpb.Snapshot{
		Metadata: raftpb.SnapshotMetadata{
			Index:     9,
			Term:      2,
			ConfState: raftpb.ConfState{Voters: []uint64{1}, Learners: []uint64{0xa}},
		},
		Data: must.Get(json.Marshal(map[string]v2Node{"Root": {Children: map[string]*v2Node{
			"a": {Path: "/0/members/a/attributes", Value: `{"name":"new"}`},
			"b": {Path: "/0/members/a/raftAttributes", Value: `{"peerURLs":["http://a:1"]}`},
			"c": {Path: "/0/removed_members/2"},
		}}}))(t),
	}))
	require.NoError(t, d.readMembers(log, 0))
	assert.Equal(t, map[uint64]Member{
		1:   {ID: 1, Name: "m1"},
		0xa: {ID: 0xa, Name: "new", PeerURLs: three[:1], IsLearner: true},
	}, d.Members)
	assert.True(t, d.HasShrunk)
}

func TestMembersOfARestoreThatKeepsTheOldOnes(t *testing.T) {
	d, _ := read(t, etcddirtest.Dir{PeerURLs: three[:1], Self: 1, Restored: true, HasOldMembers: true})
	assert.Equal(t, map[uint64]Member{1: {ID: 1, Name: "m1", PeerURLs: three[:1]}}, d.Members)
	assert.True(t, d.Restored)
}
