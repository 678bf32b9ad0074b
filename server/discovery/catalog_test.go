package discovery

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/proto"
	"zebu/test/harness/level"
)

var allPlaces = []Place{{"curator", "/services"}, {"dubbo", "/dubbo"}, {"serverset", "/twitter/sets"}, {"nerve", "/nerve"}}

// content returns everything that clients can see of a catalog, with or without the indexes.
func content(c *Catalog, indexes bool) map[string]string {
	all := map[string]string{}
	add := func(key string, index proto.Zxid, rest ...any) {
		if indexes {
			rest = append(rest, index)
		}
		all[key] = fmt.Sprint(rest...)
	}
	services, index := c.all()
	add("all", index)
	for _, s := range services {
		_, index := c.service(s.Name)
		add("service "+s.Name, index, slices.Collect(deref(s.Instances)))
		if !slices.Contains(c.byLowerName[strings.ToLower(s.Name)], s.Name) {
			all["folded "+s.Name] = "missing"
		}
	}
	_, index = c.service("missing")
	add("missing", index, c.invalid, len(c.byLowerName), c.parents)
	return all
}

// TestCatalogFollowsTheTree changes a tree at random. A catalog that follows the changes must be
// equal to one that reads the tree again, and the index of a service must grow with each change.
// The indexes can differ only after changes of access control lists.
func TestCatalogFollowsTheTree(t *testing.T) {
	steps := 1000
	if level.Short() {
		steps = 300
	}
	for _, acls := range []bool{false, true} {
		checkRandomChanges(t, acls, steps)
	}
}

func checkRandomChanges(t *testing.T, acls bool, steps int) {
	t.Helper()
	rng := rand.New(rand.NewPCG(1, 2))
	f := newTestTree(t)
	c, u := f.catalog(allPlaces...)
	paths := instancePaths()
	for step := range steps {
		before, indexes := map[string]string{}, map[string]proto.Zxid{}
		for _, s := range c.services {
			before[s.Name] = fmt.Sprint(slices.Collect(deref(s.Instances)))
			_, indexes[s.Name] = c.service(s.Name)
		}
		for range 1 + step%5/4 {
			change(f, rng, paths[rng.IntN(len(paths))], acls)
		}
		u.update()
		fresh, _, err := newCatalog(unchangedTree{f}, allPlaces, zap.NewNop())
		require.NoError(t, err)
		if got, want := content(c, !acls), content(fresh, !acls); !maps.Equal(got, want) {
			for key := range got {
				if got[key] == want[key] {
					delete(got, key)
					delete(want, key)
				}
			}
			t.Fatalf("step %d:\n%v\ninstead of\n%v", step, got, want)
		}
		for name, was := range before {
			s, index := c.service(name)
			if now := fmt.Sprint(slices.Collect(deref(s.Instances))); now != was && index <= indexes[name] && !acls {
				t.Fatalf("step %d: %s has changed from %s to %s, but its index from %d to %d", step, name, was, now, indexes[name], index)
			}
		}
	}
	assert.NotEmpty(t, c.services, "no services")
}

func instancePaths() (paths []string) {
	for n := range 3 {
		for i := range 4 {
			paths = append(paths, fmt.Sprintf("/services/web%d/i%d", n, i), fmt.Sprintf("/twitter/sets/prod/web%d/m%d", n, i), fmt.Sprintf("/nerve/web%d/services/m%d", n, i),
				fmt.Sprintf("/dubbo/org.web%d/providers/dubbo%%3A%%2F%%2F192.0.2.%d%%3A20880", n, i), fmt.Sprintf("/dubbo/org.web%d/configurators/x%d", n, i))
		}
		paths = append(paths, fmt.Sprintf("/twitter/sets/prod/web%d/vector_1", n),
			fmt.Sprintf("/dubbo/org.web%d/configurators/%s", n, url.QueryEscape("override://192.0.2.1:20880/x?weight=0")))
	}
	return paths
}

// randomRegistration returns a registration for a path, which sometimes cannot be read.
func randomRegistration(rng *rand.Rand, path string) string {
	port := fmt.Sprint(1 + rng.IntN(3))
	switch {
	case rng.IntN(10) == 0:
		return "{"
	case strings.Contains(path, "vector_"):
		return `{"vector":[{"select":"member=m` + port + `","weight":0.5}]}`
	case strings.HasPrefix(path, "/twitter"):
		return `{"serviceEndpoint":{"host":"192.0.2.9","port":` + port + `},"status":"ALIVE"}`
	case strings.HasPrefix(path, "/nerve"):
		return `{"host":"192.0.2.9","port":` + port + `}`
	}
	return curator("192.0.2.7", port)
}

