package etcdmember

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"zebu/conf"
	"zebu/conf/etcdflags"
	"zebu/internal/security/etcdauth"
	"zebu/proto"
	"zebu/storage/datadir"
	"zebu/storage/etcddir"
	"zebu/storage/etcddir/etcddirtest"
	"zebu/storage/filenames"
	"zebu/test/harness/must"
)

// writeEtcd writes a member. saved has the keys in its database, and "fence" if that has one. In
// the log, a word is a put unless it names another entry. Those after "|" are not known to be
// committed.
func (s *site) writeEtcd(saved, log string) {
	var id, importID, checkpoints uint64
	final := etcddir.State{Revision: 2, Since: 2, Fenced: true}
	if imported := must.Get(datadir.FindImport(&conf.Config{DataDir: filenames.MemberDir(s.dir)}))(s); imported != nil {
		id, importID = imported.FenceID(), imported.ID()
	}
	alarm := func(action pb.AlarmRequest_AlarmAction, kind pb.AlarmType, id uint64) raftpb.Entry {
		request := &pb.AlarmRequest{Action: action, Alarm: kind, MemberID: id}
		return etcddirtest.Entry(pb.InternalRaftRequest{Alarm: request})
	}
	checkpoint := func(c etcddir.Checkpoint) raftpb.Entry {
		checkpoints++
		c.ID, c.Import = checkpoints, cmp.Or(c.Import, importID)
		return etcddirtest.Entry(pb.InternalRaftRequest{AuthRoleGet: c.Request()})
	}
	others := map[string]raftpb.Entry{
		"fence":   alarm(pb.AlarmRequest_ACTIVATE, pb.AlarmType_CORRUPT, id),
		"lift":    alarm(pb.AlarmRequest_DEACTIVATE, pb.AlarmType_CORRUPT, id),
		"probe":   alarm(pb.AlarmRequest_DEACTIVATE, pb.AlarmType_CORRUPT, id-1),
		"guard":   alarm(pb.AlarmRequest_ACTIVATE, pb.AlarmType_NOSPACE, id),
		"unguard": alarm(pb.AlarmRequest_DEACTIVATE, pb.AlarmType_NOSPACE, id),
		"role":    etcddirtest.Entry(pb.InternalRaftRequest{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: "r"}}),
		"grant":   etcddirtest.Entry(pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: 5, TTL: 60}}),
		"grow":    etcddirtest.ConfChange(raftpb.ConfChangeAddNode, 4, `{"id":4,"name":"m4"}`),
		"empty":   {},

		"wrong-hash":    checkpoint(etcddir.Checkpoint{State: etcddir.State{Revision: 2, Compacted: -1}}),
		"compacted":     checkpoint(etcddir.Checkpoint{State: etcddir.State{Revision: 2, Compacted: 2}}),
		"final-at-2":    checkpoint(etcddir.Checkpoint{State: final}),
		"other-file":    checkpoint(etcddir.Checkpoint{Import: 1}),
		"four-voters":   checkpoint(etcddir.Checkpoint{Voters: 4, State: final}),
		"wrong-changes": checkpoint(etcddir.Checkpoint{State: etcddir.State{Revision: 3, Since: 2, Fenced: true}}),
		"matching":      checkpoint(etcddir.Checkpoint{State: etcddir.State{Revision: 2, Compacted: -1, Hash: s.hash}}),
		"early":         checkpoint(etcddir.Checkpoint{Members: s.members, Flags: s.flags, State: etcddir.State{Compacted: 2}}),
		"final":         checkpoint(etcddir.Checkpoint{Members: s.members, Flags: s.flags, State: final}),
	}
	committed, rest, _ := strings.Cut(log, "|")
	d := etcddirtest.Dir{PeerURLs: s.urls, Self: 1}
	for key := range strings.FieldsSeq(saved) {
		switch key {
		case "fence":
			d.IsFenced = true
		case "role":
			d.AuthRevision = 2
		default:
			d.Changes = append(d.Changes, etcddirtest.Change{Key: key})
		}
	}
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
	s.hash = must.Get(etcddir.HashSnapshot(must.Get(os.Open(s.dir+"/member/snap/db"))(s), 2))(s).Hash
	sum := sha256.Sum256(db)
	require.NoError(s, os.WriteFile(file, append(db, sum[:]...), 0o600))
	cfg := must.Get(conf.LoadEtcdMember(
		conf.EtcdMemberOptions{DataDir: filenames.MemberDir(s.dir)}))(s)
	return must.Get(datadir.ImportEtcd(cfg, file, filenames.MemberDir(s.dir), s.log))(s).Zxid
}

