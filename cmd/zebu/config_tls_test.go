package main

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/internal/security/certs/ca"
	"zebu/internal/sys/exit"
	"zebu/server/configcheck"
	"zebu/test/harness/certstest"
)

func TestCheckCertificates(t *testing.T) {
	root := certstest.Authority(t, "root")
	dir := func(p *ca.Pair) string { return certstest.Dir(t, p, root) }
	now := time.Now()
	good := dir(certstest.Member(t, root, loopback))
	expiring := dir(certstest.Issue(t, root, ca.Request{
		Name:      "m",
		Hosts:     []string{loopback},
		NotBefore: now.AddDate(-1, 0, 0),
		NotAfter:  now.AddDate(0, 0, 20),
	}))
	onlyServer := dir(certstest.Server(t, root, loopback))
	other := certstest.Authority(t, "other")
	foreign := certstest.Dir(t, certstest.Member(t, other, loopback), other)
	day := ca.Request{Name: "day", Hosts: []string{loopback}, NotAfter: now.Add(24 * time.Hour)}
	shortLived := dir(certstest.Issue(t, root, day))
	day.Authority = true
	shortAuthority := certstest.Dir(t, root, certstest.Issue(t, nil, day))
	outgoing := "ssl.quorum.client.keyStore.location=" + foreign
	incoming := "\nssl.quorum.server.trustStore.location=" + foreign
	clients := "client.portUnification=true\nssl.clientAuth=none\nssl.keyStore.location=" + onlyServer
	revoked := certstest.Member(t, root, loopback)
	list := func(pairs ...*ca.Pair) string { return certstest.ListFile(t, root, pairs...) }
	for _, tt := range []struct {
		name, keyStore, more string
		code                 int
		want                 string // once in the output; if it is empty, there is no warning
	}{
		{"directory", good, "", 0, ""},
		{"two files", good + "/tls.crt", "ssl.quorum.keyStore.keyLocation=" + good + "/tls.key", 0, ""},
		{"other key", good + "/tls.crt", "ssl.quorum.keyStore.keyLocation=" + expiring + "/tls.key", exit.Invalid, "does not belong to"},
		{"missing", good + "/none", "", exit.Invalid, "no such file"},
		{"other authority", dir(certstest.Member(t, certstest.Authority(t, "x"), loopback)), "", exit.Invalid, "would refuse this one"},
		{"other host", dir(certstest.Member(t, root, "zk9")), "", exit.Invalid, "is for zk9; expected 127.0.0.1"},
		{"any host", dir(certstest.Member(t, root, "zk9")), "ssl.quorum.hostnameVerification=false", 0, ""},
		{"expires soon", expiring, "", 0, "expires in 20 days"},
		{"one purpose", onlyServer, "", 0, "lacks clientAuth"},
		{"two stores", onlyServer, "ssl.quorum.client.keyStore.location=" + good, 0, ""},
		{"two authorities", good, outgoing + incoming, 0, ""},
		{"untrusted as client", good, outgoing, exit.Invalid, "would refuse this one"},
		{"untrusted as server", foreign, incoming, exit.Invalid, "would refuse this one"},
		{"client is not verified", good, outgoing + "\nssl.quorum.clientAuth=none", 0, "no effect with"},
		{"quorum chain", good, "", 0, "quorum: the chain of the certificate CN=member"},
		{"short-lived", shortLived, "", 0, "CN=day expires in 24 hours"},
		{"error and expiry", good, "ssl.quorum.trustStore.location=" + shortAuthority, exit.Invalid, "CN=day expires"},
		{"client port without trust store", good, clients, 0, ""},
		{"store of commands", good, clients + "\nssl.client.keyStore.location=" + shortLived, 0, "CN=day expires"},
		{"no second store", good, "ssl.quorum.client.keyStore.location=/none", exit.Invalid, "ssl.quorum.client.keyStore.location=/none"},
		{"protocol", good, "ssl.quorum.enabledProtocols=TLSv9", exit.Invalid, "ssl.quorum.enabledProtocols"},
		{"CRL", good, "ssl.quorum.crl=true", exit.Invalid, "CAs: the certificate CN=member cannot be checked for revocation"},
		{"CRL for clients", good, clients + "\nssl.crl=true\nssl.trustStore.location=" + good + "\nssl.clientAuth=need", 0, "clients are refused if they have the same problem"},
		{"CRL file", good, "zebu.ssl.quorum.crlFile=" + list(), 0, ""},
		{"revoked", dir(revoked), "zebu.ssl.quorum.crlFile=" + list(revoked), exit.Invalid, "CAs: the certificate CN=member is revoked in"},
		{"no CRL file", good, "zebu.ssl.quorum.crlFile=" + good + "/none", exit.Invalid, "no such file"},
		{"suites for another key", good, "ssl.quorum.ciphersuites=TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", exit.Invalid, "none of them works with the ECDSA key"},
		{"OCSP", good, "ssl.quorum.ocsp=true", exit.Invalid, "ssl.quorum.ocsp=true: zebu does not query"},
		{"Java class", good, "ssl.quorum.context.supplier.class=a.B", exit.Invalid, "cannot load Java classes"},
		{"plain text", good, "portUnification=true", 0, "accepts servers without TLS"},
		{"client port", good, "client.portUnification=true\nssl.keyStore.location=" + good, exit.Invalid, "ssl.trustStore.location: not set"},
		{"etcd", good, "etcd.clientPort=0\netcd.certFile=" + expiring + "/tls.crt\netcd.keyFile=" + expiring + "/tls.key", 0, "etcd.certFile: the certificate CN=m expires"},
		{"audit file", good, "audit.enable=true\nzebu.audit.file=" + good, exit.Invalid, "not a regular file"},
	} {
		c := serverDir{t, t.TempDir()}
		c.write("myid", "1")
		c.write("zoo.cfg", fmt.Sprintf("dataDir=%s\nclientPort=0\ninitLimit=5\nsyncLimit=5\n"+
			"server.1=127.0.0.1:%d:%d\nserver.2=127.0.0.2:1:2\nserver.3=127.0.0.3:1:2\n"+
			"X509AuthenticationProvider.superUser=CN=super\n"+
			"admin.serverPort=0\nadmin.forceHttps=true\nadmin.serverAddress=127.0.0.1\n"+
			"sslQuorum=true\nssl.quorum.trustStore.location=%s\nssl.quorum.keyStore.location=%s\n%s\n",
			c.dir, c.port(), c.port(), good, tt.keyStore, tt.more))
		out, code := run(t, "config", "check", "--given", filepath.Join(c.dir, "zoo.cfg"))
		found := strings.Count(out, tt.want) == 1
		if tt.want == "" {
			found = !strings.Contains(out, "Warnings")
		}
		if code != tt.code || !found {
			t.Errorf("%s: exit code %d, want %d and %q:\n%s", tt.name, code, tt.code, tt.want, out)
		}
	}
}

