package discovery

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/consul"
	"github.com/prometheus/prometheus/discovery/targetgroup"
	"github.com/stretchr/testify/require"

	"zebu/recipes"
)

// TestConsulSD runs the consul_sd of Prometheus, which Debian's Prometheus does not have.
func TestConsulSD(t *testing.T) {
	z := start(t)
	r := z.registry(t, "/services", recipes.CuratorServices)
	register(t, r, recipes.Instance{Service: "web", ID: "a", Address: "192.0.2.1", Port: 80, Payload: []byte(`{"metadata":{"blue":""}}`)})

	conf := consul.DefaultSDConfig
	conf.Server, conf.RefreshInterval = fmt.Sprintf("127.0.0.1:%d", z.http), model.Duration(10*time.Millisecond)
	registry := prometheus.NewRegistry()
	metrics := conf.NewDiscovererMetrics(registry, discovery.NewRefreshMetrics(registry))
	d, err := conf.NewDiscoverer(discovery.DiscovererOptions{Metrics: metrics})
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	updates := make(chan []*targetgroup.Group)
	var running sync.WaitGroup
	running.Go(func() { d.Run(ctx, updates) })
	defer running.Wait()
	defer cancel()

	targets := map[string]string{} // by service
	// expect waits until there are exactly these targets.
	expect := func(want string) {
		t.Helper()
		for fmt.Sprint(targets) != want {
			select {
			case groups := <-updates:
				for _, g := range groups {
					var list []string
					for _, target := range g.Targets {
						list = append(list, string(target[model.AddressLabel]+target["__meta_consul_tags"]))
					}
					targets[g.Source] = strings.Join(list, " ")
					if len(list) == 0 {
						delete(targets, g.Source)
					}
				}
			case <-ctx.Done():
				t.Fatalf("%v instead of %s", targets, want)
			}
		}
	}
	expect("map[web:192.0.2.1:80,blue,]")
	register(t, r, recipes.Instance{Service: "web", ID: "b", Address: "192.0.2.2", Port: 80})
	g := register(t, r, recipes.Instance{Service: "db", ID: "a", Address: "192.0.2.3", Port: 5432})
	expect("map[db:192.0.2.3:5432,, web:192.0.2.1:80,blue, 192.0.2.2:80,,]")
	require.NoError(t, g.Unregister(t.Context()))
	expect("map[web:192.0.2.1:80,blue, 192.0.2.2:80,,]")
}