func deref(all []*Instance) func(func(Instance) bool) {
	return func(yield func(Instance) bool) {
		for _, i := range all {
			value := *i
			value.source = nil // its address differs between catalogs
			if !yield(value) {
				return
			}
		}
	}
}

// change makes a random change at a path.
func change(f *testTree, rng *rand.Rand, path string, acls bool) {
	parent := path[:strings.LastIndexByte(path, '/')]
	switch op := rng.IntN(20); {
	case !f.exists(path):
		f.create(path, randomRegistration(rng, path))
	case op < 6:
		f.set(path, randomRegistration(rng, path))
	case op == 6 && acls:
		f.setACL(path, privateACL)
	case op == 7 && acls:
		f.setACL(parent, privateACL)
	case op < 11 && acls:
		f.setACL(path, openACL)
		f.setACL(parent, openACL)
	default:
		for f.remove(path); parent != ""; parent = parent[:strings.LastIndexByte(parent, '/')] {
			if f.tree.Lookup(parent).NumChildren() > 0 || rng.IntN(3) == 0 {
				break
			}
			f.remove(parent)
		}
	}
}

func TestManyInstances(t *testing.T) {
	f := newTestTree(t)
	const n = 5 * maxReads
	for i := range n {
		f.create(fmt.Sprintf("/services/web/%d", i), curator(fmt.Sprintf("192.0.%d.%d", i/256, i%256), "80"))
	}
	c, u := f.catalog(allPlaces[0])
	s, index := c.service("web")
	require.Len(t, s.Instances, n)
	require.Equal(t, f.zxid, index)
	f.remove("/services/web/7")
	f.create("/services/web/new", curator("192.0.2.1", "81"))
	u.update()
	s, _ = c.service("web")
	if len(s.Instances) != n || !slices.IsSortedFunc(s.Instances, (*Instance).compare) {
		t.Errorf("%d instances after a change, want %d in order", len(s.Instances), n)
	}
}

// A service that is registered in two places has the instances of both.
func TestSameNameInTwoPlaces(t *testing.T) {
	f := newTestTree(t)
	f.create("/services/web/a", curator("192.0.2.1", "80"))
	f.create("/old/web/b", curator("192.0.2.2", "80"))
	f.create("/old/web/c", curator("192.0.2.1", "80", `,"enabled":false`))
	c, u := f.catalog(allPlaces[0], Place{"curator", "/old"})
	s, _ := c.service("web")
	require.Len(t, s.Instances, 2)
	assert.False(t, s.Instances[0].Disabled)
	f.remove("/services/web/a")
	u.update()
	s, _ = c.service("web")
	require.Len(t, s.Instances, 2)
	assert.True(t, s.Instances[0].Disabled)
}

// The registration of another service must not move the index of a service in the same place.
func TestIndexIsThatOfTheService(t *testing.T) {
	f := newTestTree(t)
	f.create("/services/web/a", curator("192.0.2.1", "80"))
	c, u := f.catalog(allPlaces[0])
	_, before := c.service("web")
	f.create("/services/other/a", curator("192.0.2.1", "80"))
	f.set("/services/other/a", curator("192.0.2.1", "81"))
	u.update()
	if _, after := c.service("web"); after != before {
		t.Errorf("the index went from %d to %d", before, after)
	}
	f.set("/services/web/a", curator("192.0.2.1", "81"))
	u.update()
	if _, after := c.service("web"); after != f.zxid {
		t.Errorf("the index is %d after a change at %d", after, f.zxid)
	}
	_, missing := c.service("missing")
	assert.GreaterOrEqual(t, missing, proto.Zxid(1))
	assert.Less(t, missing, f.zxid)
}

func TestUnknownLayout(t *testing.T) {
	_, _, err := newCatalog(newTestTree(t), []Place{{"eureka", "/x"}}, zap.NewNop())
	assert.ErrorContains(t, err, "eureka")
}

