package etcddir

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"go.etcd.io/raft/v3/raftpb"

	"zebu/internal/etcd/etcddir/etcddirtest"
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
		"never started":                {etcddirtest.Dir{Voters: []uint64{1, 2}}, Member{IsLearner: true}},
		"started with etcd 3.5":        {etcddirtest.Dir{Logged: []raftpb.Entry{start35}}, Member{Name: "a", IsLearner: true}},
		"started with etcd 3.6":        {etcddirtest.Dir{Logged: []raftpb.Entry{start36}}, Member{Name: "b", IsLearner: true}},
		"promoted only in Raft's list": {etcddirtest.Dir{Voters: []uint64{1, 2, 3}}, Member{}},
		"perhaps promoted":             {etcddirtest.Dir{Logged: []raftpb.Entry{promotion}, Uncommitted: 1}, Member{}},
	} {
		c.dir.PeerURLs, c.dir.Learners, c.dir.Unstarted = three, []uint64{3}, []uint64{3}
		d, _ := read(t, c.dir)
		if got := d.Members[3]; got.Name != c.want.Name || got.IsLearner != c.want.IsLearner {
			t.Errorf("%s: %+v, expected %+v", name, got, c.want)
		}
	}
}
