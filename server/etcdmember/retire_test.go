package etcdmember

import (
	"cmp"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"zebu/internal/security/etcdauth"
	"zebu/mvcc"
	"zebu/storage/etcddir"
	"zebu/storage/etcddir/etcddirtest"
	"zebu/storage/filenames"
	"zebu/storage/replicastore"
	"zebu/test/harness/must"
	"zebu/test/harness/powercut"
	"zebu/transport/peerport"
)

var aPut = &pb.PutRequest{Key: []byte("new")}

// migrateAlone imports old as the only member of etcd.
func (s *site) migrateAlone(old etcddirtest.Dir) *Member {
	if runtime.GOOS == "windows" {
		s.Skip("Windows cannot exchange two names")
	}
	old.PeerURLs, old.Self, old.Changes = s.urls[:1], 1, []etcddirtest.Change{{Key: "a"}}
	old.Write(s.T, s.dir)
	return must.Get(s.open())(s)
}

// withKeys calls use with the member's keys, and does not save its changes.
func (s *site) withKeys(use func(*mvcc.Store)) {
	options := mvcc.Options{Authority: must.Get(etcdauth.New(etcdauth.Options{}))(s).Authority}
	keys := must.Get(replicastore.BadgerKeys(filenames.MemberDir(s.dir), options,
		zap.NewNop()).OpenCurrent())(s)
	defer keys.Close()
	use(keys.Store)
}

// isRetired reports whether etcd cannot start, while start scripts still find a member.
func (s *site) isRetired() bool {
	return etcddir.IsTombstone(filepath.Join(s.dir, "member")) && exists(s.dir+"/member/wal")
}

func TestRecordsThatRetireEtcdsDirectory(t *testing.T) {
	disarm := &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE}
	harmless := []mvcc.Message{
		&pb.AlarmRequest{}, &pb.InternalAuthenticateRequest{}, &pb.LeaseCheckpointRequest{}, &pb.CompactionRequest{},
	}
	for name, c := range map[string]struct {
		isFenced bool
		before   []mvcc.Message
		write    mvcc.Message
	}{
		"a put":                   {false, append(harmless, disarm), aPut},
		"a lease":                 {false, nil, &pb.LeaseGrantRequest{}},
		"a user during the fence": {true, append(harmless, aPut, &pb.TxnRequest{}), &pb.AuthUserAddRequest{}},
		"a put after the fence":   {true, []mvcc.Message{aPut, disarm}, aPut},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			r := s.migrateAlone(etcddirtest.Dir{IsFenced: c.isFenced}).Retirement
			s.withKeys(func(keys *mvcc.Store) {
				for _, request := range c.before {
					require.False(t, r.Observe(keys))
					require.False(t, r.BeforeLog(mvcc.NewRecord(request)), "%T", request)
				}
				require.False(t, r.Observe(keys) || s.isRetired())
			})
			assert.True(t, r.BeforeLog(mvcc.NewRecord(c.write)) && s.isRetired())
			assert.Nil(t, must.Get(s.open())(t).Retirement)
		})
	}
}

func TestKeysThatRetireEtcdsDirectory(t *testing.T) {
	for name, write := range map[string]mvcc.Message{
		"key":   aPut,
		"lease": &pb.LeaseGrantRequest{ID: 9, TTL: 60},
		"role":  &pb.AuthRoleAddRequest{Name: "r"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			old := etcddirtest.Dir{Leases: []int64{7}}
			isUpgrade := name == "lease"
			if !isUpgrade {
				old.Logged = []raftpb.Entry{etcddirtest.Put("only in the WAL")}
			}
			if m := s.migrateAlone(old); isUpgrade {
				m.state.Imported = nil
				require.NoError(t, m.save())
			}
			r := must.Get(s.open())(t).Retirement
			s.withKeys(func(keys *mvcc.Store) {
				require.False(t, r.Observe(keys))
				must.Get(keys.Apply(keys.Applied()+1, must.Get(mvcc.NewRecord(write).Encode())(t)))(t)
				assert.True(t, r.Observe(keys) && s.isRetired())
			})
		})
	}
}

func TestNameOfEtcdsDirectoryIsNotLeftFree(t *testing.T) {
	s := newSite(t)
	must.Get(s.open())(t)
	require.DirExists(t, s.dir+"/member/wal", "start scripts must not add the member again")
	require.False(t, s.isRetired(), "without data")
	s.remove("zebu")
	s.remove("member")
	r := s.migrateAlone(etcddirtest.Dir{}).Retirement
	s.remove("member")
	r.BeforeLog(mvcc.NewRecord(aPut))
	require.True(t, s.isRetired(), "removed while zebu ran")
	s.remove("member")
	must.Get(s.open())(t)
	require.True(t, s.isRetired(), "removed before a start")
	s.remove("member")
	require.NoError(t, os.Mkdir(s.dir+"/member", 0o700))
	must.Get(s.open())(t)
	require.True(t, s.isRetired(), "emptied before a start")

	s.remove("zebu")
	_, err := s.open()
	require.ErrorContains(t, err, "To start empty, remove "+filepath.Join(s.dir, "member"))
	s.remove("member")
	require.NoError(t, os.Mkdir(filepath.Join(s.dir, keptName), 0o700))
	must.Get(s.open(s.all()))(t)
	require.True(t, s.isRetired(), "after a wipe")
}

