package etcdmember

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/internal/monitor/memberinfo"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/storage/etcddir"
	"zebu/storage/etcddir/etcddirtest"
	"zebu/test/harness/must"
	"zebu/test/harness/wait"
	"zebu/transport/peerport"
)

func TestSecondRestoreIsNoticedButACopyIsNot(t *testing.T) {
	s := newSite(t)
	m, same := must.Get(s.open(s.all()))(t), &etcddir.Dir{}
	db := filepath.Join(s.dir, "member", "snap", "db")
	restore := func(at int64) {
		require.NoError(t, os.MkdirAll(filepath.Dir(db), 0o700))
		require.NoError(t, os.WriteFile(db, nil, 0o600))
		require.NoError(t, os.Chtimes(db, time.Time{}, time.Unix(at, 0)))
	}
	restore(100)
	m.recordStart()
	assert.NoError(t, m.checkEtcdData(same), "unchanged")
	assert.Error(t, m.checkEtcdData(&etcddir.Dir{Fingerprint: "other"}), "other data with the same time")
	s.remove("member")
	assert.NoError(t, m.checkEtcdData(nil), "moved away")
	m.recordStart()
	restore(200)
	assert.Regexp(t, `(?s)defrag.*away: mv \S+member\S* .*away: mv \S+zebu\S* `, m.checkEtcdData(same).Error(),
		"restored again")
	require.NoError(t, os.Chtimes(m.path("myid"), time.Time{}, time.Unix(200, 0)))
	assert.NoError(t, m.checkEtcdData(same), "copied")
}

func TestCopiedDirectoryOpens(t *testing.T) {
	written := time.Unix(100, 5)
	for name, copied := range map[string]time.Time{
		"cp -a, rsync -a": written,
		"cp -r, rsync -r": time.Unix(200, 0),
		"tar":             time.Unix(100, 0),
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			m, same := must.Get(s.open(s.all()))(t), &etcddir.Dir{}
			db := filepath.Join(s.dir, "member", "snap", "db")
			setTimes := func(ofDB, ofMyID time.Time) {
				require.NoError(t, os.MkdirAll(filepath.Dir(db), 0o700))
				require.NoError(t, os.WriteFile(db, nil, 0o600))
				require.NoError(t, os.Chtimes(db, time.Time{}, ofDB))
				require.NoError(t, os.Chtimes(m.path("myid"), time.Time{}, ofMyID))
			}
			setTimes(written, written)
			m.recordStart()
			setTimes(time.Unix(100, 0), written)
			assert.NoError(t, m.checkEtcdData(same), "only member was archived and extracted")
			setTimes(copied, copied)
			assert.NoError(t, m.checkEtcdData(same), "copied whole")
			s.remove("member")
			m.recordStart()
			setTimes(copied, copied)
			assert.NoError(t, m.checkEtcdData(same), "copied while member was moved away")
			setTimes(time.Now().Add(time.Hour), copied)
			assert.Error(t, m.checkEtcdData(same), "restored again after the copy")
		})
	}
}

func TestMemberThatAnotherClusterListsDoesNotStart(t *testing.T) {
	for name, c := range map[string]struct {
		listedAs, origin        int64
		leader, sameID, refused bool
	}{
		"added to another cluster":  {listedAs: 7, leader: true, refused: true},
		"not listed there":          {leader: true},
		"restored, before the add":  {origin: 5, leader: true, refused: true},
		"restored for all members":  {listedAs: 1, origin: 5, refused: true},
		"an empty member waits":     {listedAs: 1},
		"restored with the same id": {listedAs: 7, origin: 5, leader: true, sameID: true, refused: true},
		"a recovery that keeps it":  {listedAs: 1, origin: 5, leader: true, sameID: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			var first []string // a member that is founded alone has data
			if c.listedAs == 0 {
				first = append(first, s.all())
			}
			id := must.Get(s.open(first...))(t).ClusterID()
			if !c.sameID {
				id++
			}
			state := peerport.State{Members: s.config(proto.ServerID(c.listedAs), 9), Self: 9}
			state.Remains = func() *memberinfo.RecoveryReport {
				return &memberinfo.RecoveryReport{Origin: proto.Zxid(c.origin)}
			}
			state.HasLeader, state.Members.Version = c.leader, 0
			s.serve(1, id, nil, state)
			_, err := s.open(s.all(), "--initial-cluster-state=existing")
			if c.refused {
				assert.ErrorContains(t, err, "run: zebu rejoin --data-dir ")
			} else {
				assert.NoError(t, err)
			}
		})
	}
}

