package persist

import (
	"errors"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/storage"
)

// memberWithLogs has a snapshot with the key "a", and has logged the steps after it.
func memberWithLogs(t *testing.T, steps ...string) *server {
	s := newServer(t, true)
	s.run("a", "snapshot")
	require.NoError(s, s.recover())
	require.NoError(s, errors.Join(s.h.Store.SetAcceptedEpoch(0), s.h.Store.SetCurrentEpoch(0)))
	for _, step := range steps {
		s.log(step)
	}
	require.NoError(s, s.h.MarkLogged())
	s.stop()
	return s
}

func TestMemberNoticesLostLogsWithoutTheirMarks(t *testing.T) {
	s := memberWithLogs(t, "znode")
	s.remove("log*", "historyEnd")
	s.requireRefusal(lostMarkText)
	s.followRemoval(DamageAdvice(s.h.Store, s.r.Damage))
	s.requireKeys("a")
}

func TestCopyIsWrittenAgainAfterATruncation(t *testing.T) {
	s := memberWithLogs(t, "znode")
	require.NoError(s, s.recover())
	defer s.stop()
	require.NoError(s, s.h.TruncateLog(s.r.Replica.Applied()-1))
	require.NoError(s, s.h.MarkLogged())
	mark, markErr := os.ReadFile(s.path(markName))
	copied, copyErr := os.ReadFile(s.path(loggedCopyName))
	require.NoError(s, errors.Join(markErr, copyErr))
	if string(copied) != string(mark) {
		t.Errorf("the copy has %q, want %q", copied, mark)
	}
}

func TestCopyOfLoggedIsOutOfDateAfterAnOlderRelease(t *testing.T) {
	t.Run("in the same epoch", func(t *testing.T) {
		s := memberWithLogs(t)
		s.remove("log*")
		s.requireKeys("a")
	})
	t.Run("in a later epoch", func(t *testing.T) {
		s := memberWithLogs(t, "znode")
		s.remove("log*")
		require.NoError(s, os.WriteFile(s.path("acceptedEpoch"), []byte("1"), 0o600))
		require.NoError(s, os.WriteFile(s.path("currentEpoch"), []byte("1"), 0o600))
		s.requireKeys("a")
	})
	t.Run("with forceSync=no", func(t *testing.T) {
		s := memberWithLogs(t)
		s.options = func(o *storage.Options) { o.NoSync = true }
		require.NoError(s, s.recover())
		require.NoError(s, s.h.MarkLogged())
		s.stop()
		s.remove("log*")
		s.requireKeys("a")
	})
}
