package ensemble

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/sleep"
	"zebu/proto"
	"zebu/test/harness/level"
	"zebu/test/harness/peertest"
	"zebu/test/harness/tcpproxy"
	"zebu/test/harness/wait"
)

// distantPort returns a port that leads to another one, with round trips of 60 ms.
func distantPort(t *testing.T, port *atomic.Int64) int {
	return tcpproxy.Start(t, func(ctx context.Context, client net.Conn) {
		if server, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", port.Load())); err == nil {
			go copyLate(ctx, server, client)
			copyLate(ctx, client, server)
		}
	}).Port()
}

func copyLate(ctx context.Context, to, from net.Conn) {
	type part struct {
		data []byte
		due  time.Time
	}
	parts := make(chan part, 10_000)
	go func() {
		defer close(parts)
		buf := make([]byte, 64<<10)
		for n, err := from.Read(buf); err == nil; n, err = from.Read(buf) {
			parts <- part{slices.Clone(buf[:n]), time.Now().Add(30 * time.Millisecond)}
		}
	}()
	defer to.Close()
	for p := range parts {
		sleep.For(ctx, time.Until(p.due))
		to.Write(p.data)
	}
}

// distantEnsemble returns three servers, of which the last is far away.
func distantEnsemble(t *testing.T, priority int) *peertest.Ensemble {
	// The proxies start first, so that they outlive the checks at the end of the ensemble.
	var quorum, election [4]atomic.Int64
	var distant [4]peertest.ProxyPorts
	for id := 1; id <= 3; id++ {
		distant[id].Quorum = distantPort(t, &quorum[id])
		distant[id].Election = distantPort(t, &election[id])
	}
	e := peertest.NewEnsemble(t, "zebu", "zebu", "zebu")
	e.Member(1).Lines = []string{fmt.Sprint("zebu.leaderPriority=", priority)}
	for _, m := range e.Members {
		quorum[m.ID].Store(int64(m.QuorumPort))
		election[m.ID].Store(int64(m.ElectionPort))
		if m.ID != 3 {
			m.Proxies[3], e.Member(3).Proxies[m.ID] = distant[3], distant[m.ID]
		}
	}
	return e
}

// underDistantLeader also returns a client at server 1, which never connects again.
func underDistantLeader(t *testing.T, priority int) (*peertest.Ensemble, *peertest.RawClient) {
	e := distantEnsemble(t, priority)
	e.StartWithLeader(3)
	c, err := peertest.ConnectRaw(e.Member(1).Addr(), peertest.RecoveryLimit)
	require.NoError(t, err)
	return e, c
}

// TestPreferredLeader logs the latency of writes with a distant leader, and with a near one.
func TestPreferredLeader(t *testing.T) {
	level.NeedLong(t)
	zebu := func(e *peertest.Ensemble, args ...string) string {
		args = append(args, "--server", e.Member(3).Addr())
		out, err := exec.Command(peertest.Zebu(t).Binary, args...).CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}
	times := map[string][]time.Duration{}
	write := func(leader string, c *peertest.RawClient) {
		began := time.Now()
		_, err := c.MustCall(proto.OpSetData, &proto.SetDataRequest{Path: "/", Version: -1})
		require.NoError(t, err, leader)
		times[leader] = append(times[leader], time.Since(began))
	}
	byHand, ofByHand := underDistantLeader(t, 0)
	zebu(byHand, "move-leader", "--to", "1")
	e, c := underDistantLeader(t, 20)
	began := time.Now()
	const settleTime = 30 * time.Second
	wait.Within(t, settleTime+peertest.RecoveryLimit, "server 1 to lead", func() error {
		write("distant", c)
		write("warming up", ofByHand)
		if mode := peertest.WordField(e.Member(1).Addr(), "srvr", "Mode: "); mode != "leader" {
			return fmt.Errorf("its mode is %q", mode)
		}
		return nil
	})
	t.Logf("server 1 leads after %v", time.Since(began))
	e.AwaitServing(1, 2, 3)
	for range 3000 {
		write("preferred", c)
		write("placed by hand", ofByHand)
	}
	for _, leader := range []string{"distant", "preferred", "placed by hand"} {
		slices.Sort(times[leader])
		t.Logf("the median write, leader %s: %v", leader, times[leader][len(times[leader])/2])
	}
	assert.Contains(t, zebu(e, "status"), "Priorities: server 1 has 20\n")
	assert.NotContains(t, zebu(byHand, "status"), "Priorities")
	events := zebu(e, "events")
	assert.Contains(t, events, "server 1 does not lead: it must first be in sync for 30 s")
	assert.Contains(t, events, "to a server with a higher priority")
}

// A proxy accepts a follower's connection even if the winner has not opened its port yet.
func TestElectionThroughDistantProxies(t *testing.T) {
	t.Parallel()
	e := distantEnsemble(t, 0)
	e.Start(1, 3)
	e.Start(2)
}
