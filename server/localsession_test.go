package server

import (
	"context"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// The loop upgrades a local session without the state lock. The race detector fails this test if a
// report reads the local sessions meanwhile.
func TestReportsWhileLocalSessionsAreUpgraded(t *testing.T) {
	t.Parallel()
	_, follower, _ := startHangingEnsemble(t,
		"localSessionsEnabled=true", "localSessionsUpgradingEnabled=true")
	localSessions := func() int { return follower.Server.Server().LocalSessions }
	var all []*zktest.Client
	for range 20 {
		all = append(all, connectFor(t, follower, 60_000))
	}
	wait.Until(t, "all local sessions", func() bool { return localSessions() == len(all) })

	var reports sync.WaitGroup
	defer reports.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	reports.Go(func() {
		for ctx.Err() == nil {
			localSessions()
		}
	})
	for _, c := range all {
		c.Must(1, proto.OpCreate, zktest.Create("/e", proto.EphemeralSequential))
	}
	assert.Zero(t, localSessions(), "local sessions after all were upgraded")
}
