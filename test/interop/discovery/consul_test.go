package discovery

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/recipes"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

func TestConsulClient(t *testing.T) {
	z := start(t)
	c := z.consul(t)
	curator := z.registry(t, "/services", recipes.CuratorServices)
	register(t, curator, recipes.Instance{Service: "web", ID: "a", Address: "192.0.2.1", Port: 80, Payload: []byte(`{"metadata":{"blue":"","version":"2"}}`)})
	register(t, curator, recipes.Instance{Service: "web", ID: "b", Address: "192.0.2.2", Port: 80, Disabled: true})
	register(t, z.registry(t, "/dubbo", recipes.DubboServices), recipes.Instance{Service: "org.apache.Demo", Address: "192.0.2.3", Port: 20880, Params: map[string]string{"group": "g"}})

	names, meta, err := c.Catalog().Services(nil)
	require.NoError(t, err)
	assert.Len(t, names, 2)
	assert.Equal(t, []string{"blue", "version=2"}, names["web"])
	assert.Equal(t, []string{"group=g"}, names["org.apache.Demo"])
	assert.True(t, meta.KnownLeader)
	all, _, err := c.Catalog().Service("web", "", nil)
	require.NoError(t, err)
	require.Len(t, all, 2)
	assert.Equal(t, "192.0.2.1", all[0].ServiceAddress)
	assert.Equal(t, 80, all[0].ServicePort)
	assert.Equal(t, "2", all[0].ServiceMeta["version"])
	healthy, meta, err := c.Health().ServiceMultipleTags("web", []string{"blue", "version=2"}, true, nil)
	if err != nil || len(healthy) != 1 || healthy[0].Service.ID != "a" || healthy[0].Checks.AggregatedStatus() != api.HealthPassing {
		t.Fatalf("healthy instances %+v, %v; want only a, passing", healthy, err)
	}
	if checks, _, err := c.Health().State(api.HealthCritical, nil); err != nil || len(checks) != 1 || checks[0].ServiceID != "b" {
		t.Errorf("critical checks %+v, %v; want only that of b", checks, err)
	}
	if checks, _, err := c.Health().Checks("web", nil); err != nil || len(checks) != 2 {
		t.Errorf("checks %+v, %v; want 2", checks, err)
	}
	if dcs, err := c.Catalog().Datacenters(); err != nil || !slices.Equal(dcs, []string{"dc1"}) {
		t.Errorf("datacenters %v, %v; want dc1", dcs, err)
	}
	if leader, err := c.Status().Leader(); err != nil || leader != z.Addr {
		t.Errorf("leader %q, %v; want %q", leader, err, z.Addr)
	}
	if self, err := c.Agent().Self(); err != nil || self["Config"]["Datacenter"] != "dc1" {
		t.Errorf("self %v, %v; want the datacenter dc1", self, err)
	}
	pair, _, err := c.KV().Get("key", nil)
	assert.ErrorContains(t, err, "501", "a key: %v", pair)
	_, _, err = c.Catalog().Service("web", "", &api.QueryOptions{Filter: `ServicePort == 81`})
	assert.Error(t, err, "a filter has been ignored")
	all, _, err = c.Catalog().Service("web", "", &api.QueryOptions{RequireConsistent: true})
	require.NoError(t, err, "a consistent read")
	assert.Len(t, all, 2, "a consistent read")

	// A blocking query ends when the service changes, and not when another one does.
	type result struct {
		entries []*api.ServiceEntry
		meta    *api.QueryMeta
		err     error
	}
	changed := make(chan result, 1)
	go func() {
		entries, meta, err := c.Health().Service("web", "", true, &api.QueryOptions{WaitIndex: meta.LastIndex, WaitTime: time.Minute})
		changed <- result{entries, meta, err}
	}()
	register(t, curator, recipes.Instance{Service: "other", ID: "a", Address: "192.0.2.1", Port: 81})
	register(t, curator, recipes.Instance{Service: "web", ID: "c", Address: "192.0.2.4", Port: 80})
	if r := <-changed; r.err != nil || len(r.entries) != 2 || r.meta.LastIndex <= meta.LastIndex {
		t.Errorf("after a change: %+v, want 2 entries at an index above %d", r, meta.LastIndex)
	}
}

// TestCurator registers an instance with Apache Curator.
func TestCurator(t *testing.T) {
	t.Parallel()
	jars, err := peers.CuratorJars(t.Context())
	peertest.RequirePeer(t, err)
	z := start(t)
	classPath := peertest.CompileJava(t, "../recipes/RecipesDriver.java", peers.ClassPath(jars))
	cmd := exec.CommandContext(t.Context(), "java", "-Xmx128m", "-XX:+UseSerialGC", "-cp", classPath, "RecipesDriver", z.Addr)
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	fmt.Fprintln(in, "register /services web 1 192.0.2.7 8080")
	c := z.consul(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*limit)
	defer cancel()
	after := func(m *api.QueryMeta) *api.QueryOptions {
		return (&api.QueryOptions{WaitIndex: m.LastIndex, WaitTime: limit}).WithContext(ctx)
	}
	instances, meta, err := c.Catalog().Service("web", "", nil)
	for err == nil && len(instances) == 0 {
		instances, meta, err = c.Catalog().Service("web", "", after(meta))
	}
	require.NoError(t, err)
	assert.Equal(t, "192.0.2.7", instances[0].ServiceAddress)
	assert.Equal(t, 8080, instances[0].ServicePort)
	assert.Equal(t, 7, instances[0].ServiceWeights.Passing)
	in.Close() // the program ends, and its session stays until it expires
	_ = cmd.Wait()
	for err == nil && len(instances) > 0 {
		instances, meta, err = c.Catalog().Service("web", "", after(meta))
	}
	assert.NoError(t, err)
}
