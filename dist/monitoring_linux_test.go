package dist

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"zebu/test/harness/certstest"
	"zebu/test/harness/freeport"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// queries returns the expressions of the dashboard and of the alert rules.
func queries(t *testing.T) (all []string) {
	t.Helper()
	var dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	var alerts struct {
		Groups []struct{ Rules []struct{ Expr string } }
	}
	read := func(name string, unmarshal func([]byte, any) error, to any) {
		text, err := os.ReadFile(filepath.Join("monitoring", name))
		if err == nil {
			err = unmarshal(text, to)
		}
		require.NoError(t, err)
	}
	read("dashboard.json", json.Unmarshal, &dashboard)
	read("alerts.yml", yaml.Unmarshal, &alerts)
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			all = append(all, target.Expr)
		}
	}
	for _, rule := range alerts.Groups[0].Rules {
		all = append(all, rule.Expr)
	}
	return all
}

var (
	// notMetric matches the words of PromQL. "up" comes from Prometheus itself, and
	// job:zebu:present from a rule.
	notMetric = regexp.MustCompile(`(\w+ by|and on) \([^)]*\)|\w+\(|\[[^]]*]|\b(up|and|or)\b|job:zebu:present`)
	selector  = regexp.MustCompile(`([a-z]\w+)(?:\{[^}]*?(quantile="[^"]*")?})?`)
)

// TestMonitoringUsesRealMetrics compares the queries with the metrics of a running leader.
func TestMonitoringUsesRealMetrics(t *testing.T) {
	e := peertest.NewEnsemble(t, "zebu", "zebu")
	certificates := certstest.Dir(t, certstest.Server(t, certstest.Authority(t, "ca"), "localhost"))
	common, ports := e.Lines, map[int]int{}
	for id := 1; id <= 2; id++ {
		port, err := freeport.NextRange(3)
		require.NoError(t, err)
		ports[id], e.Member(id).EtcdPort = port, port+1
		e.Lines = append([]string{
			"metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider",
			"metricsProvider.httpHost=127.0.0.1", fmt.Sprint("metricsProvider.httpPort=", port),
			"secureClientPortAddress=127.0.0.1", fmt.Sprint("secureClientPort=", port+2),
			"ssl.keyStore.location=" + certificates, "ssl.clientAuth=none",
		}, common...)
		e.Launch(id)
	}
	e.AwaitServing(1, 2)
	e.Digests.Poll()       // the test can end before the first periodic poll
	e.Connect(time.Minute) // a new session is a write
	leader := e.Leader()
	metrics, checked := scrape(t, ports[leader]), 0
	for _, query := range queries(t) {
		for _, s := range selector.FindAllStringSubmatch(notMetric.ReplaceAllString(query, " "), -1) {
			checked++
			if !regexp.MustCompile(`(?m)^` + s[1] + `[ {].*` + s[2]).MatchString(metrics) {
				t.Errorf("%s: the server has no %s %s", query, s[1], s[2])
			}
		}
	}
	assert.GreaterOrEqual(t, checked, 50)
	assert.Contains(t, metrics, "\nzebu_serving 1\n")
	e.Kill(3 - leader)
	wait.Until(t, "zebu_serving 0", func() bool {
		return strings.Contains(scrape(t, ports[leader]), "\nzebu_serving 0\n")
	})
}

func scrape(t *testing.T, port int) string {
	t.Helper()
	response, err := http.Get(fmt.Sprintf("http://127.0.0.1:%d/metrics", port))
	require.NoError(t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	return string(text)
}
