package daemon

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/conf/etcdflags"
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