func (s *site) cutOver(ctx context.Context, etcdRuns func() bool, flags ...string) (*Member, error) {
	f := must.Get(etcdflags.Parse(append([]string{"--name=m1", "--data-dir=" + s.dir, s.all(),
		"--listen-peer-urls=" + s.urls[0], "--initial-advertise-peer-urls=" + s.urls[0]}, flags...), nil))(s)
	f.Server.DataDir = filenames.MemberDir(f.DataDir)
	c := must.Get(FindCutover(f))(s)
	c.Users, c.EtcdRuns = must.Get(etcdauth.New(etcdauth.Options{}))(s), etcdRuns
	m, err := c.Open(ctx, f, nil, s.log)
	if err == nil && m.Keys != nil {
		err = m.Keys.Close()
	}
	return m, err
}

// follow runs a member beside etcd until it has read the log once.
func (s *site) follow(flags ...string) error {
	ctx, interrupt := context.WithCancel(s.Context())
	defer interrupt()
	_, err := s.cutOver(ctx, func() bool { interrupt(); return true }, flags...)
	return err
}

func TestCutoverEndsAtTheFence(t *testing.T) {
	for _, tt := range []struct {
		log, saved, err string
		keys, entries   int
	}{
		{log: "a empty fence empty x probe fence | y", saved: "a fence", keys: 2, entries: 3},
		{log: "fence x role lift a fence", saved: "a role fence", keys: 2, entries: 6},
		{log: "empty", keys: 1},
		{log: "a", err: "has later writes"},
		{log: "| fence", err: "without a committed fence"},
		{log: "a fence | lift", err: "without a committed fence"},
		{log: "a guard fence | unguard", err: "without a committed fence"},
		{log: "a fence | role", err: "users or roles"},
		{log: "grow fence", saved: "fence", err: "etcd had 4 voting members"},

		{log: "a fence", err: "last writes cannot be verified"},
		{log: "a b c fence", saved: "a x c fence", err: `the key "b" differs at revision 4`},
		{log: "a fence", saved: "a b fence", err: "etcd is at {Revision:4"},
		{log: "a b fence", saved: "a fence", err: "etcd is at {Revision:3"},
		{log: "grant fence", saved: "fence", err: "the leases differ"},

		// A checkpoint vouches only for the revisions that it covers.
		{log: "matching a b fence", saved: "a b fence", keys: 3, entries: 4},
		{log: "matching a b fence", saved: "x b fence", err: `the key "a" differs at revision 3`},
		{log: "a matching b fence", saved: "x b fence", err: `the key "a" differs at revision 3`},
		{log: "matching a fence", saved: "a b fence", err: "etcd is at {Revision:4"},
		{log: "matching a fence wrong-changes", saved: "a fence", err: "another hash"},

		{log: "compacted a fence", saved: "a fence", keys: 2, entries: 3},
		{log: "fence final-at-2", saved: "fence", keys: 1, entries: 1},
		{log: "a fence final-at-2 lift b fence", saved: "a b fence", keys: 3, entries: 6},
	} {
		t.Run(tt.log, func(t *testing.T) {
			s := newSite(t)
			first := s.importUnfenced()
			s.writeEtcd("old "+tt.saved, tt.log)
			m, err := s.cutOver(t.Context(), nil)
			if tt.err != "" {
				require.ErrorContains(t, err, tt.err)
				assert.NotContains(t, err.Error(), "without these writes")
				return
			}
			require.NoError(t, err)
			got := keys(t, m)
			assert.EqualValues(t, tt.keys, got.Keys, "keys")
			assert.EqualValues(t, tt.entries, got.Zxid-first, "entries")
		})
	}
}

