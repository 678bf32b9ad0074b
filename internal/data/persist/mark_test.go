package persist

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/storage"
)

// memberWithDamagedMark has whole logs, but cannot know that.
func memberWithDamagedMark(t *testing.T) *server {
	s := memberWithLogs(t, "znode")
	require.NoError(s, os.WriteFile(s.path("historyEnd"), make([]byte, 16), 0o600))
	return s
}

func TestMemberNoticesThatItsLastLogAndItsMarkAreDamaged(t *testing.T) {
	s := memberWithDamagedMark(t)
	logs := s.files("log.*")
	require.NoError(s, os.Truncate(logs[len(logs)-1], 0))
	s.requireRefusal("historyEnd is damaged")
}

func TestMemberNoticesThatItsLastLogAndItsMarkAreMissing(t *testing.T) {
	s := memberWithLogs(t, "znode")
	logs := s.files("log.*")
	s.moveAway(logs[len(logs)-1], s.path("historyEnd"))
	s.requireRefusal("historyEnd is damaged or missing")
}

func TestMemberNoticesAMissingMarkAfterATruncation(t *testing.T) {
	s := memberWithLogs(t, "znode", "znode")
	require.NoError(s, s.recover())
	require.NoError(s, s.h.TruncateLog(s.r.Replica.Applied()-1))
	s.stop()
	s.remove("historyEnd")
	s.requireRefusal("historyEnd is damaged or missing")
}

func TestOperatorAcceptsLogsWithADamagedMark(t *testing.T) {
	s := memberWithDamagedMark(t)
	s.requireRefusal("historyEnd is damaged")
	s.followRemoval(DamageAdvice(s.h.Store, s.r.Damage))
	s.requireKeys("a")
}

// The command config check gives the advice too, and changes no file.
func TestOperatorAcceptsLogsWithADamagedMarkBeforeAStart(t *testing.T) {
	s := memberWithDamagedMark(t)
	s.followRemoval(DamageAdvice(s.h.Store, lostMarkText))
	s.requireKeys("a")
}

// moveLogs sets dataLogDir, and moves only the logs there. It returns their new directory.
func (s *server) moveLogs() string {
	s.Helper()
	logDir := s.TempDir()
	dir := filepath.Join(logDir, "version-2")
	require.NoError(s, os.Mkdir(dir, 0o700))
	for _, log := range s.files("log.*") {
		require.NoError(s, os.Rename(log, filepath.Join(dir, filepath.Base(log))))
	}
	s.options = func(o *storage.Options) { o.LogDir = logDir }
	return dir
}

func TestMarkFollowsTheLogsToANewDataLogDir(t *testing.T) {
	s := memberWithLogs(t, "znode")
	dir := s.moveLogs()
	s.requireKeys("a")
	require.NoError(s, os.Remove(filepath.Join(dir, "historyEnd")))
	s.requireRefusal("historyEnd is damaged or missing")
}

func TestMemberNoticesThatItsLastLogWasNotMoved(t *testing.T) {
	s := memberWithLogs(t, "znode")
	logs := s.files("log.*")
	s.moveAway(logs[len(logs)-1])
	s.moveLogs()
	s.requireRefusal("it was durable up to")
	s.remove("incomplete")
	s.requireRefusal("it was durable up to")
	s.remove("incomplete", "historyEnd", "copy.logged")
	s.requireKeys("a")
}

func TestOperatorBringsAMissingMarkBack(t *testing.T) {
	s := memberWithLogs(t, "znode")
	restoreMark := s.backUp("historyEnd")
	s.remove("historyEnd")
	s.requireRefusal("historyEnd is damaged or missing")
	restoreMark(s)
	s.remove("incomplete")
	s.requireKeys("a")
}

func TestOldMarkInDataLogDirDoesNotHideANewerOne(t *testing.T) {
	s := memberWithLogs(t, "znode")
	old, err := os.ReadFile(s.path("historyEnd"))
	require.NoError(s, err)
	require.NoError(s, s.recover())
	s.log("znode")
	s.stop()
	logs := s.files("log.*")
	s.moveAway(logs[len(logs)-1])
	require.NoError(s, os.WriteFile(filepath.Join(s.moveLogs(), "historyEnd"), old, 0o600))
	s.requireRefusal("it was durable up to")
}

func TestDamagedMarkDoesNotHideAValidOne(t *testing.T) {
	s := memberWithLogs(t, "znode")
	s.alone = true
	logs := s.files("log.*")
	s.moveAway(logs[len(logs)-1])
	require.NoError(s, os.WriteFile(filepath.Join(s.moveLogs(), "historyEnd"), []byte("junk"), 0o600))
	s.followRemoval(s.requireRefusal("it was durable up to"))
	s.requireKeys("a")
}

// forEachKindOfServer runs a test on each kind of server, after it has written two logs.
func forEachKindOfServer(t *testing.T, test func(s *server)) {
	for _, kind := range []string{"standalone", "only member", "member with peers"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			s := newServer(t, kind != "standalone")
			s.alone = kind == "only member"
			s.etcdOff = true // keys that are ahead of the logs would show the loss too
			s.run("znode")
			require.NoError(s, s.recover())
			if s.member {
				require.NoError(s, errors.Join(s.h.Store.SetAcceptedEpoch(0), s.h.Store.SetCurrentEpoch(0)))
			}
			s.log("znode")
			require.NoError(s, s.h.MarkLogged())
			s.stop()
			test(s)
		})
	}
}

