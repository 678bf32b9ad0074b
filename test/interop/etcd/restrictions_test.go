package etcd

import (
	"crypto/tls"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// probe is an HTTP request, and whether it must succeed.
type probe struct {
	url, host string
	tls       *tls.Config
	succeeds  bool
}

const (
	jsonPut = "/v3/kv/put"
	grpcPut = "/etcdserverpb.KV/Put"
)

func (p probe) send(t *testing.T) (succeeded bool) {
	method, body, protocols := http.MethodGet, "", new(http.Protocols)
	isGRPC := strings.HasSuffix(p.url, grpcPut)
	if isGRPC {
		method, body = http.MethodPost, "\x00\x00\x00\x00\x03\x0a\x01k"
	} else if strings.HasSuffix(p.url, jsonPut) {
		method, body = http.MethodPost, `{"key":"aw=="}`
	}
	// With TLS it offers both versions, as a browser or a proxy does.
	protocols.SetHTTP1(!isGRPC || p.tls != nil)
	protocols.SetHTTP2(isGRPC)
	protocols.SetUnencryptedHTTP2(isGRPC)
	request, err := http.NewRequestWithContext(t.Context(), method, p.url, strings.NewReader(body))
	require.NoError(t, err)
	request.Host = p.host
	if isGRPC {
		request.Header.Set("Content-Type", "application/grpc")
	}
	transport := &http.Transport{TLSClientConfig: p.tls.Clone(), Protocols: protocols}
	defer transport.CloseIdleConnections()
	response, err := transport.RoundTrip(request)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	return response.StatusCode == http.StatusOK
}

// TestRestrictions checks that etcd and zebu refuse the same requests.
func TestRestrictions(t *testing.T) {
	t.Parallel()
	etcd, zebu := programs(t)
	_, certificates, secure := kubeadm(t)
	anonymous := &tls.Config{RootCAs: secure.RootCAs}
	for name, program := range map[string]string{"etcd": etcd, "zebu": zebu} {
		plain, encrypted := "http://"+freeAddress(t), "https://"+freeAddress(t)
		plainHTTP, encryptedHTTP := "http://"+freeAddress(t), "https://"+freeAddress(t)
		metrics := "https://" + freeAddress(t)
		for _, c := range []struct {
			flags  []string
			probes []probe
		}{
			{
				[]string{"--listen-client-http-urls=" + plainHTTP + "," + encryptedHTTP, "--enable-grpc-gateway=false"},
				[]probe{
					{plain + grpcPut, "", nil, true},
					{plain + "/version", "", nil, false},
					{encrypted + grpcPut, "", secure, true},
					{encrypted + "/version", "", secure, false},
					{plainHTTP + "/health", "", nil, true},
					{plainHTTP + jsonPut, "", nil, false},
					{plainHTTP + grpcPut, "", nil, false},
					{encryptedHTTP + "/health", "", secure, true},
					{encryptedHTTP + jsonPut, "", secure, false},
					{encryptedHTTP + grpcPut, "", secure, false},
				},
			},
			{
				[]string{"--host-whitelist=good.example", "--listen-metrics-urls=" + metrics},
				[]probe{
					{plain + jsonPut, "good.example:80", nil, true},
					{plain + jsonPut, "other.example", nil, false},
					{plain + "/version", "", nil, false},
					{plain + grpcPut, "other.example", nil, true},
					{encrypted + "/version", "other.example", secure, true},
					{metrics + "/health", "", secure, true},
					{metrics + "/health", "", anonymous, false},
				},
			},
		} {
			m := newMembers(t, "http", 1)[0]
			flags := slices.Concat(certificates, c.flags,
				[]string{"--listen-client-urls=" + plain + "," + encrypted})
			startMembers(t, program, flags, m)
			for _, p := range c.probes {
				if p.send(t) != p.succeeds {
					t.Errorf("%s %v: expected %v for %s with the host %q", name, c.flags,
						p.succeeds, p.url, p.host)
				}
			}
			killMembers(m)
		}
	}
}
