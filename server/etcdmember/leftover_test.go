package etcdmember

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"zebu/storage/etcddir/etcddirtest"
	"zebu/test/harness/must"
)

func TestEachStartNamesWhatIsLeftBehind(t *testing.T) {
	s := newSite(t)
	core, logs := observer.New(zap.WarnLevel)
	s.log = zap.New(core)
	start := func(want int) *Member {
		t.Helper()
		logs.TakeAll()
		m := must.Get(s.open())(t)
		require.Equal(t, want, logs.FilterMessageSnippet("v2 API are left behind").Len(), logs.All())
		return m
	}
	v2 := etcddirtest.V2(pb.Request{Method: "PUT", Path: "/1/service/leader"})
	etcddirtest.Dir{PeerURLs: s.urls[:1], Self: 1, Logged: []raftpb.Entry{v2}}.Write(t, s.dir)
	start(1)
	m := start(1)
	m.state.V2 = nil // as an earlier version has left it
	require.NoError(t, m.save())
	start(1)
	core, logs = observer.New(zap.ErrorLevel)
	s.log = zap.New(core)
	start(1)
	s.remove("member")
	start(0)
}

func TestStepsNameTheDirectoryOfTheLog(t *testing.T) {
	s := newSite(t)
	member, log := filepath.Join(s.dir, "member"), filepath.Join(s.dir, "log")
	etcddirtest.Dir{PeerURLs: s.urls[:1], Self: 1}.Write(t, s.dir)
	require.NoError(t, os.Rename(filepath.Join(member, "wal"), log))
	must.Get(s.open("--wal-dir=" + log))(t)
	s.remove("member")
	_, err := s.open("--wal-dir=" + log)
	require.ErrorContains(t, err, "move "+member+" and "+log+" away")
	s.remove("log")
	must.Get(s.open("--wal-dir=" + log))(t)
}

func TestSchemeOfPeerURLs(t *testing.T) {
	s := newSite(t)
	_, err := s.open(s.all() + ",m4=https://127.0.0.1:1")
	require.ErrorContains(t, err, "restart all members together")
	must.Get(s.open("--initial-cluster=m1=https://127.0.0.1:1"))(t)
}
