package conf

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestSecurePorts checks which ports are opened, and that a port for TLS enables the scheme x509.
func TestSecurePorts(t *testing.T) {
	const store = "ssl.keyStore.location=/k\n"
	for _, tt := range []struct{ name, text, want string }{
		{"plain", "clientPort=2181\n" + store, "plain :2181, TLS "},
		{"zoo.cfg", "clientPort=2181\nsecureClientPort=2281\n" + store, "plain :2181, TLS :2281, x509"},
		{"one address", "clientPort=2181\nsecureClientPort=2281\nsecureClientPortAddress=10.0.0.1\n" + store, "plain :2181, TLS 10.0.0.1:2281, x509"},
		{"server line", "server.1=a:1:2;2181;2281\n" + store, "plain 0.0.0.0:2181, TLS 0.0.0.0:2281, x509"},
		{"both", "clientPort=2181\nsecureClientPort=2281\nserver.1=a:1:2;2181;2281\n" + store, "plain 0.0.0.0:2181, TLS 0.0.0.0:2281, x509"},
		{"zoo.cfg and server line", "clientPort=2181\nserver.1=a:1:2;;2281\n" + store, "plain :2181, TLS 0.0.0.0:2281, x509"},
		{"secure only", "server.1=a:1:2;;2281\n" + store, "plain , TLS 0.0.0.0:2281, x509"},
		{"no certificate", "clientPort=2181\nsecureClientPort=2281\n", "! secureClientPort=2281: ssl.keyStore.location is not set"},
		{"another", "clientPort=2181\nsecureClientPort=2282\nserver.1=a:1:2;;2281\n", "! secureClientPort=2282: the client address :2282 differs"},
		{"one port for both", "clientPort=2181\nclient.portUnification=true\n" + store, "plain :2181, TLS , x509"},
		{"one port without certificate", "clientPort=2181\nclient.portUnification=true\n", "plain :2181, TLS ; client.portUnification"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir, _ := inDir(t, "1")
			c, err := loadText(t, "dataDir="+dir+"\n"+tt.text, Options{})
			if want, failure := strings.CutPrefix(tt.want, "! "); failure {
				assert.ErrorContains(t, err, want)
				return
			}
			require.NoError(t, err)
			got := "plain " + c.Client.Addr.String() + ", TLS " + c.Client.SecureAddr.String()
			if c.Auth.HasScheme("x509") {
				got += ", x509"
			}
			for _, w := range c.Warnings() {
				if w.Severity == Serious {
					got += "; " + w.Key
				}
			}
			assert.Equal(t, tt.want, got)
		})
	}
}

func TestSecureMetrics(t *testing.T) {
	const class = "metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider\n"
	const secure = "httpsPort=7443 ssl.keyStore.location=/k "
	for _, tt := range []struct {
		name, keys, plain, secure string
		warnings                  int
	}{
		{"plain", "", ":7000", "", 0},
		{"TLS only", secure + "httpHost=127.0.0.1", "", "127.0.0.1:7443", 0},
		{"TLS and no plain port", secure + "httpPort=-1", "", ":7443", 0},
		{"one port for both", secure + "httpPort=7443", "", ":7443", 1},
		{"two ports", secure + "httpPort=7070", ":7070", ":7443", 0},
		{"no certificate", "httpsPort=7443", "", "", 1},
		{"no TLS", "httpPort=7070 httpsPort=-1", ":7070", "", 0},
	} {
		text := base + class
		for _, key := range strings.Fields(tt.keys) {
			text += "metricsProvider." + key + "\n"
		}
		c := mustLoad(t, text, Options{})
		plain, secure := c.Metrics.Addr.String(), c.Metrics.SecureAddr.String()
		assert.Equal(t, tt.plain, plain, tt.name)
		assert.Equal(t, tt.secure, secure, tt.name)
		assert.Len(t, c.Warnings(), tt.warnings, tt.name)
	}
	_, err := loadText(t, base+class+"metricsProvider.httpPort=-1\n", Options{})
	assert.Error(t, err, "metrics without a port were accepted")
}

// TestOneLineForOneCause checks that the most important warnings come first and that warnings with
// the same cause are grouped.
func TestOneLineForOneCause(t *testing.T) {
	c := mustLoad(t, base+`nio.numWorkerThreads=4
commitProcessor.numWorkerThreads=8
ssl.trustStore.location=/t
ssl.trustStore.password=hush
snapcount=5
client.portUnification=true
`, Options{Define: []string{"zookeeper.nio.numSelectorThreads=2"}})
	var got []string
	for _, cause := range c.Causes() {
		got = append(got, strings.ReplaceAll(cause.String(), c.File, "zoo.cfg"))
	}
	want := []string{
		"zoo.cfg:8: client.portUnification: clients that use TLS cannot connect, because " +
			"ssl.keyStore.location is not set",
		"zoo.cfg:7: snapcount: unknown; did you mean snapCount?",
		"-D, zoo.cfg:3,4: nio.numSelectorThreads, nio.numWorkerThreads, commitProcessor.numWorkerThreads: " + noPipeline,
	}
	assert.Equal(t, strings.Join(want, "\n"), strings.Join(got, "\n"))
}
