package etcdmember

import (
	"context"
	"crypto/sha256"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"zebu/auth"
	"zebu/conf"
	"zebu/internal/data/datadir"
	"zebu/internal/dev/must"
	"zebu/internal/etcd/etcddir/etcddirtest"
	"zebu/internal/etcd/etcdflags"
	"zebu/proto"
)

// writeEtcd writes a member with one key in its database. In the log, a word is a put unless it
// names another entry. Those after "|" are not known to be committed.
func (s *site) writeEtcd(key, log string) {
	alarm := func(action pb.AlarmRequest_AlarmAction, id uint64) raftpb.Entry {
		request := &pb.AlarmRequest{Action: action, Alarm: pb.AlarmType_CORRUPT, MemberID: id}
		return etcddirtest.Entry(pb.InternalRaftRequest{Alarm: request})
	}
	others := map[string]raftpb.Entry{
		"fence": alarm(pb.AlarmRequest_ACTIVATE, 9),
		"lift":  alarm(pb.AlarmRequest_DEACTIVATE, 9),
		"probe": alarm(pb.AlarmRequest_DEACTIVATE, 8),
		"role":  etcddirtest.Entry(pb.InternalRaftRequest{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: "r"}}),
		"grow":  etcddirtest.ConfChange(raftpb.ConfChangeAddNode, 4, `{"id":4,"name":"m4"}`),
		"empty": {},
	}
	committed, rest, _ := strings.Cut(log, "|")
	d := etcddirtest.Dir{PeerURLs: s.urls, Self: 1, Changes: []etcddirtest.Change{{Key: key}}}
	for _, word := range strings.Fields(committed + rest) {
		e, ok := others[word]
		if !ok {
			e = etcddirtest.Put(word)
		}
		d.Logged = append(d.Logged, e)
	}
	d.Uncommitted = len(strings.Fields(rest))
	d.Write(s, s.dir)
}

// importUnfenced imports a snapshot with the key "old".
func (s *site) importUnfenced() proto.Zxid {
	s.writeEtcd("old", "")
	db, file := must.Get(os.ReadFile(s.dir+"/member/snap/db"))(s), filepath.Join(s.dir, "etcd.db")
	sum := sha256.Sum256(db)
	require.NoError(s, os.WriteFile(file, append(db, sum[:]...), 0o600))
	cfg := must.Get(conf.LoadEtcdMember(conf.EtcdMemberOptions{DataDir: Dir(s.dir)}))(s)
	return must.Get(datadir.ImportEtcd(cfg, file, Dir(s.dir), s.log))(s).Zxid
}

func (s *site) cutOver(ctx context.Context, etcdRuns func() bool, flags ...string) (*Member, error) {
	f := must.Get(etcdflags.Parse(append([]string{"--name=m1", "--data-dir=" + s.dir, s.all(),
		"--listen-peer-urls=" + s.urls[0], "--initial-advertise-peer-urls=" + s.urls[0]}, flags...), nil))(s)
	f.Server.DataDir = Dir(f.DataDir)
	c := must.Get(FindCutover(f))(s)
	c.Users, c.EtcdRuns = must.Get(auth.New(auth.Options{}))(s), etcdRuns
	m, err := c.Open(ctx, f, nil, s.log)
	if err == nil && m.Keys != nil {
		err = m.Keys.Close()
	}
	return m, err
}

func TestCutoverEndsAtTheFence(t *testing.T) {
	for _, tt := range []struct {
		log, err      string
		keys, entries int
	}{
		{log: "a empty fence empty x probe fence | y", keys: 2, entries: 3},
		{log: "fence x role lift a fence", keys: 2, entries: 6},
		{log: "empty", keys: 1},
		{log: "a", err: "has later writes"},
		{log: "| fence", err: "without a committed fence"},
		{log: "a fence | lift", err: "without a committed fence"},
		{log: "a fence | role", err: "users or roles"},
		{log: "grow fence", err: "etcd had 4 voting members"},
	} {
		t.Run(tt.log, func(t *testing.T) {
			s := newSite(t)
			first := s.importUnfenced()
			s.writeEtcd("old", tt.log)
			m, err := s.cutOver(t.Context(), nil)
			if tt.err != "" {
				require.ErrorContains(t, err, tt.err)
				return
			}
			require.NoError(t, err)
			got := keys(t, m)
			assert.EqualValues(t, tt.keys, got.Keys, "keys")
			assert.EqualValues(t, tt.entries, got.Zxid-first, "entries")
		})
	}
}

func TestCutoverRefusesSnapshotOfAnotherCluster(t *testing.T) {
	s := newSite(t)
	s.importUnfenced()
	s.writeEtcd("other", "a fence")
	_, err := s.cutOver(t.Context(), nil)
	require.ErrorContains(t, err, `the key "other" differs`)
}

func TestCutoverChecksMembersWhileEtcdServes(t *testing.T) {
	s := newSite(t)
	s.importUnfenced()
	for flag, want := range map[string]string{
		"--initial-cluster=m1=" + s.urls[0]: "etcd had 3 voters",
		"--name=other":                      "no member with the --name",
	} {
		ctx, interrupt := context.WithCancel(t.Context())
		_, err := s.cutOver(ctx, func() bool { interrupt(); return true }, flag)
		assert.ErrorContains(t, err, want)
	}
}

func TestCutoverContinues(t *testing.T) {
	s := newSite(t)
	first := s.importUnfenced()
	s.writeEtcd("old", "a | x")
	ctx, interrupt := context.WithCancel(t.Context())
	_, err := s.cutOver(ctx, func() bool { interrupt(); return true })
	require.ErrorIs(t, err, context.Canceled)

	s.remove("member")
	_, err = s.cutOver(t.Context(), nil)
	require.ErrorContains(t, err, "only some of the writes")

	s.writeEtcd("old", "a b fence")
	_, err = s.cutOver(t.Context(), nil, "--initial-cluster=m1="+s.urls[0])
	require.ErrorContains(t, err, "etcd had 3 voting members") // after the import was completed

	s.writeEtcd("old", "a b fence lift c fence")
	m := must.Get(s.cutOver(t.Context(), nil))(t)
	o := must.Get(datadir.OpenOffline(m.Config, s.log))(t)
	defer o.Close()
	assert.EqualValues(t, 5, o.Etcd.Revision)
	assert.Equal(t, []proto.Zxid{first + 6, first + 6}, []proto.Zxid{o.Zxid(), o.Etcd.Zxid})
}