// etcd would start empty in the directory of a member that was added, restored or founded.
func TestMemberWithoutEtcdsDirectoryKeepsEtcdOut(t *testing.T) {
	s := newSite(t)
	r := must.Get(s.open())(t).Retirement
	require.NotNil(t, r)
	s.withKeys(func(keys *mvcc.Store) {
		require.False(t, r.Observe(keys) || s.isRetired(), "without data")
		must.Get(keys.Apply(keys.Applied()+1, must.Get(mvcc.NewRecord(aPut).Encode())(t)))(t)
		assert.True(t, r.Observe(keys))
	})
	assert.True(t, s.isRetired())
	assert.NoDirExists(t, filepath.Join(s.dir, keptName))
	assert.Empty(t, s.stepBack())
	assert.Nil(t, must.Get(s.open())(t).Retirement)
}

func TestTombstoneOfBothFormsIsKept(t *testing.T) {
	s := newSite(t)
	s.migrateAlone(etcddirtest.Dir{}).Retirement.BeforeLog(mvcc.NewRecord(aPut))
	command, text := s.stepBack(), must.Get(os.ReadFile(s.dir+"/member/snap"))(t)
	require.NoError(t, s.shell(string(regexp.MustCompile(`test -f member/snap .*`).Find(text))))
	assert.Nil(t, must.Get(s.open())(t).Retirement)
	assert.Equal(t, text, must.Get(os.ReadFile(s.dir+"/member"))(t))

	require.NoError(t, s.shell(command))
	require.NoError(t, s.shell("cp -R member "+keptName))
	assert.Error(t, s.shell(command), "it must not delete etcd's data")
}

func TestInterruptedRetirementOfAnEarlierReleaseIsFinished(t *testing.T) {
	s := newSite(t)
	r := s.migrateAlone(etcddirtest.Dir{}).Retirement
	require.NoError(t, os.WriteFile(filepath.Join(s.dir, keptName), nil, 0o600))
	require.True(t, r.BeforeLog(mvcc.NewRecord(aPut)) && s.isRetired())
	assert.FileExists(t, filepath.Join(s.dir, keptName, "snap/db"))
}

func TestMemberWithTombstoneOnlyJoins(t *testing.T) {
	s := newSite(t)
	id := must.Get(s.open(s.all()))(t).ClusterID()
	s.remove("zebu")
	s.remove("member")
	require.NoError(t, os.WriteFile(s.dir+"/member", nil, 0o600))
	_, err := s.open(s.all())
	require.ErrorContains(t, err, "To start empty, remove")
	s.runSecond(id, peerport.State{Members: s.config(1, 2, 3)})
	assert.True(t, must.Get(s.open(s.all()))(t).state.Joined)
}

// stepBack returns the command in the tombstone, or "".
func (s *site) stepBack() string {
	text := must.Get(os.ReadFile(s.dir + "/member/snap"))(s)
	return string(regexp.MustCompile(`test -f .*/db .*`).Find(text))
}

func (s *site) shell(command string) error {
	cmd := exec.Command("sh", "-c", command)
	cmd.Dir = s.dir
	return cmd.Run()
}

// restoreOtherData writes a directory of etcd that differs from that of migrateAlone.
func (s *site) restoreOtherData() {
	changes := []etcddirtest.Change{{Key: "a"}, {Key: "b"}}
	etcddirtest.Dir{PeerURLs: s.urls[:1], Self: 1, Changes: changes}.Write(s.T, s.dir)
}

func TestStepBackNeedsEtcdsData(t *testing.T) {
	s := newSite(t)
	s.migrateAlone(etcddirtest.Dir{}).Retirement.BeforeLog(mvcc.NewRecord(aPut))
	s.remove(keptName + "/snap")
	require.Error(t, s.shell(s.stepBack()))
	require.True(t, s.isRetired())
	for _, change := range []string{"rm -r member", "rm -r member/*"} {
		require.NoError(t, s.shell(change))
		must.Get(s.open())(t)
		assert.Empty(t, s.stepBack(), change)
	}
}

