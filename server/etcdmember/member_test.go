package etcdmember

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/conf/etcdflags"
	"zebu/internal/sys/sleep"
	"zebu/proto"
	"zebu/quorum"
	"zebu/session"
	"zebu/storage/datadir"
	"zebu/storage/etcddir"
	"zebu/storage/etcddir/etcddirtest"
	"zebu/storage/filenames"
	"zebu/test/harness/freeport"
	"zebu/test/harness/must"
	"zebu/transport/peerport"
)

func TestMain(m *testing.M) {
	wal.SegmentSizeBytes = 64 << 10
	os.Exit(m.Run())
}

// site has the ports of three members and the directory of m1.
type site struct {
	*testing.T
	dir   string
	ports []int
	urls  []string
	log   *zap.Logger

	// for checkpoints
	hash    uint32 // of the imported snapshot
	members map[uint64]etcddir.Member
	flags   *etcddir.Flags
}

func newSite(t *testing.T) *site {
	t.Parallel()
	s, first := &site{T: t, dir: t.TempDir(), log: zap.NewNop()}, must.Get(freeport.NextRange(3))(t)
	for port := first; port < first+3; port++ {
		s.ports, s.urls = append(s.ports, port), append(s.urls,
			fmt.Sprint("http://127.0.0.1:", port))
	}
	return s
}

func (s *site) all() string {
	return fmt.Sprintf("--initial-cluster=m1=%s,m2=%s,m3=%s", s.urls[0], s.urls[1], s.urls[2])
}

// open opens the directory of m1. By default its flags name no other member.
func (s *site) open(flags ...string) (*Member, error) {
	own := []string{
		"--name=m1", "--data-dir=" + s.dir,
		"--listen-peer-urls=" + s.urls[0], "--initial-advertise-peer-urls=" + s.urls[0],
	}
	f := must.Get(etcdflags.Parse(append(own, flags...), nil))(s)
	f.Server.DataDir = filenames.MemberDir(f.DataDir)
	return Open(s.Context(), f, nil, s.log)
}

func (s *site) remove(name string) {
	require.NoError(s, os.RemoveAll(filepath.Join(s.dir, name)))
}

// config returns a configuration in which the members have these ids.
func (s *site) config(ids ...proto.ServerID) *quorum.Config {
	c := &quorum.Config{Version: 0x300000004}
	for i, id := range ids {
		addr := quorum.PeerAddr{Host: "127.0.0.1", Quorum: s.ports[i], Election: s.ports[i] + 1000}
		if id != 0 {
			c.Members = append(c.Members, quorum.Member{ID: id, Addrs: []quorum.PeerAddr{addr}})
		}
	}
	return c
}

// runSecond runs the peer port of m2, which keeps connecting to m1.
func (s *site) runSecond(cluster uint64, state peerport.State) {
	port := peerport.New(cluster, nil, zap.NewNop())
	l := must.Get(net.Listen("tcp", fmt.Sprint("127.0.0.1:", s.ports[1])))(s)
	hello := proto.ElectionHello{ID: 2, Addrs: []proto.HostPort{{Host: "127.0.0.1", Port: s.ports[1] + 1000}}}
	var tasks sync.WaitGroup
	s.Cleanup(tasks.Wait)
	tasks.Go(func() { port.Serve(s.Context(), l, func() peerport.State { return state }) })
	tasks.Go(func() {
		for sleep.For(s.Context(), peerport.RedialInterval/10) {
			if c, err := port.Election.Dial(s.Context(), "tcp", fmt.Sprint("127.0.0.1:", s.ports[0]+1000)); err == nil {
				c.Write(hello.Append(nil))
				c.Close()
			}
		}
	})
}

func members(m *Member) int { return len(m.Config.Quorum.Config.Members) }

func keys(t *testing.T, m *Member) datadir.OfflineEtcd {
	o := must.Get(datadir.OpenOffline(m.Config, zap.NewNop()))(t)
	defer o.Close()
	return o.Etcd
}

