package daemon

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/conf/etcdflags"
	"zebu/test/harness/zoocfg"
)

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

func TestOnlyAConsoleWithoutZooCfgGetsAPassword(t *testing.T) {
	const local = "clientPort=0\nclientPortAddress=127.0.0.1\n" +
		"admin.serverAddress=127.0.0.1\nadmin.serverPort=0\ndataDir="
	for _, tt := range []struct{ isBuiltIn, hasConsole bool }{{true, true}, {true, false}, {false, true}} {
		dir, cfg := t.TempDir(), conf.Default()
		own := zoocfg.LoadMember(t, dir, 1, local+dir)
		if tt.isBuiltIn {
			cfg.DataDir, cfg.DataLogDir = dir, dir
			cfg.Client, cfg.Admin, cfg.Etcd = own.Client, own.Admin, own.Etcd
		} else {
			cfg = own
		}
		cfg.Admin.Enabled = tt.hasConsole
		var out strings.Builder
		start(t, Options{Config: cfg, Log: zap.NewNop(), Out: &out})()
		want := tt.isBuiltIn && tt.hasConsole
		assert.Equal(t, want, cfg.Auth.SuperDigest != "", "%+v", tt)
		assert.Equal(t, want, strings.Contains(out.String(), "super.auth"), "%+v: %s", tt, &out)
	}
}
