package etcd

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/peertest"
)

// tlsScript has the commands of clients with certificates. "@u" selects the certificate with the
// common name u.
const tlsScript = `
put a 1
@u get a
user add root:secret
user grant-role root root
role add r
role grant-permission r readwrite foo
user add u --no-password
user add v:pw
user grant-role u r
auth enable
@u put foo 1
@u get foo
@u del foo --prev-kv
@u get a
@u user list
@u user get u
@u member add x --peer-urls=http://127.0.0.1:1
@u --user v:pw get foo
@u --user v:wrong get foo
@u --user root:secret user list
@v put foo 1
@v get foo
@root put foo 2
@root user list
@stranger get foo
@stranger put foo 3
--user v:pw get foo
--user root:secret get foo
@root lease revoke 1
@u role get r
@root role revoke-permission r foo
@u get foo
@root user delete u
@u get foo
@root auth disable
@stranger get foo
`

// TestEtcdctlTLS runs the same commands on etcd and on zebu, and compares the output. Both require
// client certificates.
func TestEtcdctlTLS(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	authority, err := gatewaytest.NewAuthority(dir, "ca")
	require.NoError(t, err)
	files := map[string][2]string{}
	for _, name := range []string{"server", "nobody", "u", "v", "root", "stranger"} {
		commonName := name
		if name == "nobody" {
			commonName = ""
		}
		cert, key, err := authority.Issue(name, commonName)
		require.NoError(t, err)
		files[name] = [2]string{cert, key}
	}
	cert, key := files["server"][0], files["server"][1]
	endpoints := map[string]string{
		"zebu": launchZebuEtcd(t, "etcd.certFile="+cert, "etcd.keyFile="+key, "etcd.trustedCAFile="+authority.File, "etcd.clientCertAuth=true"),
		"etcd": launchEtcd(t, filepath.Join(dir, "etcd"), "https", "--cert-file="+cert, "--key-file="+key, "--trusted-ca-file="+authority.File, "--client-cert-auth"),
	}
	// as returns an etcdctl with the certificate of a user. It trusts the test's authority.
	as := func(server, name string) peertest.EtcdTool {
		s := peertest.Etcdctl(t, "https://"+endpoints[server])
		s.Env = append(s.Env, "ETCDCTL_CACERT="+authority.File)
		if f, ok := files[name]; ok {
			s.Env = append(s.Env, "ETCDCTL_CERT="+f[0], "ETCDCTL_KEY="+f[1])
		}
		return s
	}
	for server := range endpoints {
		awaitEtcd(t, as(server, "nobody"))
	}
	done := 0
	for _, line := range strings.Split(strings.TrimSpace(tlsScript), "\n") {
		args, name := strings.Fields(line), "nobody"
		if given, ok := strings.CutPrefix(args[0], "@"); ok {
			args, name = args[1:], given
		}
		want := make(chan string, 1)
		go func() { want <- etcdctlOutput(t.Context(), as("etcd", name), args) }()
		got := etcdctlOutput(t.Context(), as("zebu", name), args)
		if want := <-want; got != want {
			t.Errorf("etcdctl %s\n-- etcd:\n%s-- zebu:\n%s", line, want, got)
		}
		if strings.HasSuffix(got, "true\n") {
			done++
		}
		if slices.Contains([]string{"auth enable", "@root auth disable"}, line) {
			compareJSON(t, endpoints, authority.File, files)
		}
	}
	if done < 18 {
		t.Errorf("only %d commands of the script succeeded", done)
	}
	out, _, ok := as("zebu", "none").Run(t.Context(), "--command-timeout=1s", "--dial-timeout=1s", "get", "a")
	assert.False(t, ok, "without a certificate: %s", out)
}

// compareJSON sends JSON requests to both servers with all certificates, over HTTP/1 and HTTP/2,
// and compares the answers.
func compareJSON(t *testing.T, endpoints map[string]string, authority string, files map[string][2]string) {
	t.Helper()
	text, err := os.ReadFile(authority)
	require.NoError(t, err)
	for name, f := range files {
		if name == "nobody" {
			continue // the answers to a user without a name differ; see docs/reference/etcd.md
		}
		pair, err := tls.LoadX509KeyPair(f[0], f[1])
		require.NoError(t, err)
		for _, http2 := range []bool{false, true} {
			config := &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{pair}}
			config.RootCAs.AppendCertsFromPEM(text)
			transport := &http.Transport{TLSClientConfig: config, ForceAttemptHTTP2: http2}
			for _, path := range []string{"/v3/auth/status", "/v3beta/kv/range", "/health"} {
				responses := map[string]string{}
				for server, endpoint := range endpoints {
					responses[server] = postJSON(&http.Client{Transport: transport}, "https://"+endpoint+path)
				}
				if responses["zebu"] != responses["etcd"] {
					t.Errorf("%s %s, HTTP/2 %v\n-- etcd:\n%s\n-- zebu:\n%s", name, path, http2, responses["etcd"], responses["zebu"])
				}
			}
			transport.CloseIdleConnections()
		}
	}
}

// postJSON returns the answer to a POST request, without the header, which differs in every
// cluster.
func postJSON(c *http.Client, url string) string {
	resp, err := c.Post(url, "application/json", strings.NewReader("{}"))
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	var compact bytes.Buffer
	if json.Compact(&compact, text) == nil { // protojson adds spaces in some builds
		text = compact.Bytes()
	}
	body := string(text)
	if strings.HasPrefix(body, `{"header"`) {
		body = body[strings.Index(body, "}"):]
	}
	return fmt.Sprintln(resp.Proto, resp.StatusCode, body, err)
}
