package packages

import (
	"cmp"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

type ingressRule struct {
	From  []map[string]any
	Ports []struct {
		Protocol string
		Port     int
		EndPort  int `yaml:"endPort"`
	}
}

// parseIngress returns the rules of the chart's NetworkPolicy.
func parseIngress(t *testing.T, manifests string) []ingressRule {
	t.Helper()
	for text := range strings.SplitSeq(manifests, "\n---\n") {
		if strings.Contains(text, "\nkind: NetworkPolicy\n") {
			var policy struct {
				Spec struct{ Ingress []ingressRule }
			}
			require.NoError(t, yaml.Unmarshal([]byte(text), &policy))
			return policy.Spec.Ingress
		}
	}
	require.Fail(t, "no NetworkPolicy", manifests)
	return nil
}

// isOpen reports whether everyone can reach a TCP port.
func isOpen(rules []ingressRule, port int) bool {
	return slices.ContainsFunc(rules, func(r ingressRule) bool {
		matches := len(r.Ports) == 0
		for _, p := range r.Ports {
			matches = matches || (p.Protocol == "TCP" && p.Port <= port && port <= max(p.Port, p.EndPort))
		}
		return matches && len(r.From) == 0
	})
}

func TestChartClosesOnlyMemberPorts(t *testing.T) {
	text, err := renderValues(t, `
config: {observerMasterPort: 2889, admin.serverPort: 9090}
networkPolicy: {extraMembers: [{ipBlock: {cidr: 127.0.0.7/32}}]}`)
	require.NoError(t, err, text)
	rules := parseIngress(t, text)
	var closed []int
	for port := 1; port <= 65535; port++ {
		if !isOpen(rules, port) {
			closed = append(closed, port)
		}
	}
	assert.Equal(t, []int{2888, 2889, 3888}, closed)
	assert.Equal(t, "{[map[podSelector:map[matchLabels:map[app.kubernetes.io/instance:r app.kubernetes.io/name:zebu]]] "+
		"map[ipBlock:map[cidr:127.0.0.7/32]]] [{TCP 2888 0} {TCP 3888 0} {TCP 2889 0}]}", fmt.Sprint(rules[0]))

	text, err = renderValues(t, "networkPolicy: {enabled: false}")
	require.NoError(t, err, text)
	assert.NotContains(t, text, "kind: NetworkPolicy")
}

// fakeAPIServer has these NetworkPolicies, and no other objects. It returns a kubeconfig. If
// otherKind is set, such as cilium.io/v1/CiliumNetworkPolicy, the policies are of that kind.
func fakeAPIServer(t *testing.T, policies, otherKind string) string {
	kinds := map[string][]string{
		"v1":                   {"ConfigMap", "Pod", "Secret", "Service"},
		"apps/v1":              {"StatefulSet"},
		"batch/v1":             {"Job"},
		"policy/v1":            {"PodDisruptionBudget"},
		"networking.k8s.io/v1": {"NetworkPolicy"},
	}
	if otherKind != "" {
		kinds[path.Dir(otherKind)] = []string{path.Base(otherKind)}
	}
	responses := map[string]string{
		"/version": `{"major": "1", "minor": "34", "gitVersion": "v1.34.0"}`,
		"/api":     `{"versions": ["v1"]}`,
	}
	var groups []string
	for version, names := range kinds {
		var resources []string
		for _, kind := range names {
			plural := strings.Replace(strings.ToLower(kind)+"s", "cys", "cies", 1)
			isNamespaced := !strings.Contains(kind, "Cluster") && !strings.Contains(kind, "Global")
			resources = append(resources, fmt.Sprintf(`{"name": %q, "kind": %q, "namespaced": %t}`,
				plural, kind, isNamespaced))
			items, scope := "", ""
			if version+"/"+kind == cmp.Or(otherKind, "networking.k8s.io/v1/NetworkPolicy") {
				items = policies
			}
			if isNamespaced {
				scope = "/namespaces/default"
			}
			responses["/apis/"+version+scope+"/"+plural] = fmt.Sprintf(
				`{"kind": "%sList", "apiVersion": %q, "items": [%s]}`, kind, version, items)
		}
		route := "/api/v1"
		if version != "v1" {
			route = "/apis/" + version
			groups = append(groups, fmt.Sprintf(`{"name": %q, "versions": [{"groupVersion": %q, "version": "v1"}]}`,
				path.Dir(version), version))
		}
		responses[route] = fmt.Sprintf(`{"groupVersion": %q, "resources": [%s]}`, version, strings.Join(resources, ","))
	}
	responses["/apis"] = `{"groups": [` + strings.Join(groups, ",") + `]}`
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch text, found := responses[r.URL.Path]; {
		case !found:
			w.WriteHeader(http.StatusNotFound)
		case strings.Contains(text, "forbidden"):
			w.WriteHeader(http.StatusForbidden)
		default:
			fmt.Fprint(w, text)
		}
	}))
	t.Cleanup(server.Close)
	file := t.TempDir() + "/kubeconfig"
	write(t, file, `{current-context: c, contexts: [{name: c, context: {cluster: c}}],
  clusters: [{name: c, cluster: {server: "`+server.URL+`"}}]}`)
	return file
}

