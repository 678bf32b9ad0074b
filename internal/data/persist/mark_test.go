package persist

import (
	"os"
	"path/filepath"
	"testing"

	"zebu/storage"
)

// memberWithDamagedMark has whole logs, but cannot know that.
func memberWithDamagedMark(t *testing.T) *server {
	s := memberWithLogs(t, "znode")
	s.must(os.WriteFile(s.path("historyEnd"), make([]byte, 16), 0o600))
	return s
}

func TestMemberNoticesThatItsLastLogAndItsMarkAreDamaged(t *testing.T) {
	s := memberWithDamagedMark(t)
	logs := s.files("log.*")
	s.must(os.Truncate(logs[len(logs)-1], 0))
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
	s.must(s.recover())
	s.must(s.h.TruncateLog(s.r.Replica.Applied() - 1))
	s.stop()
	s.remove("historyEnd")
	s.requireRefusal("historyEnd is damaged or missing")
}

func (s *server) followMarkAdvice(advice string) {
	s.Helper()
	s.moveAway(s.find(advice, `remove (\S+), (\S+) and (\S+) if they exist`)...)
}

func TestOperatorAcceptsLogsWithADamagedMark(t *testing.T) {
	s := memberWithDamagedMark(t)
	s.requireRefusal("historyEnd is damaged")
	s.followMarkAdvice(DamageAdvice(s.h.Store, s.r.Damage))
	s.requireKeys("a")
}

// The command config check gives the advice too, and changes no file.
func TestOperatorAcceptsLogsWithADamagedMarkBeforeAStart(t *testing.T) {
	s := memberWithDamagedMark(t)
	s.followMarkAdvice(DamageAdvice(s.h.Store, damagedMarkReason))
	s.requireKeys("a")
}

// moveLogs sets dataLogDir, and moves only the logs there. It returns their new directory.
func (s *server) moveLogs() string {
	s.Helper()
	logDir := s.TempDir()
	dir := filepath.Join(logDir, "version-2")
	s.must(os.Mkdir(dir, 0o700))
	for _, log := range s.files("log.*") {
		s.must(os.Rename(log, filepath.Join(dir, filepath.Base(log))))
	}
	s.options = func(o *storage.Options) { o.LogDir = logDir }
	return dir
}

func TestMarkFollowsTheLogsToANewDataLogDir(t *testing.T) {
	s := memberWithLogs(t, "znode")
	dir := s.moveLogs()
	s.requireKeys("a")
	s.must(os.Remove(filepath.Join(dir, "historyEnd")))
	s.requireRefusal("historyEnd is damaged or missing")
}

func TestMemberNoticesThatItsLastLogWasNotMoved(t *testing.T) {
	s := memberWithLogs(t, "znode")
	logs := s.files("log.*")
	s.moveAway(logs[len(logs)-1])
	s.moveLogs()
	s.requireRefusal("it was durable up to")
	s.remove("incomplete")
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
	s.must(err)
	s.must(s.recover())
	s.log("znode")
	s.stop()
	logs := s.files("log.*")
	s.moveAway(logs[len(logs)-1])
	s.must(os.WriteFile(filepath.Join(s.moveLogs(), "historyEnd"), old, 0o600))
	s.requireRefusal("it was durable up to")
}

func TestDamagedMarkDoesNotHideAValidOne(t *testing.T) {
	s := memberWithLogs(t, "znode")
	s.alone = true
	logs := s.files("log.*")
	s.moveAway(logs[len(logs)-1])
	s.must(os.WriteFile(filepath.Join(s.moveLogs(), "historyEnd"), []byte("junk"), 0o600))
	s.requireRefusal("it was durable up to")
}

func TestStandaloneServerKeepsItsMarkWhileItsLogsAreAway(t *testing.T) {
	s := newServer(t, false)
	s.etcdOff = true
	s.run("znode")
	restoreFirstLog := s.backUp("log.*")
	s.run("znode")
	s.must(s.h.MarkLogged())
	s.remove("log.*")
	s.requireRefusal("there are none now")
	restoreFirstLog(s)
	s.requireRefusal("it was durable up to")
}

func TestOnlyMemberIgnoresADamagedMark(t *testing.T) {
	s := memberWithDamagedMark(t)
	s.alone = true
	s.requireKeys("a")
}

func TestDamagedMarkIsOutOfDateAfterAnOlderRelease(t *testing.T) {
	s := memberWithDamagedMark(t)
	s.must(os.WriteFile(s.path("acceptedEpoch"), []byte("1"), 0o600))
	s.must(os.WriteFile(s.path("currentEpoch"), []byte("1"), 0o600))
	s.requireKeys("a")
}
