package etcdmember

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/storage/datadir"
	"zebu/storage/etcddir/etcddirtest"
	"zebu/storage/filenames"
	"zebu/test/harness/must"
	"zebu/transport/peerport"
)

type ids = []uint64

// rolesOf has a letter for each member: voter, learner, or pending promotion.
func rolesOf(m *Member) (letters string) {
	for _, server := range m.Config.Quorum.Config.Members {
		switch {
		case server.AwaitsPromotion():
			letters += "p"
		case server.Observer:
			letters += "l"
		default:
			letters += "v"
		}
	}
	return letters
}

func (s *site) importSnapshot() {
	cfg := must.Get(conf.LoadEtcdMember(
		conf.EtcdMemberOptions{DataDir: filenames.MemberDir(s.dir)}))(s)
	must.Get(datadir.ImportEtcdMember(cfg, filepath.Join(s.dir, "member/snap/db"), nil, zap.NewNop()))(s)
}

// A start script that finds the directory member may pass only the flags of a restart.
func TestRestoredMemberBesideATombstoneNeedsItsPeers(t *testing.T) {
	s := newSite(t)
	etcddirtest.Dir{PeerURLs: s.urls, Self: 1, Restored: true}.Write(t, s.dir)
	s.importSnapshot()
	s.remove("member")
	require.NoError(t, writeTombstone(filepath.Join(s.dir, "member"), ""))
	_, err := s.open()
	require.ErrorContains(t, err, "--initial-cluster")
	require.Equal(t, 3, members(must.Get(s.open(s.all()))(t)))
}

func TestOnlyVoterMovesAtOnce(t *testing.T) {
	remove := func(id uint64) raftpb.Entry { return etcddirtest.ConfChange(raftpb.ConfChangeRemoveNode, id, "") }
	for want, old := range map[string]etcddirtest.Dir{
		"vll": {Learners: ids{2, 3}, Unstarted: ids{3}},
		"vlp": {Learners: ids{2}, Unstarted: ids{3}},
		"v":   {Logged: []raftpb.Entry{remove(2), remove(3)}},
	} {
		t.Run(want, func(t *testing.T) {
			s := newSite(t)
			old.PeerURLs, old.Self, old.Logged = s.urls, 1, append(old.Logged, etcddirtest.Put("a"))
			old.Write(t, s.dir)
			if m := must.Get(s.open(s.all()))(t); rolesOf(m) != want || keys(t, m).Keys != 1 {
				t.Errorf("the roles are %s with %+v, expected one key", rolesOf(m), keys(t, m))
			}
		})
	}
}

func TestVoterThatAQuorumDidNotNeed(t *testing.T) {
	s := newSite(t)
	etcddirtest.Dir{PeerURLs: s.urls, Self: 1, Unstarted: ids{2, 3}}.Write(t, s.dir)
	_, err := s.open()
	require.ErrorContains(t, err, "--initial-cluster=m1="+s.urls[0]+"\n")
}

func TestStepsNameOnlyTheVoters(t *testing.T) {
	s := newSite(t)
	voters := fmt.Sprintf("--initial-cluster=m1=%s,m2=%s", s.urls[0], s.urls[1])
	move := func(old etcddirtest.Dir, list, want string) uint64 {
		t.Helper()
		s.remove("zebu")
		old.PeerURLs, old.Self = s.urls, 1
		old.Write(t, s.dir)
		_, err := s.open(s.all())
		require.ErrorContains(t, err, voters+"\n")
		s.importSnapshot()
		m := must.Get(s.open(list))(t)
		if got := rolesOf(m); got != want {
			t.Errorf("with %s the roles are %s, expected %s", list, got, want)
		}
		return m.ClusterID()
	}
	learner, unstarted := etcddirtest.Dir{Learners: ids{3}}, etcddirtest.Dir{Unstarted: ids{3}}
	if a, b := move(learner, voters, "vvl"), move(learner, s.all(), "vvl"); a != b {
		t.Errorf("the id of the cluster is %x, but %x if the flags name the learner", a, b)
	}
	move(unstarted, voters, "vvp")
	move(unstarted, s.all(), "vvv")
}

func TestLearnerJoinsTheVoters(t *testing.T) {
	s := newSite(t)
	etcddirtest.Dir{PeerURLs: s.urls, Self: 1, Learners: ids{1}}.Write(t, s.dir)
	_, err := s.open(s.all())
	require.ErrorContains(t, err, "zebu datadir from-etcd")
	running := s.config(3, 1, 2)
	running.Members[0].Observer = true
	s.runSecond(77, peerport.State{Members: running})
	m := must.Get(s.open())(t)
	if q := m.Config.Quorum; m.ClusterID() != 77 || q.ServerID != 3 || !q.Observer {
		t.Errorf("member %d of cluster %d, expected learner 3 of 77", q.ServerID, m.ClusterID())
	}
}