func TestOnlyTheFirstStartReadsTheInitialFlags(t *testing.T) {
	s := newSite(t)
	first, later := must.Get(s.open(s.all()))(t), must.Get(s.open("--initial-cluster-token=other"))(t)
	assert.Equal(t, first.ClusterID(), later.ClusterID())
	assert.Equal(t, 3, members(later))
	assert.True(t, later.Config.Log.AutoCreateDB)
	os.WriteFile(later.path(stateFile), []byte("{"), 0o600)
	_, err := s.open()
	require.ErrorContains(t, err, "is corrupt")
	s.remove("zebu")
	if must.Get(s.open(s.all(), "--initial-cluster-token=other"))(t).ClusterID() == first.ClusterID() {
		t.Error("the id does not depend on the token")
	}
}

// The members would each have another origin, and never form a cluster.
func TestOnlyASingleMemberBeginsWithAHistory(t *testing.T) {
	s := newSite(t)
	assert.NoDirExists(t, must.Get(s.open(s.all()))(t).path("version-2"))
	s.remove("zebu")
	assert.DirExists(t, must.Get(s.open())(t).path("version-2"))
}

func TestJoin(t *testing.T) {
	s := newSite(t)
	const existing = "--initial-cluster-state=existing"
	_, err := s.open(s.all(), existing)
	require.ErrorContains(t, err, "no other member")
	s.runSecond(77, peerport.State{Members: s.config(9, 12)})
	m := must.Get(s.open(s.all(), existing))(t)
	assert.EqualValues(t, 77, m.ClusterID())
	assert.EqualValues(t, 9, m.Config.Quorum.ServerID)
	assert.False(t, m.Config.Log.AutoCreateDB)
	s.remove("zebu")
	if m := must.Get(s.open(s.all()))(t); m.state.Joined {
		t.Error("a new member has joined a cluster with another id")
	}
}

func TestRemovedMember(t *testing.T) {
	s := newSite(t)
	m := must.Get(s.open(s.all()))(t)
	require.NoError(t, m.Config.DynamicFiles().Activate(s.config(0, 2, 3)))
	_, err := s.open(s.all())
	require.ErrorIs(t, err, ErrRemoved)
	s.runSecond(m.ClusterID(), peerport.State{Members: s.config(0, 2, 3)})
	s.remove("zebu")
	_, err = s.open(s.all())
	require.ErrorContains(t, err, "run 'etcdctl member add' first")
}

func TestFirstMemberWithoutItsDirectory(t *testing.T) {
	s := newSite(t)
	s.runSecond(must.Get(s.open())(t).ClusterID(), peerport.State{Members: s.config(1, 2, 3)})
	s.remove("zebu")
	if m := must.Get(s.open("--initial-cluster-token=other"))(t); m.state.Joined {
		t.Error("it has joined in spite of another token")
	}
	s.remove("zebu")
	etcddirtest.Dir{PeerURLs: s.urls[:1], Self: 1}.Write(t, s.dir)
	_, err := s.open()
	require.ErrorContains(t, err, "To join it, move "+filepath.Join(s.dir, "member")+" away")
	s.remove("member")
	m := must.Get(s.open())(t)
	assert.Equal(t, 3, members(m))
	assert.False(t, m.Config.Log.AutoCreateDB)
}

func TestDuplicateCluster(t *testing.T) {
	for name, hasLeader := range map[string]bool{"both have writes": true, "this one has no writes": false} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			m, callers, grown := must.Get(s.open())(t), make(chan quorum.PeerAddr, 1), s.config(1, 2)
			if !m.ExpectsNoCallers(&m.Config.Quorum.Config) || m.ExpectsNoCallers(s.config(1)) {
				t.Error("expected no callers before the first reconfiguration")
			}
			s.runSecond(m.ClusterID(), peerport.State{Members: grown, HasLeader: hasLeader})
			callers <- grown.Members[1].Addrs[0]
			stopped := m.WatchCallers(t.Context(), callers, func() bool { return hasLeader })
			_, err := s.open()
			require.ErrorIs(t, err, ErrDuplicate)
			require.EqualError(t, err, stopped.Error())
			require.ErrorContains(t, stopped, "'zebu rejoin --data-dir "+s.dir+"'")
			must.Get(s.open("--force-new-cluster"))(t)
			must.Get(s.open())(t)
		})
	}
}

