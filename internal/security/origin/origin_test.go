package origin

import (
	"crypto/tls"
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
)

func request(host string, origins ...string) *http.Request {
	return &http.Request{Host: host, Header: http.Header{"Origin": origins}}
}

func TestAllowed(t *testing.T) {
	some := []string{"https://ui.example.com", "http://localhost:3000/"}
	for _, tt := range []struct {
		origins []string // the Origin headers of the request
		allowed []string
		want    bool
	}{
		{nil, nil, true},
		{nil, some, true},
		{[]string{"http://evil.example"}, nil, false},
		{[]string{""}, nil, false},
		{[]string{"null"}, nil, false},
		{[]string{"null"}, some, false},
		{[]string{"null"}, []string{"null"}, true},
		{[]string{"null"}, []string{"*"}, true},
		{[]string{"http://evil.example"}, []string{"*"}, true},
		{[]string{"https://ui.example.com"}, some, true},
		{[]string{"https://ui.example.com:443"}, some, true},
		{[]string{"HTTPS://UI.example.com"}, some, true},
		{[]string{"http://ui.example.com"}, some, false},
		{[]string{"https://ui.example.com:444"}, some, false},
		{[]string{"https://ui.example.com.evil.example"}, some, false},
		{[]string{"https://ui.example.com@evil.example"}, some, false},
		{[]string{"http://localhost:3000"}, some, true},
		{[]string{"http://localhost"}, some, false},
		{[]string{"http://localhost:3000", "http://evil.example"}, some, false},
	} {
		assert.Equal(t, tt.want, Allowed(request("127.0.0.1:2379", tt.origins...), tt.allowed),
			"Allowed(Origin %q, %q)", tt.origins, tt.allowed)
	}
}

func TestSameOrigin(t *testing.T) {
	names := []string{"zk1.example.com", ""}
	for _, tt := range []struct {
		host, origin string
		want         bool
	}{
		{"127.0.0.1:8080", "http://127.0.0.1:8080", true},
		{"127.0.0.1:8080", "http://127.0.0.1:8081", false},
		{"127.0.0.1:8080", "http://localhost:8080", false},
		{"127.0.0.1:8080", "http://evil.example", false},
		{"127.0.0.1:8080", "null", false},
		{"127.0.0.1:8080", "", false},
		{"", "", false},
		{"", "http://", false},
		{"localhost:8080", "http://localhost:8080", true},
		{"LocalHost:8080", "http://localhost:8080", true},
		{"localhost", "http://localhost", true},
		{"localhost:80", "http://localhost", true},
		{"[::1]:8080", "http://[::1]:8080", true},
		{"[0:0::1]:8080", "http://[::1]:8080", true},
		{"zk1.example.com:8080", "http://zk1.example.com:8080", true},
		{"zk1.example.com:8080", "https://zk1.example.com:8080", true}, // behind a proxy with TLS
		{"evil.example:8080", "http://evil.example:8080", false},       // DNS rebinding
		{"localhost.evil.example:8080", "http://localhost.evil.example:8080", false},
		{"127.0.0.1.evil.example:8080", "http://127.0.0.1.evil.example:8080", false},
	} {
		assert.Equal(t, tt.want, IsSameOrigin(request(tt.host, tt.origin), names),
			"IsSameOrigin(Host %s, Origin %s)", tt.host, tt.origin)
	}
	assert.False(t, IsSameOrigin(request("127.0.0.1:8080"), names),
		"a request without Origin counts as one of the server's own pages")
	if IsSameOrigin(request("127.0.0.1:8080", "http://127.0.0.1:8080", "http://127.0.0.1:8080"), names) {
		t.Error("a request with two origins counts as one of the server's own pages")
	}
}

func TestSameOriginOverTLS(t *testing.T) {
	for origin, want := range map[string]bool{"https://127.0.0.1:8080": true, "http://127.0.0.1:8080": false} {
		r := request("127.0.0.1:8080", origin)
		r.TLS = &tls.ConnectionState{}
		assert.Equal(t, want, IsSameOrigin(r, nil), "same origin over TLS, Origin %s", origin)
	}
}
