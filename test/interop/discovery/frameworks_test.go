package discovery

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/require"

	"zebu/recipes"
	"zebu/test/harness/level"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// providerHost is 127.0.0.1 for the drivers. Dubbo registers no loopback address by its number.
const providerHost = "provider.test"

// configDir is the directory of Dubbo's configuration center.
const configDir = "/dubbo/config/dubbo"

// tagAll gives a tag to all providers. Dubbo's tag router cannot compare loopback addresses.
const tagAll = `{configVersion: v3.0, key: shop, tags: [{name: blue, addresses: ["*"]}]}`

// framework compares the consumers of a framework with discovery and recipes. Providers are named
// by capital letters, which stand for their ports in all texts: {A}, {B} and so on.
type framework struct {
	t                    *testing.T
	z                    *zebu
	conn                 *zk.Conn
	providers, consumers peertest.Driver
	ports                *strings.Replacer
	name                 string // of the service
	service              *recipes.Service
	restart              bool // each comparison has a new consumer
}

func startFramework(t *testing.T, jars func(context.Context) (string, error), class string, args ...string) *framework {
	t.Helper()
	dir, err := jars(t.Context())
	peertest.RequirePeer(t, err)
	classPath := peertest.CompileJava(t, class+".java", peers.ClassPath(dir))
	f := &framework{t: t, z: start(t)}
	home := t.TempDir()
	hosts := filepath.Join(home, "hosts")
	own, _ := os.Hostname()
	require.NoError(t,
		os.WriteFile(hosts, []byte("127.0.0.1 localhost "+providerHost+" "+own+"\n"), 0o644))
	options := []string{
		"-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Djdk.net.hosts.file=" + hosts, "-Duser.home=" + home,
		"-Ddubbo.service.shutdown.wait=100", "-cp", classPath, class, f.z.Addr,
	}
	f.providers = peertest.StartProcess(t, exec.Command("java", append(options, args...)...))
	f.consumers = peertest.StartProcess(t, exec.Command("java", append(options, args...)...))
	var pairs []string
	for _, name := range "ABCDE" {
		pairs = append(pairs, "{"+string(name)+"}", strconv.Itoa(peertest.FreePort(t)))
	}
	f.ports = strings.NewReplacer(pairs...)
	f.conn, _, err = zk.Connect([]string{f.z.Addr}, limit/2, zk.WithLogInfo(false))
	require.NoError(t, err)
	t.Cleanup(f.conn.Close)
	return f
}

func (f *framework) discover(base string, layout recipes.RegistryLayout, name string) {
	f.t.Helper()
	s, err := f.z.registry(f.t, base, layout).Discover(f.t.Context(), name)
	require.NoError(f.t, err)
	f.name, f.service = name, s
}

func (f *framework) do(driver peertest.Driver, line string) string {
	f.t.Helper()
	answer, err := driver.Do(f.ports.Replace(line))
	require.NoError(f.t, err, line)
	return answer
}

// create creates a rule, and returns a function that removes it.
func (f *framework) create(dir, name, data string) (remove func()) {
	f.t.Helper()
	name = f.ports.Replace(name)
	if strings.Contains(name, "://") {
		name = url.QueryEscape(name)
	}
	node := "/"
	for elem := range strings.SplitSeq(dir, "/") {
		node = path.Join(node, elem)
		_, _ = f.conn.Create(node, nil, 0, zk.WorldACL(zk.PermAll)) // it may exist
	}
	node = path.Join(node, name)
	_, err := f.conn.Create(node, []byte(f.ports.Replace(data)), 0, zk.WorldACL(zk.PermAll))
	require.NoError(f.t, err)
	return func() {
		require.NoError(f.t, f.conn.Delete(node, -1))
	}
}

// expect waits until the framework's consumer, HTTP, DNS and recipes all choose the providers in
// want. The consumer asks for params, such as "version=1"; the others ask for tags.
func (f *framework) expect(want, params string, tags ...string) {
	f.t.Helper()
	join := func(ports []string) string {
		return strings.Join(slices.Compact(slices.Sorted(slices.Values(ports))), " ")
	}
	ports := join(strings.Fields(f.ports.Replace(want)))
	wait.Within(f.t, limit, "the providers "+want, func() error {
		if f.restart {
			f.do(f.consumers, "restart")
		}
		all := map[string][]string{
			"the framework": strings.Fields(f.do(f.consumers, "call "+params)),
			"HTTP":          f.chosenByHTTP(tags),
			"recipes":       f.chosenByRecipes(tags),
		}
		if len(tags) == 0 {
			all["DNS"] = f.chosenByDNS()
		}
		var errs []error
		for who, chosen := range all {
			if join(chosen) != ports {
				errs = append(errs, fmt.Errorf("%s chooses %v instead of %s", who, chosen, ports))
			}
		}
		return errors.Join(errs...)
	})
}

func (f *framework) chosenByHTTP(tags []string) (ports []string) {
	entries, _, err := f.z.consul(f.t).Health().ServiceMultipleTags(strings.ToLower(f.name), tags, true, nil)
	require.NoError(f.t, err)
	for _, e := range entries {
		ports = append(ports, strconv.Itoa(e.Service.Port))
	}
	return ports
}

func (f *framework) chosenByDNS() (ports []string) {
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, fmt.Sprintf("127.0.0.1:%d", f.z.dns))
	}
	r := net.Resolver{PreferGo: true, Dial: dial}
	_, records, _ := r.LookupSRV(f.t.Context(), "", "", f.name+".service.consul.") // an error if there are none
	for _, srv := range records {
		ports = append(ports, strconv.Itoa(int(srv.Port)))
	}
	return ports
}

