package state

import (
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/replica"
)

func TestReaderGivesUpWhenAStallBegins(t *testing.T) {
	s := New(replica.New(replica.Options{}))
	var checks atomic.Int32
	s.Stalled = func() bool { return checks.Add(1) > 1 }
	s.Lock()
	require.Nil(t, s.RLockUnlessStalled(), "a reader that was waiting")
	require.Nil(t, s.RLockUnlessStalled(), "a reader that arrives later")
	s.Unlock()
	s.Lock() // neither has kept the lock

	s.Stalled = func() bool {
		if checks.Add(1) == 4 {
			s.Unlock()
		}
		return false
	}
	require.NotNil(t, s.RLockUnlessStalled(), "a reader of a busy server")
	s.RUnlock()
}