func TestStepBackLeadsToTheLastImport(t *testing.T) {
	s := newSite(t)
	s.migrateAlone(etcddirtest.Dir{}).Retirement.BeforeLog(mvcc.NewRecord(aPut))
	s.remove("zebu")
	s.remove("member")
	s.restoreOtherData()
	want := must.Get(os.ReadFile(s.dir + "/member/snap/db"))(t)
	must.Get(s.open())(t).Retirement.BeforeLog(mvcc.NewRecord(aPut))
	command := s.stepBack()
	s.remove("member")
	must.Get(s.open())(t)
	require.Equal(t, command, s.stepBack(), "in a recreated file")
	require.NoError(t, s.shell(command))
	assert.Equal(t, want, must.Get(os.ReadFile(s.dir+"/member/snap/db"))(t))
}

func TestToolsOnEtcdsDatabaseDoNotPreventRetirement(t *testing.T) {
	s := newSite(t)
	r := s.migrateAlone(etcddirtest.Dir{}).Retirement
	path := s.dir + "/member/snap/db"
	db := must.Get(bbolt.Open(path, 0o600, nil))(t) // 'etcdutl hashkv' commits nothing new
	require.NoError(t, errors.Join(db.Update(func(*bbolt.Tx) error { return nil }), db.Close()))
	require.NoError(t, os.Chtimes(path, time.Time{}, time.Now().Add(time.Hour)))
	r.BeforeLog(mvcc.NewRecord(aPut))
	require.True(t, s.isRetired())
	must.Get(s.open())(t)
}

func TestRestoreWhileZebuRunsIsNoticedAfterRetirement(t *testing.T) {
	for name, choice := range map[string]struct{ advice, next string }{
		"zebu": {`zebu's data, .*: (mv .*)`, "test -f member/snap"},
		"etcd": {`etcd's data, .*: (mv .*)`, ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			r := s.migrateAlone(etcddirtest.Dir{}).Retirement
			s.remove("member")
			s.restoreOtherData()
			r.BeforeLog(mvcc.NewRecord(aPut))
			require.True(t, s.isRetired())
			_, err := s.open()
			require.ErrorContains(t, err, keptName+" has changed since zebu created")
			move := regexp.MustCompile(choice.advice).FindStringSubmatch(err.Error())[1]
			require.NoError(t, s.shell(move+" && "+cmp.Or(choice.next, s.stepBack())))
			must.Get(s.open())(t)
		})
	}
}

func TestFailedExchangeIsRetriedAtLaterWrites(t *testing.T) {
	s := newSite(t)
	core, warnings := observer.New(zap.WarnLevel)
	s.log = zap.New(core)
	r := s.migrateAlone(etcddirtest.Dir{}).Retirement
	warnings.TakeAll()
	away := filepath.Join(t.TempDir(), "away")
	require.NoError(t, os.Rename(s.dir, away))
	for range 2 {
		require.False(t, r.BeforeLog(mvcc.NewRecord(aPut)))
	}
	assert.Equal(t, 1, warnings.Len())
	require.NoError(t, os.Rename(away, s.dir))
	s.withKeys(func(keys *mvcc.Store) {
		assert.True(t, r.Observe(keys), "it runs too often for retries")
	})
	require.False(t, s.isRetired())
	assert.True(t, r.BeforeLog(mvcc.NewRecord(aPut)) && s.isRetired())
}

func TestImpossibleExchangeIsNotRetried(t *testing.T) {
	for errno, want := range map[syscall.Errno]bool{
		syscall.EBUSY:  true,
		syscall.EINVAL: true,
		syscall.EXDEV:  true,
		syscall.ENOSYS: true,
		syscall.ENOSPC: false,
		syscall.EIO:    false,
		syscall.EMFILE: false,
	} {
		assert.Equal(t, want, isPermanent(os.NewSyscallError("renameat2", errno)), errno)
	}
}

// The name is never free, etcd's files are never lost, and each failure causes a warning.
func TestPowerCutInRetirement(t *testing.T) {
	s := newSite(t)
	s.migrateAlone(etcddirtest.Dir{})
	s.remove("zebu/version-2") // no step reads it
	want := must.Get(os.ReadFile(s.dir + "/member/snap/db"))(t)
	retire := func(func(string)) error {
		core, warnings := observer.New(zap.WarnLevel)
		s.log = zap.New(core)
		m, err := s.open()
		if err == nil && m.Retirement != nil {
			m.Retirement.BeforeLog(mvcc.NewRecord(aPut))
		}
		if warnings.FilterMessageSnippet("Do not start etcd").Len() > 0 {
			return errors.New("it has warned")
		}
		return err
	}
	powercut.Sweep(t, powercut.Command{
		Dir: s.dir,
		Run: retire,
		Check: func(state powercut.State) {
			if !s.isRetired() {
				require.False(t, state.Done)
				require.FileExists(t, s.dir+"/member/snap/db")
				require.NoError(t, retire(nil))
			}
			require.Contains(t, s.stepBack(), "mv "+keptName+" member")
			require.Equal(t, want, must.Get(os.ReadFile(filepath.Join(s.dir, keptName, "snap/db")))(t))
		},
	})
}
