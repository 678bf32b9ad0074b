package daemon

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"github.com/stretchr/testify/assert"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"zebu/conf"
	"zebu/internal/access/guard"
	"zebu/internal/etcd/etcdflags"
	"zebu/status"
	"zebu/status/statustest"
)

// TestStartWarnsAboutAccess opens no port.
func TestStartWarnsAboutAccess(t *testing.T) {
	open := &guard.Guard{Policy: conf.AnonymousAllow}
	open.Inspect = func(_ context.Context, _ guard.Need, _ *guard.Visit, f *guard.Facts) error {
		f.AuthLevel = guard.Anonymous
		return nil
	}
	for ip, want := range map[string]int64{"0.0.0.0": 1, "127.0.0.1": 0} {
		core, logged := observer.New(zap.WarnLevel)
		d, report := Daemon{cfg: conf.Default(), log: zap.New(core)}, statustest.New().Report()
		d.reportOpenAdmin(report, open, &net.TCPAddr{IP: net.ParseIP(ip), Port: 8080})
		gauge := status.Gauge{Name: "zebu_admin_open", Value: want}
		assert.Len(t, logged.All(), int(want), ip)
		assert.Contains(t, report.Gauges(), gauge, ip)
	}
}

func TestHostIsCheckedWithoutJSONGateway(t *testing.T) {
	f := &etcdflags.Flags{
		HostWhitelist:   []string{"*", "listed.example"},
		AdvertiseClient: []url.URL{{Host: "advertised.example:2379"}},
	}
	passes := func(base string) (passed bool) {
		next := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { passed = true })
		r := httptest.NewRequest(http.MethodGet, base+"/zebu/traffic", nil)
		checkHost(next, f, []string{"own"}).ServeHTTP(httptest.NewRecorder(), r)
		return passed
	}
	for base, want := range map[string]bool{
		"http://page.example:2379":       false,
		"https://page.example:2379":      true,
		"http://127.0.0.1:2379":          true,
		"http://own:2379":                true,
		"http://listed.example":          true,
		"http://advertised.example:2379": true,
	} {
		assert.Equal(t, want, passes(base), "%s:", base)
	}
	f.JSON = true
	assert.True(t, passes("http://page.example"), "the reports are stricter than the JSON gateway")
}
