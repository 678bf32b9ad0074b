package admin

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/monitor/status/statustest"
)

// TestWebPagesChangeNothing sends the requests that a browser sends for web pages of another server
// and of this one.
func TestWebPagesChangeNothing(t *testing.T) {
	g := startGuarded(t, nil)
	level := zap.NewAtomicLevel()
	report := statustest.New().Report()
	h := g.with(Options{Report: report, Level: &level, RateInterval: -1, TempDir: t.TempDir()})
	g.guard.Names = []string{"zk1.example.com"}
	ask := func(method, path, host, origin string) int {
		r := httptest.NewRequest(method, "/commands/"+path, strings.NewReader(statustest.Snapshot))
		r.Host, r.RemoteAddr = host, "127.0.0.1:5000"
		r.Header.Set("Authorization", "digest super:test")
		r.Header.Set("Content-Type", "text/plain")
		if origin != "" {
			r.Header.Set("Origin", origin)
		}
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		if refused := strings.Contains(w.Body.String(), "Origin"); refused != (w.Code == http.StatusForbidden) {
			t.Errorf("%s: got %d %s, want Origin named if and only if it is 403",
				path, w.Code, w.Body)
		}
		return w.Code
	}
	change := map[string]string{
		"connection_stat_reset":          http.MethodGet,
		"crst":                           http.MethodGet,
		"stat_reset":                     http.MethodGet,
		"srst":                           http.MethodGet,
		"observer_connection_stat_reset": http.MethodGet,
		"set_trace_mask?traceMask=1":     http.MethodGet,
		"snapshot":                       http.MethodGet,
		"restore":                        http.MethodPost,
		"log_level?level=debug":          http.MethodPost,
	}
	for path, method := range change {
		for _, tt := range []struct {
			host, origin string
			code         int
		}{
			{"127.0.0.1:8080", "", 200},
			{"evil.example:8080", "", 200},
			{"127.0.0.1:8080", "http://evil.example", 403},
			{"127.0.0.1:8080", "null", 403},
			{"evil.example:8080", "http://evil.example:8080", 403},
			{"127.0.0.1:8080", "http://127.0.0.1:8080", 200},
			{"localhost:8080", "http://localhost:8080", 200},
			{"zk1.example.com:8080", "http://zk1.example.com:8080", 200},
		} {
			assert.Equal(t, tt.code, ask(method, path, tt.host, tt.origin),
				"%s, Host %s, Origin %q", path, tt.host, tt.origin)
		}
	}
	for _, path := range []string{"mntr", "stat", "ruok", "log_level", "gtmk"} {
		assert.Equal(t, 200, ask(http.MethodGet, path, "127.0.0.1:8080", "http://evil.example"),
			"%s, which changes nothing", path)
	}
}

// Browsers send no Origin for links and images, and Sec-Fetch-Site only to HTTPS and localhost.
func TestLinksAndImagesChangeNothing(t *testing.T) {
	g := startGuarded(t, allowAnonymous)
	h := g.with(Options{Report: statustest.New().Report()})
	const browser = "User-Agent: Mozilla/5.0\nAccept-Language: en\n"
	for _, tt := range []struct {
		host, headers string
		code          int
	}{
		{"localhost", "User-Agent: curl/8.5.0", 200},
		{"localhost", "User-Agent: Mozilla/5.0 WindowsPowerShell/5.1", 200},
		{"localhost", "User-Agent: node\nAccept-Language: *\nSec-Fetch-Mode: cors", 200},
		{"localhost", browser + "Sec-Fetch-Site: none", 200},
		{"localhost", browser + "Sec-Fetch-Site: none\nSec-Purpose: prefetch", 403},
		{"localhost", browser + "Sec-Fetch-Site: none\nSec-Purpose: prefetch;prerender", 403},
		{"localhost", browser + "Sec-Fetch-Site: cross-site", 403},
		{"localhost", "Sec-Fetch-Site: same-site", 403},
		{"192.0.2.1", browser, 403},
		{"192.0.2.1", browser + "Referer: http://evil.example/", 403},
		{"192.0.2.1", browser + "Referer: http://192.0.2.1/commands", 200},
		{"evil.example", browser + "Referer: http://evil.example/", 403},
	} {
		for path, want := range map[string]int{"srst": tt.code, "crst": tt.code, "mntr": 200} {
			r := httptest.NewRequest(http.MethodGet, "/commands/"+path, nil)
			r.Host = tt.host
			for line := range strings.Lines(tt.headers) {
				name, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
				r.Header.Set(name, value)
			}
			w := httptest.NewRecorder()
			h.ServeHTTP(w, r)
			assert.Equal(t, want, w.Code, "%s, %s, %q", path, tt.host, tt.headers)
		}
	}
}

func TestRefusalThroughAliasNamesSetting(t *testing.T) {
	for host, want := range map[string]bool{"alias.example": true, "localhost": false} {
		r := httptest.NewRequest(http.MethodGet, "http://"+host+"/commands/srst", nil)
		r.Header.Set("Sec-Fetch-Site", "same-origin")
		if got := refusalForWebPage(r, nil); strings.Contains(got, conf.HostNamesKey) != want {
			t.Errorf("%s: got %q, want the setting in it: %t", host, got, want)
		}
	}
}