// The keys x, y and z are refused by etcd.
func TestCutoverRestartsAfterEveryEntry(t *testing.T) {
	for _, log := range []string{
		"a fence x lift b fence y empty z",
		"a guard x fence y unguard b lift guard fence z",
		"guard x unguard a guard fence y lift b unguard fence z",
	} {
		t.Run(log, func(t *testing.T) {
			s, entries := newSite(t), strings.Fields(log)
			first := s.importUnfenced()
			for i := range entries {
				s.writeEtcd("old", strings.Join(entries[:i+1], " "))
				require.ErrorIs(t, s.follow(), context.Canceled, "after entry %d", i+1)
			}
			s.writeEtcd("old a b fence", log)
			got := keys(t, must.Get(s.cutOver(t.Context(), nil))(t))
			assert.EqualValues(t, 3, got.Keys, "keys")
			lastFence := len(strings.Fields(log[:strings.LastIndex(log, "fence")])) + 1
			assert.EqualValues(t, lastFence, got.Zxid-first, "entries")
		})
	}
}

func TestCutoverComparesCheckpointsWhileEtcdServes(t *testing.T) {
	for log, want := range map[string]string{
		"wrong-hash a":                   "another hash",
		"a fence final-at-2":             "etcd is at revision 2, and the import at 3",
		"grant fence final-at-2":         "the leases differ",
		"other-file":                     "another snapshot",
		"fence four-voters":              "must list all voters",
		"matching a fence wrong-changes": "another hash",
	} {
		t.Run(log, func(t *testing.T) {
			s := newSite(t)
			s.importUnfenced()
			s.writeEtcd("old", log)
			require.ErrorContains(t, s.follow(), want)
			v := Verifier{DataDir: s.dir}
			assert.ErrorContains(t, v.Await(t.Context(), 99, 0), want, "a later fence-etcd")
		})
	}
}

// Neither checkpoint has covered the imported keys, although the last one matches.
func TestCutoverRefusesSnapshotOfAnotherCluster(t *testing.T) {
	for _, log := range []string{"fence", "fence final-at-2", "compacted fence final-at-2"} {
		t.Run(log, func(t *testing.T) {
			s := newSite(t)
			s.importUnfenced()
			s.writeEtcd("other fence", log)
			_, err := s.cutOver(t.Context(), nil)
			require.ErrorContains(t, err, `the key "old" differs`)
			assert.ErrorContains(t, err, "start etcd on all members")
		})
	}
}

// etcd fills and purges a file while the replay is busy with a checkpoint.
func TestReplayReadsTheLogDuringAComparison(t *testing.T) {
	s := newSite(t)
	s.importUnfenced()
	s.writeEtcd("old", "matching")
	synctest.Test(t, func(t *testing.T) {
		fillAndPurge := func(zapcore.Entry) error {
			files := must.Get(wal.Open(s.log, s.dir+"/member/wal", walpb.Snapshot{}))(t)
			_, state, _, err := files.ReadAll()
			e := etcddirtest.Put(strings.Repeat("k", 1<<20))
			e.Index, e.Term = state.Commit+1, state.Term
			require.NoError(t, errors.Join(err, files.Save(state, []raftpb.Entry{e}), files.Close()))
			time.Sleep(time.Second)
			return os.Remove(s.dir + "/member/wal/0000000000000000-0000000000000000.wal")
		}
		data := must.Get(datadir.FindImport(&conf.Config{DataDir: filenames.MemberDir(s.dir)}))(t)
		r := must.Get(openReplay(data, etcddir.At(s.dir, ""), must.Get(etcdauth.New(etcdauth.Options{}))(t), s.log))(t)
		defer data.Close()
		core, logged := observer.New(zap.InfoLevel)
		r.log = zap.New(core, zap.Hooks(fillAndPurge))
		require.NoError(t, r.step())
		require.Equal(t, 1, logged.Len(), "comparisons")
		assert.NoError(t, r.step())
	})
}

