package persist

import (
	"os"
	"testing"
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

func TestOperatorAcceptsLogsWithADamagedMark(t *testing.T) {
	s := memberWithDamagedMark(t)
	s.requireRefusal("historyEnd is damaged")
	advice := DamageAdvice(s.h.Store, s.r.Damage)
	for _, path := range s.find(advice, `remove (\S+) or (\S+), whichever`) {
		s.must(os.RemoveAll(path))
	}
	s.requireKeys("a")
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
