package server

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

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