// TestChartKeepsOperatorsPolicies checks that the client port stays as reachable as it is.
func TestChartKeepsOperatorsPolicies(t *testing.T) {
	needInstalled(t, "helm")
	policy := func(name, spec string) string {
		return fmt.Sprintf(`{"metadata": {"name": %q}, "spec": {%s}}`, name, spec)
	}
	selecting := func(selector string) string { return policy("own", `"podSelector": {`+selector+`}`) }
	const noCluster, asks = "-", "networkPolicy.otherPorts"
	const offers = "--api-versions="
	const cilium = offers + "cilium.io/v1/CiliumNetworkPolicy"
	const otherApps = `"matchExpressions": [{"key": "app.kubernetes.io/name", "operator": "NotIn", "values": ["zebu"]}]`
	for name, c := range map[string]struct{ policies, flags, want string }{
		"installation":              {noCluster, "", "open"},
		"upgrade without a cluster": {noCluster, "--is-upgrade", asks},
		"Argo CD after the start":   {noCluster, "--set=bootstrap=false", asks},
		"with a value":              {noCluster, "--is-upgrade --set=networkPolicy.otherPorts=closed", "closed"},
		"no policies":               {"", "--is-upgrade", "open"},
		"no permission":             {"forbidden", "--is-upgrade", asks},
		"Cilium":                    {selecting(""), "--is-upgrade " + cilium, asks},
		"installation with Cilium":  {selecting(""), cilium, asks},
		"Cilium without policies":   {"", cilium, "open"},
		"Cilium without permission": {"forbidden", cilium, asks},
		"Cilium without a cluster":  {noCluster, cilium, asks},
		"Cilium with a value":       {selecting(""), "--set=networkPolicy.otherPorts=closed " + cilium, "closed"},
		"Cilium for the cluster":    {selecting(""), offers + "cilium.io/v1/CiliumClusterwideNetworkPolicy", asks},
		"Calico":                    {selecting(""), offers + "crd.projectcalico.org/v1/NetworkPolicy", asks},
		"Calico for the cluster":    {selecting(""), offers + "projectcalico.org/v1/GlobalNetworkPolicy", asks},
		"all pods":                  {selecting(""), "--is-upgrade", "closed"},
		"these pods":                {selecting(`"matchLabels": {"app.kubernetes.io/instance": "r"}`), "--is-upgrade", "closed"},
		"other pods":                {selecting(otherApps), "--is-upgrade", "open"},
		"one pod":                   {selecting(`"matchLabels": {"apps.kubernetes.io/pod-index": "0"}`), "--is-upgrade", asks},
		"only egress":               {policy("own", `"policyTypes": ["Egress"]`), "--is-upgrade", "open"},
		"the chart's policy":        {policy("r-zebu-member-ports", `"ingress": [{}, {}]`), "--is-upgrade", "open"},
		"both policies":             {policy("r-zebu-member-ports", `"ingress": [{}, {}]`) + "," + selecting(""), "--is-upgrade", asks},
	} {
		t.Run(name, func(t *testing.T) {
			args := append([]string{"template", "r", source + "/dist/helm/zebu"}, strings.Fields(c.flags)...)
			if c.policies != noCluster {
				_, otherKind, _ := strings.Cut(c.flags, offers)
				args = append(args, "--dry-run=server", "--disable-openapi-validation",
					"--kubeconfig="+fakeAPIServer(t, c.policies, otherKind))
			}
			cmd := exec.Command("helm", args...)
			cmd.Env = append(cmd.Environ(), "KUBECACHEDIR="+t.TempDir())
			out, err := cmd.CombinedOutput()
			if c.want == asks {
				require.Error(t, err)
				assert.Contains(t, string(out), asks)
				if c.policies == "forbidden" { // such an account can rarely create a policy
					assert.Contains(t, string(out), "networkPolicy.enabled=false")
				}
				return
			}
			require.NoError(t, err, string(out))
			rules := parseIngress(t, string(out))
			assert.Equal(t, c.want == "open", isOpen(rules, 2181))
			assert.False(t, isOpen(rules, 2888))
		})
	}
}

func TestChartNotesWarnOfOpenPorts(t *testing.T) {
	needInstalled(t, "helm")
	for value, warns := range map[string]bool{
		"enabled=true":      true,
		"otherPorts=open":   true,
		"otherPorts=closed": false,
		"enabled=false":     false,
	} {
		cmd := exec.Command("helm", "install", "r", source+"/dist/helm/zebu", "--dry-run=client",
			"--set=networkPolicy."+value, "--kubeconfig="+fakeAPIServer(t, "", ""))
		cmd.Env = append(cmd.Environ(), "KUBECACHEDIR="+t.TempDir())
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, string(out))
		_, notes, _ := strings.Cut(string(out), "\nNOTES:")
		assert.Equal(t, warns, strings.Contains(notes, "networkPolicy.otherPorts=closed"), value)
	}
}