// TestCheckChainsForClients checks that each port is reported, and that a separate authority for
// clients causes neither an error nor a warning.
func TestCheckChainsForClients(t *testing.T) {
	const config = `dataDir=DIR
secureClientPort=0
ssl.keyStore.location=DIR
ssl.trustStore.location=DIR
admin.serverPort=0
admin.forceHttps=true
X509AuthenticationProvider.superUser=CN=super
ssl.quorum.keyStore.location=DIR
ssl.quorum.trustStore.location=DIR
metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider
metricsProvider.httpsPort=0
metricsProvider.ssl.keyStore.location=DIR
metricsProvider.ssl.trustStore.location=DIR
etcd.clientPort=0
etcd.certFile=DIR/tls.crt
etcd.keyFile=DIR/tls.key
etcd.trustedCAFile=DIR/ca.crt
`
	root, clients := certstest.Authority(t, "root"), certstest.Authority(t, "clients")
	for trusted, want := range map[*ca.Pair]string{
		root:    "CN=zk1, signed by CN=root, leads to",
		clients: "(it has CN=clients). That is correct if clients have their own authority",
	} {
		dir := certstest.Dir(t, certstest.Server(t, root, "zk1"), trusted)
		file := writeText(t, "zoo.cfg", strings.ReplaceAll(config, "DIR", dir))
		table, tableCode := run(t, "config", "check", "--given", file)
		out, code := run(t, "config", "check", "--given", file, "-o", "json")
		var r configcheck.Report
		err := json.Unmarshal([]byte(out), &r)
		require.Zero(t, code, out)
		require.Zero(t, tableCode)
		require.NoError(t, err, out)
		require.Empty(t, r.Warnings)
		require.Len(t, r.Chains, 4)
		for i, link := range []string{"client port", "AdminServer", "metrics", "etcd API"} {
			c := r.Chains[i]
			if c.Link != link || c.Trusted != (trusted == root) || !strings.Contains(c.Message, want) ||
				!strings.Contains(table, "\n  "+link+": "+c.Message+"\n") {
				t.Errorf("%s: got %+v, want %q:\n%s", link, c, want, table)
			}
		}
	}
}
