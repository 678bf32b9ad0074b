package recipes

import (
	"encoding/base64"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/must"
	"zebu/test/harness/wait"
)

// enabledInstances returns the addresses of the enabled instances, with each weight that is not the
// default and each tag.
func enabledInstances(list []*Instance) string {
	var all []string
	for _, i := range list {
		text := i.HostPort()
		if i.weight() != 100 {
			text += fmt.Sprint("*", i.weight())
		}
		if tag := i.Params[DubboTag]; tag != "" {
			text += "#" + tag
		}
		if !i.Disabled {
			all = append(all, text)
		}
	}
	return strings.Join(all, " ")
}

// rulePath returns the path at which Dubbo keeps a rule.
func rulePath(name string) string {
	if strings.Contains(name, "%3A%2F%2F") {
		return "/dubbo/S/configurators/" + name
	}
	return "/dubbo/config/dubbo/" + name
}

// chooseFrom parses nodes, each of which is a name and data with a space between them. A name with
// "://" is escaped first.
func chooseFrom(t *testing.T, layout RegistryLayout, instanceNodes, ruleNodes []string) string {
	t.Helper()
	split := func(node string) (string, []byte) {
		name, data, _ := strings.Cut(node, " ")
		if strings.Contains(name, "://") {
			name = url.QueryEscape(name)
		}
		return name, []byte(data)
	}
	var instances []*Instance
	for _, node := range instanceNodes {
		name, data := split(node)
		i := must.Get(ParseInstance(layout, "S", name, data))(t)
		instances = append(instances, &i)
	}
	var rules []*Rule
	for _, node := range ruleNodes {
		name, data := split(node)
		if r := must.Get(ParseRule(layout, rulePath(name), data))(t); r != nil {
			rules = append(rules, r)
		}
	}
	before := enabledInstances(instances)
	chosen := enabledInstances(Choose(instances, rules))
	if after := enabledInstances(instances); after != before {
		t.Errorf("Choose has changed its argument from %s to %s", before, after)
	}
	return chosen
}

func TestChooseByRegistration(t *testing.T) {
	payload := func(host, class, metadata string) string {
		return `i {"address":"` + host + `","port":1,"payload":{"@class":"` + class + `","metadata":{` + metadata + `}}}`
	}
	spring := func(host, metadata string) string {
		return payload(host, "org.springframework.cloud.zookeeper.discovery.ZookeeperInstance", metadata)
	}
	application := func(host, metadata string) string {
		return payload(host, "org.apache.dubbo.registry.zookeeper.ZookeeperInstance", metadata)
	}
	nerve := func(host, more string) string { return `i {"host":"` + host + `","port":1,` + more + `}` }
	encoded := base64.URLEncoding.EncodeToString([]byte(`{"host":"a","port":1,"name":"???"}`))
	for _, c := range []struct {
		layout RegistryLayout
		want   string
		nodes  []string
	}{
		{CuratorServices, "a:1 b:2 [::1]:3", []string{`i {"address":"a","port":"1"}`, `i {"address":"b","sslPort":2}`, `i {"address":"[::1]","port":3}`, `i {"address":"d","enabled":"false"}`}},
		{CuratorServices, "a:1 b:1 c:1", []string{spring("a", `"instance_status":"up"`), spring("b", `"instance_status":" "`), spring("c", `"disabled":"true"`),
			spring("d", `"instance_status":"OUT_OF_SERVICE"`), spring("e", `"instance_status":"DOWN"`)}},
		{CuratorServices, "a:1*5 b:1*1 c:1*1", []string{spring("a", `"weight":"5"`), spring("b", ""), spring("c", `"weight":"0"`)}},
		{CuratorServices, "a:1*7 b:1", []string{application("a", `"weight":"7"`), application("b", `"instance_status":"DOWN"`), application("c", `"disabled":"true"`),
			application("d", `"enabled":"false"`), application("e", `"weight":"0"`), application("f", `"dubbo.metadata.revision":"0"`)}},

		{DubboServices, "a:1 b:1", []string{"dubbo://a:1/S?enabled=TRUE&disabled=1", "dubbo://b:1/S?disabled=false&default.disabled=true", "dubbo://c:1/S?disabled=True",
			"dubbo://d:1/S?enabled=no", "dubbo://e:1/S?default.disabled=true", "dubbo://f:1/S?enabled=false&disabled=false"}},
		{DubboServices, "a:1*5 b:1*6 c:1*7", []string{"dubbo://a:1/S?default.weight=5", "dubbo://b:1/S?default.weight=5&weight=6", "dubbo://c:1/S?default.weight=7&weight="}},
		{DubboServices, "a:1 d:1", []string{"dubbo://a:1/S", "dubbo://b:1/S?weight=0", "dubbo://c:1/S?weight=-1", "dubbo://d:1/S?weight=0&default.version=2"}},
		{DubboServices, "b:1", []string{"dubbo://a:1/S?disabled=true", "dubbo://b:1/S?weight=0"}},
		{DubboServices, "[2001:db8::1]:1 [::1]:2 [fe80::1%eth0]:3 [fe80::1%2]:0 a_b:4 c:5*9 d:0", []string{"tri://2001:db8::1:1/S", "tri://[::1]:2/S", "tri://fe80::1%eth0:3/S",
			"tri://fe80::1%2/S", "dubbo://user:p@ss@a_b:4/100%/S", "my_rpc://c:5?note=50%;#1&weight=9", "rest://d/S"}},

		{NerveServices, "a:3000 b:1*3 c:1*4", []string{`i {"host":"a","port":"3000","name":7,"weight":null,"labels":null}`, nerve("b", `"weight":3,"haproxy_server_options":"weight 0"`),
			nerve("c", `"haproxy_server_options":"check weight 4"`), nerve("d", `"haproxy_server_options":"check backup"`)}},
		{NerveServices, "d:1", []string{nerve("a", `"weight":0`), nerve("b", `"haproxy_server_options":"weight 0"`), nerve("c", `"haproxy_server_options":"disabled"`),
			nerve("d", `"haproxy_server_options":"backup"`)}},
		{NerveServices, "a:1 b:1", []string{fmt.Sprintf("base64_%d_%s_0000000001", len(encoded), encoded), `base64_99_x {"host":"b","port":1}`}},

		{ServersetServices, "a:1", []string{`member_1 {"serviceEndpoint":{"host":"a","port":"1"},"status":"ALIVE"}`, `member_2 {"serviceEndpoint":{"host":"b","port":1},"status":"STOPPING"}`}},
	} {
		assert.Equal(t, c.want, chooseFrom(t, c.layout, c.nodes, nil), "%q", c.nodes)
	}
}

