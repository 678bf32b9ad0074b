package gateway

import (
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestHostWhitelist(t *testing.T) {
	for _, tt := range []struct {
		allowed, host string
		hasTLS        bool
		want          int
	}{
		{"localhost", "localhost:2379", false, http.StatusOK},
		{"localhost", "localhost", false, http.StatusOK},
		{"localhost", "other.test:2379", false, http.StatusMisdirectedRequest},
		{"localhost", "other.test", false, http.StatusMisdirectedRequest},
		{"localhost", "other.test", true, http.StatusOK},
		{"*", "other.test", false, http.StatusOK},
	} {
		request, answer := httptest.NewRequest(http.MethodGet, "/", nil), httptest.NewRecorder()
		request.Host = tt.host
		if tt.hasTLS {
			request.TLS = &tls.ConnectionState{}
		}
		r := Restrictions{Hosts: []string{tt.allowed}}
		served := false
		serve := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { served = true })
		r.checkHost(serve).ServeHTTP(answer, request)
		if answer.Code != tt.want {
			t.Errorf("%+v: got the status %d, want %d", tt, answer.Code, tt.want)
		}
		assert.Equal(t, tt.want == http.StatusOK, served, "%+v", tt)
	}
}