func TestLayouts(t *testing.T) {
	no := map[string]string{}
	for _, c := range []struct {
		layout, name, data string
		want               Instance
	}{
		{"curator", "7", `{"name":"web","id":"7","address":"192.0.2.1","port":80,"sslPort":null,"payload":null,"registrationTimeUTC":1,"serviceType":"DYNAMIC","uriSpec":null}`,
			Instance{ID: "7", Address: "192.0.2.1", Port: 80, Weight: 100, Meta: no}},
		{"curator", "7", `{"id":"7","address":"h","sslPort":443,"enabled":false}`,
			Instance{ID: "7", Address: "h", Port: 443, Weight: 100, Disabled: true, Tags: []string{"sslPort=443"}, Meta: map[string]string{"sslPort": "443"}}},
		{"curator", "7", `{"id":"7","address":"192.0.2.1","port":80,"payload":{"@class":"org.springframework.cloud.zookeeper.discovery.ZookeeperInstance","id":"x","name":"web","weight":5,"metadata":{"traefik.enable":"true","blue":""}}}`,
			Instance{ID: "7", Address: "192.0.2.1", Port: 80, Weight: 5, Tags: []string{"blue", "traefik.enable=true"}, Meta: map[string]string{"traefik.enable": "true", "blue": ""}}},
		{"dubbo", "dubbo%3A%2F%2F192.0.2.1%3A20880%2Forg.Demo%3Fgroup%3Dg%26version%3D1.0%26weight%3D20%26application%3Dshop", "192.0.2.1",
			Instance{
				ID:      "dubbo://192.0.2.1:20880",
				Address: "192.0.2.1",
				Port:    20880,
				Weight:  20,
				Tags:    []string{"group=g", "version=1.0"},
				Meta:    map[string]string{"protocol": "dubbo", "group": "g", "version": "1.0", "application": "shop"},
			}},
		{"dubbo", "tri%3A%2F%2F%5B2001%3Adb8%3A%3A1%5D%3A50051%2Forg.Demo%3Fdisabled%3Dtrue", "",
			Instance{ID: "tri://[2001:db8::1]:50051", Address: "2001:db8::1", Port: 50051, Weight: 100, Disabled: true, Meta: map[string]string{"protocol": "tri"}}},
		{"serverset", "member_0000000001", `{"serviceEndpoint":{"host":"192.0.2.1","port":80},"additionalEndpoints":{},"status":"ALIVE","shard":0}`,
			Instance{ID: "member_0000000001", Address: "192.0.2.1", Port: 80, Weight: 100, Tags: []string{"shard=0"}, Meta: map[string]string{"shard": "0"}}},
		{"serverset", "m", `{"serviceEndpoint":{"host":"h","port":80},"status":"DEAD"}`, Instance{ID: "m", Address: "h", Port: 80, Weight: 100, Disabled: true, Meta: no}},
		{"nerve", "i_1", `{"host":"192.0.2.1","port":3000,"name":"i","weight":3,"labels":{"az":"a"}}`,
			Instance{ID: "i_1", Address: "192.0.2.1", Port: 3000, Weight: 3, Tags: []string{"az=a"}, Meta: map[string]string{"name": "i", "az": "a"}}},
	} {
		got, err := layouts[c.layout].decode("web", c.name, []byte(c.data))
		require.NoError(t, err, "%s %s", c.layout, c.data)
		c.want.ip, c.want.node, c.want.source = got.ip, got.node, got.source
		assert.Equal(t, c.want, *got, "%s %s", c.layout, c.data)
	}
	for _, bad := range [][3]string{
		{"curator", "x", ""}, {"curator", "x", "[]"}, {"curator", "x", `{"port":80}`}, {"curator", "x", `{"address":"h","port":99999}`}, {"curator", "x", `{"address":"h","port":"http"}`},
		{"dubbo", "%zz", ""}, {"dubbo", "x", ""}, {"dubbo", "dubbo%3A%2F%2Fh%3Ax", ""}, {"serverset", "x", "{}"}, {"nerve", "x", "{}"}, {"nerve", "x", "1"},
	} {
		got, err := layouts[bad[0]].decode("web", bad[1], []byte(bad[2]))
		assert.Error(t, err, "%q: %+v", bad, got)
	}
}

func TestNumbersInMetadataHaveNoExponent(t *testing.T) {
	const values = `{"build":20260101,"share":0.00001}`
	want := []string{"build=20260101", "share=0.00001"}
	for layout, data := range map[string]string{
		"curator": `{"address":"h","payload":{"metadata":` + values + `}}`,
		"nerve":   `{"host":"h","labels":` + values + `}`,
	} {
		got, err := layouts[layout].decode("web", "i", []byte(data))
		if err != nil || !slices.Equal(got.Tags, want) {
			t.Errorf("%s: tags %q, %v, want %q", layout, got.Tags, err, want)
		}
	}
}