// The operator restores the files one by one, and removes the file incomplete after each.
func TestPartialRepairIsNoticed(t *testing.T) {
	forEachKindOfServer(t, func(s *server) {
		restoreFirst, restoreLast := s.backUp("log.1"), s.backUp("log.2")
		restoreMark := s.backUp("historyEnd")
		s.remove("log.*", "historyEnd")
		s.requireRefusal("there are none now")
		for _, step := range []struct {
			restore func(*server)
			want    string
		}{
			{func(*server) {}, "there are none now"},
			{restoreFirst, lostMarkText},
			{restoreMark, "it was durable up to 0x2"},
			{func(*server) {}, "it was durable up to 0x2"},
		} {
			step.restore(s)
			s.remove("incomplete")
			s.requireRefusal(step.want)
		}
		restoreLast(s)
		s.remove("incomplete")
		s.run()
	})
}

func TestMarkStaysWhileTheLogsAreAway(t *testing.T) {
	forEachKindOfServer(t, func(s *server) {
		restoreFirst := s.backUp("log.1")
		s.remove("log.*")
		s.requireRefusal("there are none now")
		restoreFirst(s)
		s.remove("incomplete")
		s.requireRefusal("it was durable up to 0x2")
	})
}

// Each loss is noticed, and its advice is enough to accept it.
func TestLossOfLogsAndRecords(t *testing.T) {
	for _, c := range []struct{ lost, want string }{
		{"historyEnd", lostMarkText},
		{"log.2 historyEnd", lostMarkText},
		{"log* historyEnd", lostMarkText},
		{"log.* historyEnd", "there are none now"},
		{"log.*", "there are none now"},
		{"log.* currentEpoch", "there are none now"},
	} {
		t.Run(c.lost, func(t *testing.T) {
			forEachKindOfServer(t, func(s *server) {
				s.remove(strings.Fields(c.lost)...)
				message := s.requireRefusal(c.want)
				if s.h.hasPeers() {
					message += DamageAdvice(s.h.Store, s.r.Damage)
				}
				s.followRemoval(message)
				s.run()
			})
		})
	}
}

func TestMarkCountsWithoutTheEpochFiles(t *testing.T) {
	forEachKindOfServer(t, func(s *server) {
		s.remove("log.2", "acceptedEpoch", "currentEpoch")
		s.requireRefusal("it was durable up to 0x2")
	})
}

func TestMarkAloneShowsTheLossOfAllLogs(t *testing.T) {
	for _, lost := range []string{"log*", "log* snapshot.*"} {
		t.Run(lost, func(t *testing.T) {
			forEachKindOfServer(t, func(s *server) {
				s.remove(strings.Fields(lost)...)
				s.requireRefusal("it was durable up to 0x2")
			})
		})
	}
}

func TestMemberNoticesThatItsOldDataLogDirIsBack(t *testing.T) {
	s := newServer(t, true)
	s.etcdOff = true
	volume, mountPoint := s.TempDir(), s.TempDir()
	useLogDir := func(dir string) { s.options = func(o *storage.Options) { o.LogDir = dir } }
	require.NoError(s, os.Mkdir(filepath.Join(mountPoint, "version-2"), 0o700))
	write := func() {
		require.NoError(s, errors.Join(s.h.Store.SetAcceptedEpoch(0), s.h.Store.SetCurrentEpoch(0)))
		s.log("znode")
		require.NoError(s, s.h.MarkLogged())
	}
	useLogDir(volume)
	require.NoError(s, s.recover())
	write()
	leadersState := s.r.Replica
	s.stop()

	useLogDir(mountPoint)
	require.NoError(s, s.recover())
	s.r.Replica = leadersState
	_, err := s.h.Install(leadersState.Image(), nil, nil)
	require.NoError(s, err)
	write()
	s.do("snapshot", "znode")
	s.stop()
	s.run()

	useLogDir(volume)
	s.requireRefusal("are older than the files")

	// A server without peers prints the advice, and both of its ways work.
	s.alone = true
	s.remove("incomplete")
	message := s.requireRefusal("restore the newer logs with their historyEnd")
	useLogDir(mountPoint)
	s.run()
	useLogDir(volume)
	s.followRemoval(message)
	s.run()
}

// The volume of dataLogDir is rolled back to an earlier stop, and dataDir is not.
func TestOlderDataLogDirIsNoticed(t *testing.T) {
	forEachKindOfServer(t, func(s *server) {
		logs := s.moveLogs()
		s.run()
		older := s.TempDir()
		require.NoError(s, os.CopyFS(filepath.Join(older, "version-2"), os.DirFS(logs)))
		s.run("znode")
		s.options = func(o *storage.Options) { o.LogDir = older }
		message := s.requireRefusal("are older than the files")
		if !s.h.hasPeers() { // a member with peers waits for a leader's state
			s.followRemoval(message)
			s.run()
		}
	})
}

func TestDamagedMarkIsOutOfDateAfterAnOlderRelease(t *testing.T) {
	s := memberWithDamagedMark(t)
	require.NoError(s, os.WriteFile(s.path("acceptedEpoch"), []byte("1"), 0o600))
	require.NoError(s, os.WriteFile(s.path("currentEpoch"), []byte("1"), 0o600))
	s.requireKeys("a")
}
