package discovery

import (
	"context"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

func TestServer(t *testing.T) {
	f := newTestTree(t)
	f.create("/services/web/a", curator("192.0.2.10", "80"))
	s, err := Open(Options{Source: f, Places: allPlaces, Log: zap.NewNop(), DNS: "127.0.0.1:0", HTTP: "127.0.0.1:0", Datacenter: "dc1"})
	require.NoError(t, err)
	s.catalog.syncTimeout = time.Minute
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()
	for _, network := range []string{"udp", "tcp"} {
		c := dns.Client{Net: network, Timeout: time.Minute}
		m, _, err := c.Exchange(new(dns.Msg).SetQuestion("web.service.consul.", dns.TypeA), s.DNSAddr().String())
		require.NoError(t, err, network)
		assert.Len(t, m.Answer, 1, network)
	}
	// Changes that a client has seen are in the next answer.
	for _, port := range []string{"81", "82", "83"} {
		f.set("/services/web/a", curator("192.0.2.10", port))
		c := dns.Client{Timeout: time.Minute}
		m, _, err := c.Exchange(new(dns.Msg).SetQuestion("web.service.consul.", dns.TypeSRV), s.DNSAddr().String())
		require.NoError(t, err, "port %s", port)
		require.Len(t, m.Answer, 1, "port %s", port)
		assert.Contains(t, m.Answer[0].String(), " "+port+" ", "port %s", port)
	}
	r, err := http.Get("http://" + s.HTTPAddr().String() + "/v1/catalog/services")
	require.NoError(t, err)
	assert.Equal(t, 200, r.StatusCode)
	polling := make(chan error, 1)
	go func() {
		r, err := http.Get("http://" + s.HTTPAddr().String() + "/v1/catalog/services?index=8")
		if err == nil {
			r.Body.Close()
		}
		polling <- err
	}()
	cancel()
	assert.NoError(t, <-ended)
	<-polling
	assert.ErrorIs(t, s.httpListener.Close(), net.ErrClosed, "the port is still open")
}

func TestPortInUse(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer ln.Close()
	for setting, o := range map[string]Options{"discovery.dnsPort": {DNS: ln.Addr().String(), HTTP: "127.0.0.1:0"}, "discovery.httpPort": {HTTP: ln.Addr().String()}} {
		o.Source, o.Log = newTestTree(t), zap.NewNop()
		_, err := Open(o)
		assert.ErrorContains(t, err, setting)
	}
}

// TestDNSWithoutQuestion sends a header that announces a question, and nothing else.
func TestDNSWithoutQuestion(t *testing.T) {
	s, err := Open(Options{Source: newTestTree(t), Log: zap.NewNop(), DNS: "127.0.0.1:0"})
	require.NoError(t, err)
	ended := make(chan error, 1)
	go func() { ended <- s.Run(t.Context()) }()
	t.Cleanup(func() { <-ended })
	for _, network := range []string{"udp", "tcp"} {
		c, err := dns.DialTimeout(network, s.DNSAddr().String(), time.Minute)
		require.NoError(t, err)
		defer c.Close()
		require.NoError(t, c.SetDeadline(time.Now().Add(time.Minute)))
		_, err = c.Write([]byte{0, 7, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0})
		require.NoError(t, err)
		m, err := c.ReadMsg()
		require.NoError(t, err, network)
		assert.Equal(t, dns.RcodeFormatError, m.Rcode, network)
	}
}

func TestHTTPPanicIsLogged(t *testing.T) {
	core, logs := observer.New(zap.WarnLevel)
	s, err := Open(Options{Source: newTestTree(t), Log: zap.New(core), HTTP: "127.0.0.1:0"})
	require.NoError(t, err)
	s.http.o = nil // makes the handler panic
	ended := make(chan error, 1)
	go func() { ended <- s.Run(t.Context()) }()
	t.Cleanup(func() { <-ended })
	if r, err := http.Get("http://" + s.HTTPAddr().String() + "/v1/catalog/datacenters"); err == nil {
		r.Body.Close()
		t.Fatal("the handler did not panic")
	}
	// Package http logs a panic before it closes the connection.
	if logs.FilterMessageSnippet("panic").Len() == 0 {
		t.Errorf("log: %v, want a line about the panic", logs.All())
	}
}