func TestCutoverChecksMembersWhileEtcdServes(t *testing.T) {
	s := newSite(t)
	s.importUnfenced()
	for flag, want := range map[string]string{
		"--initial-cluster=m1=" + s.urls[0]: "etcd had 3 voting members",
		"--name=other":                      "no member with the --name",
	} {
		ctx, interrupt := context.WithCancel(t.Context())
		_, err := s.cutOver(ctx, func() bool { interrupt(); return true }, flag)
		assert.ErrorContains(t, err, want)
	}
}

// Without etcd's files, zebu would serve an import that lacks writes.
func TestOnlyACurrentImportMayLoseEtcdsFiles(t *testing.T) {
	s := newSite(t)
	s.importUnfenced()
	alone, advice := "--initial-cluster=m1="+s.urls[0], "move "+s.dir+"/member away"
	s.writeEtcd("old", "a")
	err := s.follow(alone)
	require.ErrorContains(t, err, "etcd had 3 voting members")
	assert.NotContains(t, err.Error(), advice, "while etcd serves")
	v := Verifier{DataDir: s.dir, Import: must.Get(datadir.FindImport(&conf.Config{DataDir: filenames.MemberDir(s.dir)}))(t)}
	assert.ErrorContains(t, v.Step(), "has exited on this member", "a later fence-etcd")
	require.NoError(t, v.Close())

	_, err = s.open(alone)
	require.Error(t, err)
	assert.NotContains(t, err.Error(), advice, "without a replay")

	s.writeEtcd("old a fence", "a fence")
	_, err = s.cutOver(t.Context(), nil, alone)
	assert.ErrorContains(t, err, advice, "at the fence")
}

func TestCutoverChecksItsDirectoryWhileEtcdServes(t *testing.T) {
	s := newSite(t)
	s.importUnfenced()
	require.NoError(t, os.Mkdir(filepath.Join(s.dir, "version-2"), 0o700))
	assert.ErrorContains(t, s.follow(), "has data of a zebu server")
}

// listMembers gives the checkpoints a list with so many voters.
func (s *site) listMembers(voters uint64) {
	s.members = map[uint64]etcddir.Member{}
	for id := uint64(1); id <= voters; id++ {
		url := fmt.Sprint("http://127.0.0.1:", s.ports[0]+int(id)-1)
		s.members[id] = etcddir.Member{ID: id, Name: fmt.Sprint("m", id), PeerURLs: []string{url}}
	}
}

// followInto runs a member beside etcd, which commits these entries once the member is ready.
func (s *site) followInto(log string) error {
	s.writeEtcd("old", "|"+log)
	ctx, interrupt := context.WithCancel(s.Context())
	defer interrupt()
	polls := 0
	_, err := s.cutOver(ctx, func() bool {
		polls++
		if polls == 2 {
			files := must.Get(wal.Open(s.log, s.dir+"/member/wal", walpb.Snapshot{}))(s)
			_, state, entries, err := files.ReadAll()
			state.Commit = uint64(len(entries))
			require.NoError(s, errors.Join(err, files.Save(state, nil), files.Close()))
			interrupt()
		}
		return true
	})
	return err
}

func TestCutoverChecksTheMembersOfACheckpoint(t *testing.T) {
	s := newSite(t)
	s.importUnfenced()
	s.listMembers(4)
	require.ErrorContains(t, s.followInto("early"), "etcd had 4 voting members")
	require.ErrorIs(t, s.follow(), context.Canceled, "a checkpoint from before the start")

	s.listMembers(3)
	s.members[9] = etcddir.Member{ID: 9, Name: "l", PeerURLs: []string{"http://l:1"}, IsLearner: true}
	s.writeEtcd("old fence", "early fence final")
	assert.Equal(t, "vvvl", rolesOf(must.Get(s.cutOver(t.Context(), nil))(t)))
}