// m2 has been restored into another cluster, which has no leader yet.
func TestRestoredPeerCountsOnlyIfTheMemberMayJoinIt(t *testing.T) {
	type situation struct {
		existing, migrated, tombstone bool // of m1
		leader                        bool // of m3
		refused                       bool
	}
	for name, c := range map[string]situation{
		"an ordinary restart":    {},
		"told to join":           {existing: true, refused: true},
		"cleared":                {migrated: true, refused: true},
		"retired":                {migrated: true, tombstone: true},
		"its own cluster serves": {existing: true, leader: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			m := must.Get(s.open(s.all()))(t)
			m.flags.Existing = c.existing
			if c.migrated {
				m.state.Etcd = "imported"
			}
			if c.tombstone {
				require.NoError(t, writeTombstone(m.memberPath(), ""))
			}
			own, restored := m.Config.Quorum.Config, s.config(1, 2, 3)
			restored.Version = 0
			s.serve(1, m.ClusterID()+1, nil, peerport.State{
				Members: restored,
				Self:    2,
				Remains: func() *memberinfo.RecoveryReport { return &memberinfo.RecoveryReport{Origin: 5} },
			})
			s.serve(2, m.ClusterID(), nil, peerport.State{Members: &own, Self: 3, HasLeader: c.leader})
			wait.Until(t, "the expected result", func() bool { // the peers have only a second to respond
				return c.refused == (m.checkOtherCluster(t.Context()) != nil)
			})
			for i := 0; c.leader && i < 25; i++ { // the responses are read in a random order
				began := time.Now()
				err := m.checkOtherCluster(t.Context())
				if time.Since(began) < min(askTimeout, originalTimeout) {
					require.NoError(t, err)
				}
			}
		})
	}
}

func TestStartsAfterARetirement(t *testing.T) {
	s := newSite(t)
	s.migrateAlone(etcddirtest.Dir{}).Retirement.BeforeLog(mvcc.NewRecord(aPut))
	m := must.Get(s.open())(t)
	assert.False(t, m.Config.Log.AutoCreateDB, "it would start empty after a loss of its files")
	m.state.Etcd = ""
	assert.NoError(t, m.checkEtcdData(nil), "after a wipe and a join")

	s.remove("member")
	away := filepath.Join(t.TempDir(), "away")
	require.NoError(t, os.Rename(s.dir, away))
	m.state.Etcd = "imported"
	m.keepEtcdOut(nil)
	require.NoError(t, os.Rename(away, s.dir))
	require.NotNil(t, m.Retirement, "after a failure at startup")
	assert.True(t, m.Retirement.BeforeLog(mvcc.NewRecord(&pb.AlarmRequest{})) && s.isRetired())
}

// Its keys are empty until a leader has sent them.
func TestUnsyncedMemberCanStillReturnToEtcd(t *testing.T) {
	s := newSite(t)
	r := s.migrateAlone(etcddirtest.Dir{}).Retirement
	assert.False(t, r.Observe(must.Get(mvcc.Open(&mvcc.Memory{}, mvcc.Options{}))(t)) || s.isRetired())
}

func TestLaterAlarmDoesNotRestoreTheFence(t *testing.T) {
	s := newSite(t)
	r := s.migrateAlone(etcddirtest.Dir{IsFenced: true}).Retirement
	s.withKeys(func(keys *mvcc.Store) { require.False(t, r.Observe(keys)) })
	for _, request := range []mvcc.Message{
		&pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE},
		&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_NOSPACE},
		&pb.DeleteRangeRequest{},
	} {
		r.BeforeLog(mvcc.NewRecord(request))
	}
	assert.True(t, s.isRetired())
}
