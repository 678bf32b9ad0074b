package daemon

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"testing"

	"go.uber.org/zap"

	"zebu/internal/dev/freeport"
	"zebu/internal/security/certs/certstest"
)

// TestMetricsShareAPort serves HTTP and HTTPS on one port, as ZooKeeper 3.10 does.
func TestMetricsShareAPort(t *testing.T) {
	port, err := freeport.Next()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	keys := certstest.Dir(t, certstest.Server(t, certstest.Authority(t, "ca"), "localhost"))
	cfg := load(t, dir, fmt.Sprintf(`dataDir=%s
		clientPort=0
		clientPortAddress=127.0.0.1
		admin.enableServer=false
		metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider
		metricsProvider.httpHost=127.0.0.1
		metricsProvider.httpsPort=%d
		metricsProvider.ssl.keyStore.location=%s
		metricsProvider.ssl.need.client.auth=false`, dir, port, keys), 1)
	cfg.Metrics.Addr = cfg.Metrics.SecureAddr
	defer start(t, Options{Config: cfg, Log: zap.NewNop()})()
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	defer transport.CloseIdleConnections()
	for _, scheme := range []string{"http", "https"} {
		response, err := (&http.Client{Transport: transport}).Get(fmt.Sprint(scheme, "://127.0.0.1:", port, "/metrics"))
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != http.StatusOK {
			t.Errorf("%s: %s", scheme, response.Status)
		}
	}
}