func TestDirectoryOfOneOfThree(t *testing.T) {
	s := newSite(t)
	old := etcddirtest.Dir{
		PeerURLs: s.urls,
		Self:     1,
		Changes:  []etcddirtest.Change{{Key: "a"}},
		Logged:   []raftpb.Entry{etcddirtest.Put("b")},
	}
	old.Write(t, s.dir)
	_, err := s.open(s.all())
	require.ErrorContains(t, err, "start this one with --force-new-cluster")
	m := must.Get(s.open(s.all(), "--force-new-cluster"))(t)
	assert.Equal(t, 1, members(m))
	assert.EqualValues(t, 2, keys(t, m).Keys)
	old.Changes = nil
	old.Write(t, s.dir)
	_, err = s.open()
	require.ErrorContains(t, err, "has changed since")
}

func TestRestoredDirectories(t *testing.T) {
	s := newSite(t)
	restore := func(key string, urls []string, flags ...string) (*Member, error) {
		s.remove("zebu")
		etcddirtest.Dir{PeerURLs: urls, Self: 1, Restored: true, Changes: []etcddirtest.Change{{Key: key}}}.Write(t, s.dir)
		return s.open(flags...)
	}
	m := must.Get(restore("a", s.urls))(t)
	first := keys(t, m).Zxid
	if members(m) != 3 || keys(t, must.Get(restore("a", s.urls))(t)).Zxid != first ||
		keys(t, must.Get(restore("b", s.urls))(t)).Zxid == first {
		t.Errorf("%d members; expected three, and the same zxid only for the same content",
			members(m))
	}
	if m := must.Get(restore("a", s.urls[:1], s.all(), "--initial-cluster-state=existing"))(t); members(m) != 1 {
		t.Errorf("%d members, but etcdutl has stored one", members(m))
	}
	_, err := restore("a", s.urls, "--name=m2")
	require.ErrorContains(t, err, `was restored for the member "m1"`)
}

func TestImportOlderThanEtcdsData(t *testing.T) {
	for away, want := range map[string]int64{"zebu": 2, "member": 1} {
		t.Run("move "+away+" away", func(t *testing.T) {
			s := newSite(t)
			old := etcddirtest.Dir{PeerURLs: s.urls[:1], Self: 1, Changes: []etcddirtest.Change{{Key: "a"}}}
			old.Write(t, s.dir)
			cfg := must.Get(
				conf.LoadEtcdMember(conf.EtcdMemberOptions{DataDir: filenames.MemberDir(s.dir)}))(t)
			must.Get(datadir.ImportEtcdMember(cfg, filepath.Join(s.dir, "member/snap/db"), nil,
				zap.NewNop()))(t)
			old.Logged = []raftpb.Entry{etcddirtest.Put("b")}
			old.Write(t, s.dir)
			_, err := s.open()
			require.ErrorContains(t, err, "move "+filepath.Join(s.dir, away)+" away")
			s.remove(away)
			assert.Equal(t, want, keys(t, must.Get(s.open())(t)).Keys, "keys")
		})
	}
}

func TestListOfMembers(t *testing.T) {
	s := newSite(t)
	m := must.Get(s.open(s.all()))(t)
	m.Remember(map[proto.ServerID]string{2: m.EncodeAttributes(), 3: "name=third&url=http://c:1"})
	m = must.Get(s.open())(t)
	c := &m.Config.Quorum.Config
	d := m.Describe(c.Member(3))
	assert.Equal(t, "third", d.Name)
	assert.Equal(t, "http://c:1", d.ClientURLs[0])
	assert.Equal(t, s.urls[2], d.PeerURLs[0])
	assert.Contains(t, m.EncodeAttributes(), "follows=1", "0.9.0 reads it")
	added := quorum.Member{ID: m.NewID(s.config(1, 0x102, 4))}
	added.DeferVote()
	err := m.SetPeerURLs(&added, []string{"http://d:1"})
	require.NoError(t, err)
	assert.True(t, added.AwaitsPromotion())
	assert.EqualValues(t, 0x30000000403, added.ID)
}

func TestAddedMemberWithTTLNodes(t *testing.T) {
	s := newSite(t)
	file := filepath.Join(t.TempDir(), "zoo.cfg")
	os.WriteFile(file, []byte("extendedTypesEnabled=true\n"), 0o600)
	id := new(Member).NewID(s.config(1))
	s.runSecond(77, peerport.State{Members: s.config(id, 1)})
	m := must.Get(s.open(s.all(), "--initial-cluster-state=existing", "--zookeeper-config="+file))(t)
	_, err := session.NewIDs(m.Config.Quorum.ServerID, 1, true)
	assert.NoError(t, err, "the id %x gives no session ids", id)
}
