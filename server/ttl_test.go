package server

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest/observer"

	"zebu/conf"
	"zebu/proto"
	"zebu/test/harness/memnet"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
	"zebu/test/harness/zoocfg"
)

// memberConfig returns the configuration of an ensemble with one server.
func memberConfig(t *testing.T) *conf.Config {
	t.Helper()
	base := memnet.Ports(t, 3)
	dir := t.TempDir()
	text := fmt.Sprintf(productionTimeouts+
		"dataDir=%s\nclientPort=%d\nclientPortAddress=127.0.0.1\n"+
		"maxSessionTimeout=120000\n4lw.commands.whitelist=*\nadmin.enableServer=false\nstandaloneEnabled=false\nserver.1=127.0.0.1:%d:%d\n",
		dir, base, base+1, base+2)
	return zoocfg.LoadMember(t, dir, 1, text)
}

// TestTTLNodesAreKeptWithoutExtendedTypes starts a server once without extendedTypesEnabled. The
// TTL nodes must remain. ZooKeeper deletes them, because it takes their owner for a session that
// has ended.
func TestTTLNodesAreKeptWithoutExtendedTypes(t *testing.T) {
	t.Parallel()
	for name, config := range map[string]func(*testing.T) *conf.Config{
		"standalone": standaloneConfig,
		"member":     memberConfig,
	} {
		memnet.Run(t, name, func(t *testing.T) {
			cfg := config(t)
			start := func(extended bool) (*zktest.Client, *observer.ObservedLogs, func() error) {
				cfg.Tree.ExtendedTypes = extended
				log, logs := zktest.Observed(t)
				s, stop := startWith(t, Options{Config: cfg, Log: log})
				return newClient(t, s), logs, stop
			}
			exists := func(r *zktest.Client, path string) bool {
				code, _ := r.Call(9, proto.OpExists, zktest.Read(path, false))
				return code == proto.OK
			}
			r, _, stop := start(true)
			for path, ttl := range map[string]int64{"/hour": 3_600_000, "/moment": 1} {
				r.Must(1, proto.OpCreateTTL, &proto.CreateTTLRequest{Path: path, ACL: zktest.OpenACL, Flags: proto.PersistentTTL, TTL: ttl})
			}
			require.NoError(t, stop())

			r, logs, stop := start(false)
			if !exists(r, "/hour") || !exists(r, "/moment") {
				t.Fatal("TTL nodes are gone")
			}
			warning := logs.FilterFieldKey("nodes").All()
			require.Len(t, warning, 1)
			assert.Equal(t, int64(2), warning[0].ContextMap()["nodes"])
			assert.Contains(t, warning[0].Message, "extendedTypesEnabled")
			require.NoError(t, stop())

			cfg.Tree.ContainerCheck = 50 * time.Millisecond
			r, logs, _ = start(true)
			wait.Until(t, "the node whose time is over is removed", func() bool { return !exists(r, "/moment") })
			assert.True(t, exists(r, "/hour"), "the other one is removed too")
			assert.Zero(t, logs.FilterFieldKey("nodes").Len(), "warnings about nodes")
		})
	}
}

// TestShortCheckInterval checks that TTL nodes are removed soon after their time if checkIntervalMs
// is short, even if tickTime is long.
func TestShortCheckInterval(t *testing.T) {
	t.Parallel()
	for name, config := range map[string]func(*testing.T) *conf.Config{
		"standalone": standaloneConfig,
		"member":     memberConfig,
	} {
		memnet.Run(t, name, func(t *testing.T) {
			cfg := config(t)
			cfg.Tree.ExtendedTypes = true
			cfg.Log.ForceSync = false
			cfg.TickTime, cfg.Tree.ContainerCheck = 2000, 10*time.Millisecond
			s, _ := startServer(t, cfg)
			r := newClient(t, s)
			create := &proto.CreateTTLRequest{Path: "/n", ACL: zktest.OpenACL, Flags: proto.PersistentTTL, TTL: 1}
			// Sessions are checked every 500 ms. At that rate, four removals need at least 1.5 s.
			start := time.Now()
			for range 4 {
				r.Must(1, proto.OpCreateTTL, create)
				wait.Until(t, "the node is removed", func() bool { return !s.exists("/n") })
			}
			assert.Less(t, time.Since(start), time.Second)
		})
	}
}
