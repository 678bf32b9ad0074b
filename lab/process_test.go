package lab

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
)

// A paused process does nothing. Afterwards it receives all that was sent to it.
func TestPauseSuspendsProcess(t *testing.T) {
	for _, p := range allNames() {
		r := executeText(t, p, 1, "duration 400ms\nwriters 3 every 20ms spread\n"+
			"at 100ms pause leader for 100ms\nat 150ms pause leader for 150ms")
		for _, e := range r.Events {
			acts := slices.Contains([]Kind{Send, Recv, Propose, Commit, Fsync}, e.Kind)
			during := e.At > 100*Millisecond && e.At < 300*Millisecond
			assert.False(t, e.Server == 3 && acts && during, "%s: %+v", p, e)
			assert.NotEqual(t, Lost, e.Kind, p)
		}
		assert.Zero(t, r.Measures.Leaders, p)
		assert.InDelta(t, 200e3, float64(r.Measures.Unavailable), 25e3, p)
	}
}

func TestLongPauseCausesElection(t *testing.T) {
	for _, p := range allNames() {
		r := executeText(t, p, 1, "duration 4s\ntune zookeeper tickTime=200\nservers 4\n"+
			"writers 1 every 200ms\nat 0s pause leader for 3s")
		assert.Equal(t, 1, r.Measures.Leaders, p)
		assert.Zero(t, r.Measures.Undetected, p)
	}
}

func TestCrashEndsPause(t *testing.T) {
	r := executeText(t, ZAB, 1, "duration 1s\nwriters 1 every 20ms\nat 0s call follower 1 f\n"+
		"at 0s pause f for 10s\nat 100ms crash f\nat 200ms start f")
	assert.Equal(t, 1, r.Measures.Diffs+r.Measures.Snaps, "the new process has joined")
}

// Raft and zebu transfer the leadership before they exit, and ZooKeeper does not.
func TestGracefulRestart(t *testing.T) {
	for p, transfers := range map[string]bool{Etcd: true, Raft: true, Zebu: true, ZooKeeper: false} {
		r := executeText(t, p, 1, "duration 2s\nat 0s restart leader for 500ms")
		at := func(k Kind) Micros {
			return r.Events[slices.IndexFunc(r.Events, func(e Event) bool { return e.Kind == k })].At
		}
		assert.Equal(t, 500*Millisecond, at(Restart)-at(Crash), p)
		assert.Equal(t, transfers, at(Crash) < exitDelay, p)
		assert.Zero(t, r.Measures.Undetected, p)
		assert.Equal(t, transfers, r.Measures.TimeToLeader < 50*Millisecond, p)
		assert.Equal(t, 1, r.Measures.Leaders, p)
	}
}
