package discovery

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/recipes"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// TestObserver adds a zebu server to an ensemble of Apache ZooKeeper as an observer. It must find
// the services that have registered before, and without a leader answer only stale queries.
func TestObserver(t *testing.T) {
	t.Parallel()
	apache := peertest.Apache39(t)
	z := &zebu{}
	e := peertest.NewEmptyEnsemble(t, "initLimit=20", "syncLimit=10")
	e.OmitClientAddrs = true
	e.AddServer(apache)
	e.AddServer(apache)
	observer := e.AddServer(peertest.Zebu(t))
	observer.Observer, observer.Lines = true, append(z.settings(t), "peerType=observer")
	e.Start(1, 2)
	client, err := recipes.Connect([]string{e.Member(1).Addr()}, recipes.Options{})
	require.NoError(t, err)
	defer client.Close() // before the servers stop
	r := recipes.NewRegistry(client, "/services", recipes.CuratorServices)
	register(t, r, recipes.Instance{Service: "web", ID: "a", Address: "192.0.2.1", Port: 80})
	e.Start(observer.ID)
	c := z.consul(t)
	// expect waits until the observer knows n instances.
	expect := func(n int, leader bool) {
		t.Helper()
		wait.NoError(t, "the health of the service", func() error {
			options := &api.QueryOptions{AllowStale: !leader}
			found, meta, err := c.Health().Service("web", "", true, options)
			if err == nil && (len(found) != n || meta.KnownLeader != leader) {
				err = fmt.Errorf("%d instances instead of %d, %+v", len(found), n, meta)
			}
			return err
		})
	}
	expect(1, true)
	_, meta, err := c.Health().Service("web", "", true, nil)
	require.NoError(t, err)
	register(t, r, recipes.Instance{Service: "web", ID: "b", Address: "192.0.2.2", Port: 80})
	if found, _, err := c.Health().Service("web", "", true, &api.QueryOptions{WaitIndex: meta.LastIndex, WaitTime: limit}); err != nil || len(found) != 2 {
		t.Errorf("after a change: %d instances, %v; want 2", len(found), err)
	}
	// The observer gets this change during its synchronisation with the leader.
	e.Kill(observer.ID)
	missed := register(t, r, recipes.Instance{Service: "web", ID: "c", Address: "192.0.2.3", Port: 80})
	e.Launch(observer.ID)
	c = z.consul(t)
	expect(3, true)
	require.NoError(t, missed.Unregister(t.Context()))
	expect(2, true)
	e.Kill(2)
	wait.Until(t, "a query without stale fails", func() bool {
		_, _, err := c.Health().Service("web", "", true, nil)
		return err != nil && strings.Contains(err.Error(), "No cluster leader")
	})
	expect(2, false)
	t.Run("dig", func(t *testing.T) {
		dig := peertest.Program(t, "dig", "bind9-dnsutils")
		out, err := exec.Command(dig, "@127.0.0.1", "-p", fmt.Sprint(z.dns), "+short", "web.service.consul").CombinedOutput()
		require.NoError(t, err, "without a leader: %s", out)
		assert.Equal(t, 2, strings.Count(string(out), "192.0.2."), "without a leader: %s", out)
	})
	e.Launch(2)
	expect(2, true)
}
