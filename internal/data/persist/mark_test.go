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

// It follows the advice in docs/recovery.md.
func TestOperatorAcceptsLogsWithADamagedMark(t *testing.T) {
	s := memberWithDamagedMark(t)
	s.requireRefusal("historyEnd is damaged")
	s.remove("incomplete")
	s.requireKeys("a")
}

func TestOnlyMemberIgnoresADamagedMark(t *testing.T) {
	s := memberWithDamagedMark(t)
	s.alone = true
	s.requireKeys("a")
}