func TestDubboRules(t *testing.T) {
	providers := []string{"dubbo://a:1/S?application=shop&zone=east", "dubbo://b:1/S?application=shop&weight=5", "dubbo://b:2/S?version=2&group=g"}
	const unchanged, withoutA = "a:1 b:1*5 b:2", "b:1*5 b:2"
	route := func(rule string) string {
		return "route://0.0.0.0/S?category=routers&router=condition&rule=" + url.QueryEscape(rule)
	}
	consumers := func(fields string) string {
		return "S::.configurators {configs: [{side: consumer, parameters: {disabled: true}, " + fields + "}]}"
	}
	for _, c := range [][]string{ // the result, and the rules
		{withoutA, "override://a:1/S?disabled=true"},
		{withoutA, "override://a:1/S?weight=0&application=*"},
		{withoutA, "override://0.0.0.0/S?disabled=true&~zone=east"},
		{"a:1 b:1*5", "override://0.0.0.0:2/S?disabled=true&version=2&group=g"},
		{"a:1*9 b:1*5 b:2", "absent://0.0.0.0/S?weight=9"},
		{"a:1*7 b:1*9 b:2", "override://a:1/S?weight=7", "override://0.0.0.0/S?weight=9&priority=10", "override://0.0.0.0/S?weight=8&priority=9"},
		{unchanged, "override://a/S?disabled=true", "override://a:1/S?disabled=true&enabled=false", "override://a:1/S?disabled=true&application=web",
			"override://a:1/S?disabled=true&version=2", "override://a:1/S?disabled=true&side=provider"},

		{withoutA, route("=> host != a")},
		{withoutA, route("true => provider.address = b:*,c:1 & protocol = dubbo")},
		{"a:1 b:2", route("zone = east")},
		{"b:2", route("=> host = c") + "&force=true"},
		{"b:2", route("=> false")},
		{unchanged, route("=> host = c"), route("host = c => host = b"), route("=> host = $host"), route("=> host"), "script://0.0.0.0/S?rule=x"},

		{withoutA, consumers(`providerAddresses: ["a:1"]`)},
		{withoutA, consumers(`addresses: [0.0.0.0], match: {providerAddress: {wildcard: "a:*"}}`)},
		{unchanged, consumers("addresses: [c]"), consumers("applications: [web]"), consumers("match: {app: {oneof: [{exact: web}]}}"), consumers("type: weight, enabled: false"),
			"web.configurators {configs: [{side: consumer, parameters: {disabled: true}}]}", "dubbo.properties {", "S::.configurators"},
		{"a:1 b:1*5 b:2*3", "S:2:g.configurators !!org.example.Rule\nconfigs: [{side: consumer, parameters: {weight: 3}}]"},
		{withoutA, `S::.condition-router conditions: ["=> host != a", "method = get => host = c"]`},
		{unchanged, `S::.condition-router {enabled: false, conditions: ["=> host != a"]}`, `T::.condition-router conditions: ["=> host != a"]`},
		{"a:1 b:1*5#gray b:2", `shop.tag-router tags: [{name: gray, addresses: [b]}]`},
		{"a:1#gray b:1*5 b:2", `shop.tag-router tags: [{name: gray, match: [{key: zone, value: {regex: "e.*"}}]}]`},
	} {
		if got := chooseFrom(t, DubboServices, providers, c[1:]); got != c[0] {
			t.Errorf("%q:\n%q instead of %q", c[1:], got, c[0])
		}
	}
	for _, bad := range []string{"{", "tags: 1", `tags: [{match: [{value: {regex: "("}}]}]`, `tags: [{match: [{value: {regex: {}}}]}]`} {
		_, err := ParseRule(DubboServices, rulePath("shop.tag-router"), []byte(bad))
		assert.Error(t, err, "%s is accepted", bad)
	}
}

