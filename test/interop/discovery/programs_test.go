package discovery

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/recipes"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

func TestDig(t *testing.T) {
	dig := peertest.Program(t, "dig", "bind9-dnsutils")
	z := start(t)
	r := z.registry(t, "/services", recipes.CuratorServices)
	for i := range 100 {
		register(t, r, recipes.Instance{Service: "big", ID: fmt.Sprint(i), Address: fmt.Sprintf("192.0.2.%d", i), Port: 80})
	}
	register(t, r, recipes.Instance{Service: "web", ID: "a", Address: "2001:db8::1", Port: 80})
	register(t, z.registry(t, "/dubbo", recipes.DubboServices), recipes.Instance{Service: "org.apache.Demo", Address: "192.0.2.3", Port: 20880})
	ask := func(args string) string {
		out, err := exec.Command(dig, append([]string{"@127.0.0.1", "-p", fmt.Sprint(z.dns), "+tries=1", "+timeout=60"}, strings.Fields(args)...)...).CombinedOutput()
		assert.NoError(t, err, "dig %s", args)
		return strings.TrimSpace(string(out))
	}
	for args, want := range map[string]string{
		"+short web.service.consul AAAA":                      "2001:db8::1",
		"+short +tcp _web._tcp.service.consul SRV":            "1 100 80 20010db8000000000000000000000001.addr.dc1.consul.",
		"+short org.apache.Demo.service.dc1.consul":           "192.0.2.3",
		"+short c0000203.addr.dc1.consul":                     "192.0.2.3",
		"+noall +comments missing.service.consul":             "status: NXDOMAIN",
		"+noall +comments web.service.consul A":               "status: NOERROR",
		"+noall +authority web.service.consul A":              "SOA",
		"+noall +comments example.com":                        "status: REFUSED",
		"+noall +comments consul AXFR":                        "Transfer failed",
		"+noall +comments +noedns +ignore big.service.consul": "flags: qr aa tc rd",
	} {
		assert.Contains(t, ask(args), want, "dig %s", args)
	}
	// Without EDNS the answer does not fit, and dig asks again over TCP.
	if got := strings.Count(ask("+short +noedns big.service.consul"), "192.0.2."); got != 100 {
		t.Errorf("%d of 100 addresses", got)
	}
}

// backend returns a web server that answers with its name, and its registration.
func backend(t *testing.T, name string) recipes.Instance {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, "up{name=%q} 1\n", name) }))
	t.Cleanup(s.Close)
	host, port := hostPort(t, s.Listener.Addr())
	return recipes.Instance{Service: "web", ID: name, Address: host, Port: port}
}

func TestHAProxy(t *testing.T) {
	t.Parallel()
	haproxy := peertest.Program(t, "haproxy", "haproxy")
	z := start(t)
	r := z.registry(t, "/services", recipes.CuratorServices)
	a := register(t, r, backend(t, "a"))
	front := peertest.FreePort(t)
	config := filepath.Join(t.TempDir(), "haproxy.cfg")
	require.NoError(t, os.WriteFile(config, fmt.Appendf(nil, `
defaults
  mode http
  timeout connect 1s
  timeout client 5s
  timeout server 5s
resolvers default # replaces the nameservers of this machine
  nameserver zebu 127.0.0.1:%d
  accepted_payload_size 8192
  timeout resolve 100ms
  hold valid 100ms
  hold obsolete 0s
frontend front
  bind 127.0.0.1:%d
  default_backend web
backend web
  server-template web 10 _web._tcp.service.consul resolvers default resolve-opts allow-dup-ip resolve-prefer ipv4 init-addr none check inter 100ms
`, z.dns, front), 0o644))
	run(t, haproxy, "-db", "-f", config)
	// answers waits until the proxy sends requests to exactly these servers.
	answers := func(want ...string) {
		t.Helper()
		wait.NoError(t, "HAProxy's servers", func() error {
			var names []string
			for range 2 * len(want) {
				text, err := get(fmt.Sprintf("http://127.0.0.1:%d/", front))
				if err != nil {
					return err
				}
				if !slices.Contains(names, text) {
					names = append(names, text)
				}
			}
			slices.Sort(names)
			for i, name := range want {
				want := fmt.Sprintf("up{name=%q} 1\n", name)
				if len(names) <= i || names[i] != want {
					return fmt.Errorf("%q instead of %q", names, want)
				}
			}
			return nil
		})
	}
	answers("a")
	register(t, r, backend(t, "b"))
	answers("a", "b")
	require.NoError(t, a.Unregister(t.Context()))
	answers("b")
}

func TestPrometheus(t *testing.T) {
	t.Parallel()
	prometheus := peertest.Program(t, "prometheus", "prometheus")
	z := start(t)
	r := z.registry(t, "/services", recipes.CuratorServices)
	register(t, r, backend(t, "a"))
	dir, web := t.TempDir(), peertest.FreePort(t)
	config := filepath.Join(dir, "prometheus.yml")
	require.NoError(t, os.WriteFile(config, fmt.Appendf(nil, `
global: {scrape_interval: 1s}
scrape_configs:
  - job_name: services
    http_sd_configs: [{url: "http://127.0.0.1:%d/prometheus/targets", refresh_interval: 1s}]
    relabel_configs: [{source_labels: [__meta_zebu_service], target_label: service}]
`, z.http), 0o644))
	run(t, prometheus, "--config.file="+config, "--storage.tsdb.path="+filepath.Join(dir, "data"), fmt.Sprintf("--web.listen-address=127.0.0.1:%d", web))
	// targets waits until Prometheus has scraped n instances.
	targets := func(n int) {
		t.Helper()
		wait.NoError(t, "Prometheus' targets", func() error {
			text, err := get(fmt.Sprintf("http://127.0.0.1:%d/api/v1/targets?state=active", web))
			if err != nil {
				return err
			}
			if got := strings.Count(text, `"health":"up"`); got != n || strings.Count(text, `"service":"web"`) != n {
				return fmt.Errorf("%d targets instead of %d: %s", got, n, text)
			}
			return nil
		})
	}
	targets(1)
	register(t, r, backend(t, "b"))
	targets(2)
}

func get(url string) (string, error) {
	r, err := http.Get(url)
	if err != nil {
		return "", err
	}
	defer r.Body.Close()
	b, err := io.ReadAll(r.Body)
	if err == nil && r.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", r.Status, b)
	}
	return string(b), err
}