func (f *framework) chosenByRecipes(tags []string) (ports []string) {
	params := map[string]string{}
	for _, tag := range tags {
		key, value, _ := strings.Cut(tag, "=")
		params[key] = value
	}
	b := &recipes.RoundRobin{}
	for range f.service.Instances() {
		if i, _, err := f.service.PickMatching(b, "", params); err == nil {
			ports = append(ports, strconv.Itoa(i.Port))
		}
	}
	return ports
}

func TestDubboByInterface(t *testing.T) {
	level.NeedLong(t)
	const service = "org.example.Greeter"
	f := startFramework(t, peers.DubboJars, "DubboDriver", providerHost, service, "interface")
	f.discover("/dubbo", recipes.DubboServices, service)
	expect := func(want, params string) {
		t.Helper()
		f.expect(want, params, strings.Split(params, "&")...)
	}
	const a, overrides = providerHost + ":{A}", "/dubbo/" + service + "/configurators"
	const scope = "/" + service + "?category=configurators&dynamic=false"
	// These overrides are for another version, for a consumer's host and for another application.
	f.create(overrides, "override://"+providerHost+":{B}"+scope+"&disabled=true", "")
	f.create(overrides, "override://"+providerHost+scope+"&version=1&disabled=true", "")
	f.create(overrides, "override://"+providerHost+":{B}"+scope+"&version=1&application=other&disabled=true", "")

	f.do(f.providers, "provide {A} version=1 version=2&group=g")
	f.do(f.providers, "provide {B} version=1&zone=east version=2&group=g&disabled=true")
	f.do(f.providers, "provide {C} version=1&weight=0 version=3&weight=0")
	f.do(f.providers, "provide {D} version=1&dubbo.tag=gray")
	f.do(f.providers, "provide {E} version=1&enabled=false")
	expect("{A} {B}", "version=1")
	expect("{A}", "version=2&group=g")
	expect("{C}", "version=3")
	expect("{D}", "version=1&dubbo.tag=gray")

	const head = "configVersion: v3.0\nenabled: true\nkey: " + service + ":1\n"
	for _, rule := range [][3]string{
		{overrides, "override://" + a + scope + "&version=1&disabled=true"},
		{overrides, "override://" + a + scope + "&version=1&weight=0"},
		{configDir, service + ":1:.configurators", head + `configs: [{side: consumer, providerAddresses: ["` + a + `"], parameters: {disabled: true}}]`},
		{configDir, service + ":1:.configurators", head + `configs: [{side: consumer, match: {providerAddress: {exact: "` + a + `"}}, parameters: {weight: 0}}]`},
		{configDir, service + ":1:.configurators", head + `configs: [{side: provider, addresses: ["` + a + `"], parameters: {disabled: true}}]`},
		{configDir, service + ":1:.condition-router", head + `conditions: ["=> port != {A}"]`},
		{configDir, service + ":1:.condition-router", head + `conditions: ["=> zone = east"]`},
	} {
		t.Log(rule)
		remove := f.create(rule[0], rule[1], rule[2])
		expect("{B}", "version=1")
		remove()
		expect("{A} {B}", "version=1")
	}
	remove := f.create(configDir, "shop.tag-router", tagAll)
	expect("", "version=1")
	remove()
	expect("{A} {B}", "version=1")
	f.do(f.providers, "stop {A}")
	f.do(f.providers, "stop {B}")
	expect("{C}", "version=1")
}

func TestDubboByApplication(t *testing.T) {
	level.NeedLong(t)
	f := startFramework(t, peers.DubboJars, "DubboDriver", providerHost, "org.example.Greeter", "instance")
	f.discover("/services", recipes.CuratorServices, "shop")
	f.restart = true // a running consumer does not take back an application that was disabled
	f.do(f.providers, "provide {A} version=1")
	f.do(f.providers, "provide {B} version=1")
	f.expect("{A} {B}", "version=1")

	node := f.ports.Replace("/services/shop/" + providerHost + ":{A}")
	registered, _, err := f.conn.Get(node)
	require.NoError(t, err)
	set := func(data string) {
		t.Helper()
		_, err := f.conn.Set(node, []byte(data), -1)
		require.NoError(t, err)
	}
	for _, param := range []string{`"disabled":"true"`, `"enabled":"false"`, `"weight":"0"`, `"dubbo.tag":"gray"`} {
		t.Log(param)
		set(strings.Replace(string(registered), `"metadata":{`, `"metadata":{`+param+",", 1))
		f.expect("{B}", "version=1")
		set(string(registered))
		f.expect("{A} {B}", "version=1")
	}
	const a, head = providerHost + ":{A}", "configVersion: v3.0\nenabled: true\nscope: application\nkey: shop\n"
	remove := f.create(configDir, "shop.configurators", head+`configs: [{side: provider, addresses: ["`+a+`"], parameters: {disabled: true}}]`)
	f.expect("{B}", "version=1")
	remove()
	f.expect("{A} {B}", "version=1")
	remove = f.create(configDir, "shop.tag-router", tagAll)
	f.expect("", "version=1")
	remove()
	f.do(f.providers, "stop {B}")
	f.expect("{A}", "version=1")
}

func TestSpringCloud(t *testing.T) {
	level.NeedLong(t)
	f := startFramework(t, peers.SpringJars, "SpringDriver")
	f.discover("/services", recipes.CuratorServices, "shop")
	for _, step := range [][2]string{
		{"provide {A}", "{A}"},
		{"provide {B}", "{A} {B}"},
		{"status {A} OUT_OF_SERVICE", "{B}"},
		{"status {B} DOWN", ""},
		{"status {A} up", "{A}"},
		{"status {B} UP", "{A} {B}"},
		{"stop {A}", "{B}"},
	} {
		f.do(f.providers, step[0])
		f.expect(step[1], "")
	}
}
