package persist

import (
	"errors"
	"os"
	"testing"
)

// memberWithoutLogsAndMarks has a snapshot with the key "a". Its last log was log.2.
func memberWithoutLogsAndMarks(t *testing.T) *server {
	s := newServer(t, true)
	s.run("a", "snapshot")
	s.must(s.recover())
	s.must(errors.Join(s.h.Store.SetAcceptedEpoch(0), s.h.Store.SetCurrentEpoch(0)))
	s.log("znode")
	s.must(s.h.MarkLogged())
	s.stop()
	s.remove("log*", "historyEnd")
	return s
}

func TestMemberNoticesLostLogsWithoutTheirMarks(t *testing.T) {
	s := memberWithoutLogsAndMarks(t)
	s.must(os.WriteFile(s.path("replaced.log.1"), nil, 0o600))
	s.requireRefusal("there are none now")
	s.must(os.Remove(s.find(s.requireRefusal("there are none now"), `then remove (\S+);`)[0]))
	s.requireKeys("a")
}

func TestCopyOfLoggedIsOutOfDateAfterAnOlderRelease(t *testing.T) {
	for _, name := range []string{"replaced.log.2", "replaced.log.10", "damaged.log.2"} {
		t.Run(name, func(t *testing.T) {
			s := memberWithoutLogsAndMarks(t)
			s.must(os.WriteFile(s.path(name), nil, 0o600))
			s.requireKeys("a")
		})
	}
}

func TestOnlyMemberIgnoresTheCopyOfLogged(t *testing.T) {
	s := memberWithoutLogsAndMarks(t)
	s.alone = true
	s.requireKeys("a")
}