func TestRulesForDubboApplications(t *testing.T) {
	const payload = `","port":1,"payload":{"@class":"org.apache.dubbo.registry.zookeeper.ZookeeperInstance"}}`
	nodes := []string{`i {"address":"192.0.2.1` + payload, `i {"address":"b` + payload, `i {"address":"spring","port":1}`}
	providers := func(fields string) string {
		return "S.configurators {configs: [{side: provider, parameters: {disabled: true}, " + fields + "}]}"
	}
	for _, c := range [][]string{ // the result, and the rules
		{"b:1 spring:1", providers(`addresses: ["192.0.2.1:1"]`)},
		{"b:1 spring:1", providers(`match: {address: {cird: 192.0.2.0/24}}`)},
		{"spring:1", providers("")},
		{"192.0.2.1:1#gray b:1#gray spring:1", `S.tag-router tags: [{name: gray, addresses: [0.0.0.0]}]`},
		{"192.0.2.1:1 b:1 spring:1", providers("services: [org.Demo]"), `S.condition-router conditions: ["=> false"]`,
			"S.configurators configs: [{side: consumer, parameters: {disabled: true}}]"},
	} {
		if got := chooseFrom(t, CuratorServices, nodes, c[1:]); got != c[0] {
			t.Errorf("%q:\n%q instead of %q", c[1:], got, c[0])
		}
	}
}

func TestServersetVectors(t *testing.T) {
	var members []string
	for n, host := range []string{"a", "b", "c"} {
		members = append(members, fmt.Sprintf(`member_%d {"serviceEndpoint":{"host":%q,"port":1},"shard":%d}`, n, host, n))
	}
	vectors := []string{
		`vector_1 {"vector":[{"select":"member=member_0","weight":0.0},{"select":"shard=1","weight":0.5},{"select":"shard=2"}]}`,
		`vector_2 {"vector":[{"select":"inet=b:1","weight":3.0}]}`,
	}
	assert.Equal(t, "b:1*150 c:1", chooseFrom(t, ServersetServices, members, vectors))
}

func TestRegisterWritesTheState(t *testing.T) {
	for _, layout := range []RegistryLayout{DubboServices, NerveServices} {
		for _, i := range []Instance{{Disabled: true}, {Standby: true}, {Weight: 3}} {
			i.ID, i.Address, i.Port, i.Params = "i", "::1", 1, map[string]string{"note": "a+b c", "share": "5% & more"}
			name, data, err := layout.encode(i)
			require.NoError(t, err)
			got := must.Get(ParseInstance(layout, "S", name, data))(t)
			if got.Disabled != i.Disabled || got.Standby != i.Standby || got.Weight != i.Weight || got.Address != i.Address || !got.hasParams(i.Params) {
				t.Errorf("%+v instead of %+v", got, i)
			}
		}
	}
}