func TestCutoverRefusesAListOfMostlyRemovedMembers(t *testing.T) {
	s := newSite(t)
	s.importUnfenced()
	s.listMembers(2)
	require.ErrorIs(t, s.followInto("early"), context.Canceled, "two of three are a quorum")

	s.remove("zebu")
	s.importUnfenced()
	s.listMembers(1)
	alone := "--initial-cluster=m1=" + s.urls[0]
	require.ErrorContains(t, s.followInto("early"), alone, "while etcd serves")
	s.writeEtcd("old fence", "early fence final")
	_, err := s.cutOver(t.Context(), nil)
	require.ErrorContains(t, err, "no quorum", "at a start after etcd has stopped")
	assert.Equal(t, "v", rolesOf(must.Get(s.cutOver(t.Context(), nil, alone))(t)))
}

func TestCutoverWarnsOfOtherPeerURLsThanEtcds(t *testing.T) {
	s := newSite(t)
	core, logged := observer.New(zap.WarnLevel)
	s.log = zap.New(core)
	s.importUnfenced()
	for warnings := range 2 {
		require.ErrorIs(t, s.follow(), context.Canceled)
		assert.Equal(t, warnings, logged.FilterMessageSnippet("differs from etcd's voters").Len())
		s.urls[2] = "http://127.0.0.2:1"
	}
}

func TestCutoverSeesAReconfigurationBehindTheFence(t *testing.T) {
	s := newSite(t)
	s.importUnfenced()
	s.listMembers(3)
	s.writeEtcd("old fence", "fence final grow")
	_, err := s.cutOver(t.Context(), nil)
	assert.ErrorContains(t, err, "etcd had 4 voting members")
}

func TestCutoverRefusesAnotherSpellingOfTheMembers(t *testing.T) {
	s := newSite(t)
	s.importUnfenced()
	other := strings.Replace(s.all(), "m3=http://127.0.0.1", "m3=http://localhost", 1)
	s.flags = &etcddir.Flags{InitialCluster: strings.TrimPrefix(other, "--initial-cluster=")}
	require.ErrorContains(t, s.followInto("early"), other, "while etcd serves")
	s.writeEtcd("old fence", "early fence final")
	_, err := s.cutOver(t.Context(), nil)
	require.ErrorContains(t, err, other, "at a start after etcd has stopped")
	must.Get(s.cutOver(t.Context(), nil, other))(t)
}

// The id is that of a member without data, and that of earlier releases.
func TestCutoverAdoptsTheTokenOfTheCheckpoint(t *testing.T) {
	s := newSite(t)
	s.importUnfenced()
	s.listMembers(3)
	s.members[9] = etcddir.Member{ID: 9, Name: "l", PeerURLs: []string{"http://l:1"}, IsLearner: true}
	list := strings.TrimPrefix(s.all(), "--initial-cluster=")
	s.flags = &etcddir.Flags{Token: "prod", InitialCluster: "l=http://l:1," + list}
	s.writeEtcd("old fence", "fence final")
	sum := sha256.Sum256([]byte("prod\n" + list))
	assert.Equal(t, binary.BigEndian.Uint64(sum[:]), must.Get(s.cutOver(t.Context(), nil))(t).ClusterID())
}

func TestCutoverContinues(t *testing.T) {
	s := newSite(t)
	first := s.importUnfenced()
	s.writeEtcd("old", "a | x")
	require.ErrorIs(t, s.follow(), context.Canceled)

	s.remove("member")
	_, err := s.cutOver(t.Context(), nil)
	require.ErrorContains(t, err, "only some of the writes")

	s.writeEtcd("old a b fence", "a b fence")
	_, err = s.cutOver(t.Context(), nil, "--initial-cluster=m1="+s.urls[0])
	require.ErrorContains(t, err, "etcd had 3 voting members") // after the import was completed

	s.writeEtcd("old a b c fence", "a b fence lift c fence")
	m := must.Get(s.cutOver(t.Context(), nil))(t)
	o := must.Get(datadir.OpenOffline(m.Config, s.log))(t)
	defer o.Close()
	assert.EqualValues(t, 5, o.Etcd.Revision)
	assert.Equal(t, []proto.Zxid{first + 6, first + 6}, []proto.Zxid{o.Zxid(), o.Etcd.Zxid})
}
