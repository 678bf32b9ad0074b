package doctor

import (
	"net"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/cmd/zebu/internal/connect"
	"zebu/internal/client"
	"zebu/proto"
	"zebu/test/harness/level"
	"zebu/test/harness/peertest"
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
