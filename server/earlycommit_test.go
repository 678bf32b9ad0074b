package server

import (
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"zebu/internal/data/backup"
	"zebu/internal/dev/memnet"
	"zebu/proto"
	"zebu/server/internal/zktest"
)

// The in-memory network has no measurable round trip, so auto means off.
func TestEarlyCommitFollowsItsSetting(t *testing.T) {
	for setting, want := range map[string]int64{"true": 1, "auto": 0, "false": 0} {
		memnet.Run(t, setting, func(t *testing.T) {
			_, a, b := startHangingEnsemble(t, "zebu.earlyCommit="+setting)
			c := newClient(t, a.Server)
			before := a.env.Metrics.EarlyCommits.Count()
			resume := a.disk.Close(t)
			b.disk.Close(t)
			c.Send(zktest.Request(1, proto.OpCreate, zktest.Create("/n", proto.Persistent)))
			time.Sleep(time.Millisecond) // the leader logs the write
			resume()
			c.Reply()
			time.Sleep(time.Millisecond) // the metric is updated after the reply
			assert.Equal(t, want, a.env.Metrics.EarlyCommits.Count()-before, "early commits")
		})
	}
}

// The leader cannot tell a follower with a slow disk from one whose ACK is on its way.
func TestBackupOfTheLeaderHasAllEarlyCommits(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		leader, a, b := startHangingEnsemble(t, "zebu.earlyCommit=true")
		c := newClient(t, a.Server)
		resume := a.disk.Close(t)
		b.disk.Close(t)
		c.Send(zktest.Request(1, proto.OpCreate, zktest.Create("/n", proto.Persistent)))
		time.Sleep(10 * time.Millisecond) // the leader logs the write
		done := make(chan error, 1)
		go func() {
			r := &backup.Request{Authorize: func() error { return nil }}
			done <- leader.SendSnapshot(t.Context(), r, backup.NewWriter(io.Discard))
		}()
		time.Sleep(50 * time.Millisecond)
		if assert.Empty(t, done, "the backup is complete before the commit") {
			resume()
			assert.NoError(t, <-done)
		}
	})
}