func TestDiscoverFollowsRules(t *testing.T) {
	t.Parallel()
	ctx, base, c := testContext(t), uniquePath(t), client(t)
	r := NewRegistry(c, base, DubboServices)
	for host, params := range map[string]map[string]string{"a": nil, "b": nil, "c": {"version": "2"}, "d": {DubboTag: "gray"}} {
		must.Get(r.Register(ctx, Instance{Service: "S", Address: host, Port: 1, Params: params}, Health{}))(t)
	}
	create := func(node, data string) {
		require.NoError(t, c.ensure(ctx, path.Dir(node)))
		must.Get(c.create(ctx, node, []byte(data), 0))(t)
	}
	override := base + "/S/configurators/" + url.QueryEscape("override://a:1/S?disabled=true")
	create(override, "")
	must.Get(call(ctx, c, func(conn *zk.Conn) (string, error) {
		return conn.Create(base+"/S/routers", nil, 0, zk.DigestACL(zk.PermAll, "admin", "secret"))
	}))(t)
	s := must.Get(r.Discover(ctx, "S"))(t)
	defer s.Close()
	picked := func(params map[string]string) string {
		var hosts []string
		b := &RoundRobin{}
		for range 4 {
			i, _, _ := s.PickMatching(b, "", params)
			hosts = append(hosts, i.Address)
		}
		slices.Sort(hosts)
		return strings.Join(slices.Compact(hosts), "")
	}
	reused := map[string]string{"version": "2"}
	assert.Equal(t, "c", picked(reused))
	reused["version"] = ""
	assert.Equal(t, "b", picked(reused), "a map that the caller has changed")
	for want, params := range map[string]map[string]string{"bc": nil, "b": {"version": ""}, "c": {"version": "2"}, "d": {DubboTag: "gray"}} {
		assert.Equal(t, want, picked(params), "%v", params)
	}
	_, _, err := s.PickMatching(&RoundRobin{}, "", map[string]string{"version": "3"})
	assert.ErrorIs(t, err, ErrNoInstance)
	require.NoError(t, c.remove(ctx, override))
	create(base+"/config/dubbo/S::.condition-router", `conditions: ["=> host != b"]`)
	wait.Until(t, "the new rules", func() bool { return picked(nil) == "ac" })
}

func TestDiscoverDubboApplicationAmongOthers(t *testing.T) {
	t.Parallel()
	ctx, base, c := testContext(t), uniquePath(t), client(t)
	app := path.Base(base)
	dir := base + "/" + app
	for node, data := range map[string]string{
		rulePath(app + ".tag-router"): "tags: [{name: gray, addresses: [a]}]",
		dir + "/a":                    `{"address":"a","port":1,"payload":{"@class":"org.apache.dubbo.X"}}`,
		dir + "/b":                    `{"address":"b","port":1}`,
		dir + "/c":                    "{",
	} {
		require.NoError(t, c.ensure(ctx, path.Dir(node)))
		must.Get(c.create(ctx, node, []byte(data), zk.FlagEphemeral))(t)
	}
	r := NewRegistry(c, base, CuratorServices)
	s := must.Get(r.Discover(ctx, app))(t)
	s.Close()
	require.Len(t, s.Instances(), 2)
	assert.Equal(t, "gray", s.Instances()[0].Params[DubboTag])
	assert.Contains(t, s.Unreadable(), "c")
	forbid(t, c, dir)
	_, err := r.Discover(ctx, app)
	assert.ErrorIs(t, err, zk.ErrNoAuth)
}

func TestCostlyRulesAreRefused(t *testing.T) {
	var keys strings.Builder
	for n := range 1000 {
		fmt.Fprintf(&keys, "k%d: 1\n", n)
	}
	for what, data := range map[string]string{
		"size":         "#" + strings.Repeat("x", maxRuleSize),
		"keys":         keys.String(),
		"equal keys":   strings.Repeat("a: 1\n", 200),
		"wrong values": "tags: [" + strings.Repeat("1,", 200) + "]",
		"aliases":      "a: &a " + strings.Repeat("x", 10000) + "\nconditions: [" + strings.Repeat("*a,", 100) + "]",
		"cycle":        "a: &a [*a]",
		"parts":        "tags: [" + strings.Repeat("{name: a},", 1000) + "]",
		"expression":   `tags: [{match: [{value: {regex: "(.?){1000}"}}]}]`,
	} {
		_, err := ParseRule(DubboServices, rulePath("shop.tag-router"), []byte(data))
		require.Error(t, err, what)
		assert.LessOrEqual(t, len(err.Error()), 300, what)
	}
	const withAlias = `shop.tag-router {a: &a [a], tags: [{name: gray, addresses: *a}]}`
	got := chooseFrom(t, DubboServices, []string{"dubbo://a:1/S?application=shop"}, []string{withAlias})
	assert.Equal(t, "a:1#gray", got)
}

