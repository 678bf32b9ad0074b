package doctor

import (
	"context"
	"fmt"
	"net"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/cmd/zebu/internal/connect"
	"zebu/internal/client"
	"zebu/internal/monitor/memberinfo"
	"zebu/proto"
	"zebu/test/harness/level"
	"zebu/test/harness/peertest"
	"zebu/test/harness/tooltest"
)

func TestMain(m *testing.M) { os.Exit(peertest.RunTests(m)) }

// TestCollect reads the same facts from Apache ZooKeeper and from zebu.
func TestCollect(t *testing.T) {
	level.NeedAll(t)
	e := peertest.NewEnsemble(t, "3.9", "zebu")
	e.Start(1, 2)
	e.AwaitServing(1, 2)
	e.Digests.Poll() // the test can end before the first periodic poll
	owner := Collector{
		Dial:     new(net.Dialer).DialContext,
		Timeout:  time.Minute,
		MaxNodes: 100,
		Progress: func(int) {},
		Auth:     []connect.Auth{{Scheme: "digest", Credentials: "owner:secret"}},
	}
	session, err := owner.connect(t.Context(), e.Member(1).Addr())
	require.NoError(t, err)
	defer owner.close(t.Context(), session)
	for _, path := range []string{
		"/k", "/k/migration", "/k/brokers", "/k/brokers/ids", "/k/brokers/topics", "/private",
	} {
		n := client.Create{Path: path, ACL: client.OpenACL()}
		if path == "/private" {
			n.Data, n.ACL = make([]byte, 600<<10), []proto.ACL{{Perms: 31, ID: proto.ID{Scheme: "auth"}}}
		}
		_, _, err := session.Create(t.Context(), n)
		require.NoError(t, err)
	}
	anonymous, limited, wrong := owner, owner, owner
	anonymous.Auth, limited.MaxNodes, wrong.Auth = nil, 3, []connect.Auth{{Scheme: "none", Credentials: "x"}}
	for id := 1; id <= 2; id++ {
		addr := e.Member(id).Addr()
		target, err := (&connect.Options{Servers: []string{addr}, Only: true, Timeout: time.Minute}).Target()
		require.NoError(t, err)
		members := target.Find(t.Context())
		collect := func(c Collector) *State {
			state := &State{Named: 1, Servers: []*Server{{Addr: addr}}, Members: members, Target: target}
			c.Collect(t.Context(), state)
			return state
		}
		state := collect(owner)
		s := state.Servers[0]
		assert.Empty(t, s.failures, "server %d", id)
		assert.Equal(t, "1,2", s.voterIDs(), "server %d", id)
		assert.Equal(t, "200", s.settings["tickTime"], "server %d", id)
		assert.NotZero(t, s.metric("cnt_fsynctime"), "server %d", id)
		assert.NotZero(t, s.connections["127.0.0.1"], "server %d", id)
		assert.Equal(t, 10, state.Nodes(), "server %d", id)
		if s.clock == nil || s.clock.min > maxClockDifference || s.clock.max < -maxClockDifference {
			t.Errorf("server %d has this machine's clock, but the offset is %+v", id, s.clock)
		}
		requireFinding(t, state, largeData, "/private has 600 KiB")
		requireFinding(t, state, kafkaMigrating, "at /k ")
		requireFinding(t, collect(anonymous), treeDenied, "1 of the nodes")
		requireFinding(t, collect(limited), treeTooLarge, "limit of 3")
		requireFinding(t, collect(wrong), notRead, "session")
	}
}

// Few watches cannot be a finding, and a list of many blocks the server's writes.
func TestWatchesAreListedOnlyIfUsefulAndCheap(t *testing.T) {
	for _, c := range []struct {
		watches                 int
		allowed, listed, failed bool
	}{
		{watches: maxWatchers - 1, allowed: true},
		{watches: maxWatchers, allowed: true, listed: true},
		{watches: maxWatchers, failed: true},
		{watches: maxListedWatches, allowed: true, listed: true},
		{watches: maxListedWatches + 1, allowed: true, failed: true},
	} {
		words := tooltest.Words{
			"mntr": fmt.Sprintf("zk_watch_count\t%d\n", c.watches),
			"conf": "tickTime=2000\n",
		}
		if c.allowed {
			words["wchp"] = "/a\n\t0x1\n"
		}
		s := &Server{Addr: tooltest.FakeServer(t, words)}
		target, err := (&connect.Options{Servers: []string{s.Addr}, Timeout: time.Minute}).Target()
		require.NoError(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
			if s.settings != nil { // only the session follows conf, and this server has none
				cancel()
			}
			return target.Dial(ctx, network, addr)
		}
		collector := Collector{Dial: dial, Timeout: time.Minute}
		collector.collectServer(ctx, &State{Target: target}, s)
		cancel()
		assert.Equal(t, c.listed, len(s.watchers) > 0, "%+v", c)
		assert.Equal(t, c.failed, s.failures[watchChecks] != nil, "%+v", c)
	}
}

func TestServerThatSendsNoTimeHasNoClockOffset(t *testing.T) {
	addr := tooltest.FakeServer(t, tooltest.Words{memberinfo.Word: "{}"})
	c := Collector{Dial: new(net.Dialer).DialContext, Timeout: time.Minute}
	assert.Nil(t, c.askRoster(t.Context(), &Server{Addr: addr, Version: "zebu 0.9.0"}))
}
