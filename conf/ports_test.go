package conf

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestPortConflicts(t *testing.T) {
	const prometheus = "metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider\n"
	for _, tt := range []struct{ name, text, want string }{
		{"all different", "etcd.clientPort=2379\n" + prometheus, ""},
		{"any port", "etcd.clientPort=0\nadmin.serverPort=0\n", ""},
		{"etcd", "etcd.clientPort=2181\n", "etcd.clientPort=2181: port 2181 is also used by clientPort"},
		{"different addresses", "clientPortAddress=10.0.0.1\netcd.clientPort=2181\n", ""},
		{"one address, written in two ways", "clientPortAddress=localhost\netcd.clientPort=2181\n", "port 2181 is also used by clientPort"},
		{"localhost and another loopback address", "clientPortAddress=localhost\netcd.clientPort=2181\netcd.clientPortAddress=127.0.0.2\n", ""},
		{"metrics", prometheus + "metricsProvider.httpPort=2181\n", "metricsProvider.httpPort=2181: port 2181 is also used by clientPort"},
		{"metrics and AdminServer", prometheus + "metricsProvider.httpPort=8080\n", "?admin.serverPort: port 8080 is also used by metricsProvider.httpPort: the AdminServer is disabled"},
		{"AdminServer", "admin.serverPort=2181\n", "?admin.serverPort: port 2181 is also used by clientPort: the AdminServer is disabled"},
		{"AdminServer that is off", "admin.serverPort=2181\nadmin.enableServer=false\n", ""},
		{"election", "server.1=a:1:2181\nserver.2=b:1:2\n", ""},
		{"election at all addresses", "quorumListenOnAllIPs=true\nserver.1=a:1:2181\nserver.2=b:1:2\n", "server.1=a:1:2181: port 2181 is also used by clientPort"},
		{"other member", "server.1=a:1:2\nserver.2=b:1:2181\n", ""},
		{"two members at one address", "server.1=a:1:2\nserver.2=b:1:2\nserver.3=A:3:2\n", "?server.3: A:2 is also an address of server.1"},
		{"observer master", "observerMasterPort=3888\nserver.1=a:2888:3888\nserver.2=b:2888:3888\n", "observerMasterPort=3888: port 3888 is also used by server.1"},
		{"observer master at the quorum port", "observerMasterPort=2888\nserver.1=a:2888:3888\nserver.2=b:2888:3888\n", ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			_, lines := inDir(t, "1")
			host := "clientPortAddress=127.0.0.1\n"
			if strings.Contains(tt.text, "clientPortAddress") {
				host = ""
			}
			c, err := loadText(t, lines+host+tt.text, Options{})
			want, warned := strings.CutPrefix(tt.want, "?")
			if !warned && want != "" {
				if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
					t.Errorf("error %v, want %s", err, want)
				}
				return
			}
			require.NoError(t, err)
			got := ""
			for _, w := range c.Warnings() {
				if w.Severity == Serious {
					got += w.String()
				}
			}
			if !strings.Contains(got, want) || (want == "") != (got == "") {
				t.Errorf("warnings %q, want %q", got, want)
			}
			off := strings.Contains(want, "AdminServer is disabled") || strings.Contains(tt.text, "enableServer=false")
			assert.NotEqual(t, c.Admin.Enabled, off, "AdminServer")
		})
	}
}

// TestLoneServerWithOtherID checks that a standalone server never runs without a client port.
func TestLoneServerWithOtherID(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(dir+"/myid", []byte("2\n"), 0o600))
	const line = "\nserver.1=localhost:2888:3888;127.0.0.1:2182\n"
	for text, want := range map[string]string{
		"dataDir=" + dir + line:                       "127.0.0.1:2182",
		"dataDir=" + dir + "/without-myid" + line:     "127.0.0.1:2182",
		"dataDir=" + dir + line + "clientPort=2183\n": ":2183",
	} {
		if got := mustLoad(t, text, Options{}).Client.Addr.String(); got != want {
			t.Errorf("%q: the address is %q, want %q", text, got, want)
		}
	}
}