func TestOverrideDoesNotEnableWhatCuratorDisables(t *testing.T) {
	const node = `i {"address":"a","enabled":false,"payload":{"@class":"org.apache.dubbo.registry.zookeeper.ZookeeperInstance"}}`
	const rule = "S.configurators configs: [{side: provider, parameters: {weight: 5}}]"
	assert.Empty(t, chooseFrom(t, CuratorServices, []string{node}, []string{rule}))
}

func TestDiscoverReadsOnlyItsRules(t *testing.T) {
	t.Parallel()
	ctx, base, c := testContext(t), uniquePath(t), client(t)
	for node, data := range map[string]string{
		"/config/dubbo/T::.configurators":                        "{",
		"/config/dubbo/S$N::.condition-router":                   `conditions: ["=> host != a"]`,
		"/S%24N/providers/" + url.QueryEscape("dubbo://a:1/S$N"): "",
		"/S%24N/providers/" + url.QueryEscape("dubbo://b:1/S$N"): "",
		"/web/a": `{"address":"a","payload":{"metadata":{"dubbo.tag":"gray"}}}`,
	} {
		require.NoError(t, c.ensure(ctx, path.Dir(base+node)))
		must.Get(c.create(ctx, base+node, []byte(data), 0))(t)
	}
	s := must.Get(NewRegistry(c, base, DubboServices).Discover(ctx, "S$N"))(t)
	defer s.Close()
	list := s.Instances()
	require.Len(t, list, 2)
	assert.True(t, list[0].Disabled)
	assert.False(t, list[1].Disabled)
	assert.Empty(t, s.Unreadable())
	web := must.Get(NewRegistry(c, base, CuratorServices).Discover(ctx, "web"))(t)
	web.Close()
	if _, _, err := web.Pick(&RoundRobin{}, ""); err != nil || len(web.ruleCaches) > 0 {
		t.Errorf("a service without Dubbo watches %d directories of rules: %v", len(web.ruleCaches), err)
	}
}

func TestLargeWeightsKeepTheirProportion(t *testing.T) {
	from := []Instance{{ID: "a", Weight: 2_000_000}, {ID: "b", Weight: 6_000_000}}
	b, picks := &Weighted{}, map[string]int{}
	for range 4 {
		i, _ := b.Pick(from, "")
		picks[i.ID]++
	}
	assert.Equal(t, 1, picks["a"])
}

// FuzzChoose reads any node as an instance and as a rule. The server does that too, so no node may
// cause a panic.
func FuzzChoose(f *testing.F) {
	f.Add(url.QueryEscape("override://0.0.0.0:1/S?weight=0&~a=b"), `{"address":"a","payload":{"metadata":{"dubbo.metadata.revision":"1"}}}`)
	f.Add(url.QueryEscape("condition://[::1]/S?rule=%3D%3Ehost!%3Da*"), `{"host":"a","haproxy_server_options":"weight 0"}`)
	f.Add("vector_1", `{"vector":[{"select":"inet=a:1","weight":1e308}]}`)
	f.Add("base64_4_e30=_1", "")
	f.Add("S.configurators", "configs: [~, {side: consumer, match: {providerAddress: {cird: ::/0}}, parameters: {weight: 1}}]")
	f.Add("S.condition-router", `conditions: [~, {}, "=> port = 1 & port != 2"]`)
	f.Add("shop.tag-router", "tags: [{name: a, match: [{key: application, value: {regex: ~}}, {key: a, value: {regex: a}}]}]")
	provider, _ := ParseInstance(DubboServices, "S", url.QueryEscape("dubbo://a:1/S?application=shop"), nil)
	f.Fuzz(func(t *testing.T, name, data string) {
		for _, layout := range []RegistryLayout{CuratorServices, DubboServices, ServersetServices, NerveServices} {
			instances, rules := []*Instance{&provider}, []*Rule{}
			if i, err := ParseInstance(layout, "S", name, []byte(data)); err == nil {
				instances = append(instances, &i)
			}
			if r, _ := ParseRule(layout, rulePath(name), []byte(data)); r != nil {
				rules = append(rules, r)
			}
			if chosen := Choose(instances, rules); len(chosen) != len(instances) {
				t.Errorf("%d instances instead of %d", len(chosen), len(instances))
			}
		}
	})
}
