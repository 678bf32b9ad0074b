package discovery

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
)

func (tt *testTree) createURL(dir, text string) string {
	tt.t.Helper()
	path := "/dubbo/org.Demo/" + dir + "/" + url.QueryEscape(text)
	tt.create(path, "")
	return path
}

// healthy returns the healthy instances with their tags, and the index.
func (h *testHandler) healthy(name, parameters string) (string, int) {
	_, index, body := h.get("/v1/health/service/" + name + "?passing" + parameters)
	var entries []healthEntry
	assert.NoError(h.t, json.Unmarshal([]byte(body), &entries))
	var list []string
	for _, e := range entries {
		list = append(list, fmt.Sprint(e.Service.Address, e.Service.Tags))
	}
	return strings.ReplaceAll(strings.Join(list, " "), "[]", ""), index
}

func TestDrainedInstancesAreNotHealthy(t *testing.T) {
	f := newTestTree(t)
	f.create("/services/spring/a", curator("a", "80"))
	f.create("/services/spring/b", curator("b", "80", `,"payload":{"metadata":{"instance_status":"OUT_OF_SERVICE"}}`))
	f.create("/nerve/web/services/a", `{"host":"a","port":"80"}`)
	f.create("/nerve/web/services/b", `{"host":"b","port":80,"weight":0}`)
	f.create("/twitter/sets/job/member_1", `{"serviceEndpoint":{"host":"a","port":80}}`)
	f.create("/twitter/sets/job/member_2", `{"serviceEndpoint":{"host":"b","port":80}}`)
	f.create("/twitter/sets/job/vector_1", `{"vector":[{"select":"inet=b:80","weight":0.0}]}`)
	f.createURL("providers", "dubbo://a:1/org.Demo")
	f.createURL("providers", "dubbo://b:1/org.Demo?default.weight=0")
	h := newTestHandler(t, f)
	for _, name := range []string{"spring", "web", "job", "org.Demo"} {
		got, _ := h.healthy(name, "")
		assert.Equal(t, "a", got, name)
	}
	assert.Equal(t, counts{services: 4, instances: 8}, h.h.c.counts())
}

func TestSeveralRegistrationsOfOnePort(t *testing.T) {
	f := newTestTree(t)
	for _, text := range []string{"a:1/?version=1&group=x", "a:1/?default.version=2", "a:1/?version=3&disabled=true", "b:1/?version=2&dubbo.tag=gray"} {
		f.createURL("providers", "dubbo://"+text)
	}
	h := newTestHandler(t, f)
	for parameters, want := range map[string]string{
		"":                           "a[group=x version=1 version=2]",
		"&tag=version=1":             "a[group=x version=1]",
		"&tag=Version=2":             "a[version=2]",
		"&tag=version=3":             "",
		"&tag=version=2&tag=group=x": "",
		"&tag=dubbo.tag=gray":        "b[dubbo.tag=gray version=2]",
	} {
		got, _ := h.healthy("org.Demo", parameters)
		assert.Equal(t, want, got, parameters)
	}
	for tag, want := range map[string]int{"": 1, "version=1": 1, "version=2": 1, "version=3": 0, "dubbo.tag=gray": 1} {
		if found, _ := h.h.c.withTag("org.demo", tag); len(found) != want {
			t.Errorf("DNS has %d instances with the tag %q", len(found), tag)
		}
	}
}

// TestRulesEndWaitingCalls also asks in another case than that of the registration.
func TestRulesEndWaitingCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newTestTree(t)
		f.createURL("providers", "dubbo://a:1/org.Demo")
		f.createURL("providers", "dubbo://b:1/org.Demo")
		f.create("/dubbo/org.Demo/configurators", "")
		h := newTestHandler(t, f)
		_, index := h.healthy("ORG.demo", "")
		after := func(want string, change func()) {
			t.Helper()
			var got string
			before := index
			go func() { got, index = h.healthy("ORG.demo", fmt.Sprint("&index=", before)) }()
			synctest.Wait()
			change()
			synctest.Wait()
			if got != want || index <= before {
				t.Fatalf("%q instead of %q; the index went from %d to %d", got, want, before, index)
			}
		}
		const router = "/dubbo/config/dubbo/org.Demo::.condition-router"
		var override string
		after("b", func() { override = f.createURL("configurators", "override://a:1/org.Demo?disabled=true") })
		f.create("/dubbo/config/dubbo", "")
		_, index = h.healthy("org.Demo", "")
		after("a b", func() { f.remove(override) })
		after("a", func() { f.create(router, `conditions: ["=> host != b"]`) })
		after("b", func() { f.set(router, `conditions: ["=> host != a"]`) })
		after("a b", func() { f.remove(router) })
	})
}

func TestRulesForDubboApplications(t *testing.T) {
	f := newTestTree(t)
	for _, host := range []string{"a", "b"} {
		f.create("/services/shop/"+host, curator(host, "1", `,"payload":{"@class":"org.apache.dubbo.registry.zookeeper.ZookeeperInstance"}`))
	}
	f.create("/services/web/a", curator("a", "80"))
	f.create("/dubbo/config", "")
	h := newTestHandler(t, f)
	_, before := h.healthy("web", "")
	f.create("/dubbo/config/dubbo/shop.configurators", `configs: [{side: provider, addresses: ["a:1"], parameters: {disabled: true}}]`)
	got, index := h.healthy("shop", "")
	assert.Equal(t, "b", got)
	assert.Equal(t, int(f.zxid), index)
	if _, after := h.healthy("web", ""); after != before {
		t.Errorf("the index of another service went from %d to %d", before, after)
	}
	f.setACL("/dubbo", privateACL)
	if got, _ := h.healthy("shop", ""); got != "a b" {
		t.Errorf("%q after the rules have become private", got)
	}
}

func TestNamesIgnoreCase(t *testing.T) {
	f := newTestTree(t)
	f.create("/services/Web/a", curator("a", "80"))
	f.create("/services/WEB/b", curator("b", "80"))
	f.create("/services/web", "")
	h := newTestHandler(t, f)
	for name, want := range map[string]string{"Web": "a", "WEB": "b", "web": "a b", "wEb": "a b"} {
		got, _ := h.healthy(name, "")
		assert.Equal(t, want, got, name)
	}
}

func TestRulesWithoutSubjectDisableNothing(t *testing.T) {
	f := newTestTree(t)
	f.createURL("providers", "dubbo://a:1/org.Demo")
	f.create("/services/web/a", curator("a", "80", `,"payload":{"metadata":{"dubbo.tag":"gray"}}`))
	f.create("/dubbo/config/dubbo/"+url.QueryEscape("override://0.0.0.0/org.Other?disabled=true"), "")
	f.create("/dubbo/config/dubbo/.tag-router", "tags: [{name: gray, addresses: [0.0.0.0]}]")
	h := newTestHandler(t, f)
	for name, want := range map[string]string{"org.Demo": "a", "web": "a[dubbo.tag=gray]"} {
		got, _ := h.healthy(name, "")
		assert.Equal(t, want, got, name)
	}
}

func TestRegistrationsOfOnePortAreMergedOnce(t *testing.T) {
	var all []*Instance
	for n := range 1000 {
		all = append(all, &Instance{Address: "a", Tags: []string{fmt.Sprint(n)}})
	}
	var list []*Instance
	allocations := testing.AllocsPerRun(1, func() { list = selectInstances(all, nil) })
	if len(list) != 1 || len(list[0].Tags) != len(all) || allocations >= float64(len(all)) {
		t.Errorf("%d instances with %v allocations, "+
			"want one with all %d tags, and fewer allocations", len(list), allocations, len(all))
	}
}
