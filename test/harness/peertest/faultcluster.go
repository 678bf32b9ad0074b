package peertest

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"zebu/test/harness/wait"
)

// The ticks are short, so that servers detect failures soon. A leader without a quorum steps down
// after faultSyncLimit ticks.
const (
	faultTick      = 200 * time.Millisecond
	faultSyncLimit = 5
)

// RecoveryLimit limits the time until an ensemble serves again after a fault.
const RecoveryLimit = 30 * time.Second

// AwaitRecovery waits until cond is true, which must happen within [RecoveryLimit].
func AwaitRecovery(t *testing.T, what string, cond func() bool) {
	t.Helper()
	wait.Within(t, RecoveryLimit, what, func() error {
		if !cond() {
			return errors.New("it did not happen")
		}
		return nil
	})
}

// FaultCluster is an [Ensemble] of zebu servers that tests kill, suspend and disconnect. It must
// recover within [RecoveryLimit].
type FaultCluster struct {
	t        *testing.T
	ensemble *Ensemble
	Members  []*Member
}

// NewFaultCluster starts n servers in a network, or on 127.0.0.1 if network is nil. The lines
// are added to every zoo.cfg, and replace those with the same key.
func NewFaultCluster(
	t *testing.T, n int, network *NamespaceNetwork, lines ...string,
) *FaultCluster {
	t.Helper()
	e := NewEmptyEnsemble(t,
		fmt.Sprint("tickTime=", faultTick.Milliseconds()), fmt.Sprint("syncLimit=", faultSyncLimit),
		"initLimit=20", "maxSessionTimeout=60000", "snapCount=2000")
	e.Lines = append(e.Lines, lines...)
	e.OmitClientAddrs = true
	for range n {
		m := e.AddServer(Zebu(t))
		if network != nil {
			network.Attach(m)
		}
	}
	c := &FaultCluster{t: t, ensemble: e, Members: e.Members}
	for _, m := range c.Members {
		c.Start(m)
	}
	c.AwaitServing(c.Members...)
	return c
}

// Start starts a member with its existing data. It does not wait until the member serves.
func (c *FaultCluster) Start(m *Member) {
	c.t.Helper()
	c.ensemble.Launch(m.ID)
}

// Kill kills members at the same time with SIGKILL and waits until they have ended.
func (c *FaultCluster) Kill(members ...*Member) {
	for _, m := range members {
		_ = m.Server.Signal(os.Kill) // fails only if the process has ended
	}
	for _, m := range members {
		<-m.Server.Done()
	}
}

// Signal sends a signal to a member.
func (c *FaultCluster) Signal(m *Member, s os.Signal) {
	c.t.Helper()
	if err := m.Server.Signal(s); err != nil {
		c.t.Fatal(err)
	}
}

// Leader waits for a leader among the given members, or among all.
func (c *FaultCluster) Leader(among ...*Member) *Member {
	c.t.Helper()
	return c.ensemble.AwaitLeader(RecoveryLimit, among...)
}

// Others returns all members except the given ones.
func (c *FaultCluster) Others(not ...*Member) (others []*Member) {
	for _, m := range c.Members {
		if !slices.Contains(not, m) {
			others = append(others, m)
		}
	}
	return others
}

// AwaitServing waits until members lead or follow.
func (c *FaultCluster) AwaitServing(members ...*Member) {
	c.t.Helper()
	for _, m := range members {
		AwaitRecovery(c.t, fmt.Sprintf("service from member %d", m.ID), func() bool {
			mode := m.Mode()
			return mode == "leader" || mode == "follower"
		})
	}
}

// Addrs returns the addresses of all members for clients.
func (c *FaultCluster) Addrs() []string { return c.ensemble.Addrs() }
