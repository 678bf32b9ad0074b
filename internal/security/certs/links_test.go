package certs

import (
	"crypto/tls"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/security/certs/ca"
	"zebu/test/harness/certstest"
)

// TestLinks checks that the first expiry of all certificates is found.
func TestLinks(t *testing.T) {
	var links Links
	if end := links.End(); !end.IsZero() {
		t.Errorf("no certificates expire on %v", end)
	}
	root := certstest.Authority(t, "root")
	end := time.Now().Add(48 * time.Hour).Truncate(time.Second)
	for _, request := range []ca.Request{{Name: "long"}, {Name: "short", NotAfter: end}} {
		s, _ := newSource(t, dirOptions(request.Name, certstest.Dir(t, certstest.Issue(t, root, request), root)))
		links.Add(s)
	}
	if got := links.End(); !got.Equal(end) {
		t.Errorf("%v, want %v", got, end)
	}
	all := links.All()
	require.Len(t, all, 2)
	assert.Equal(t, "short", all[1].Link())
}

// TestStrict checks that a strict source fills VerifiedChains, from which the etcd API gets the
// name of the user, and that its explanations are as good as without it.
func TestStrict(t *testing.T) {
	root := certstest.Authority(t, "root")
	o := dirOptions("etcd API", certstest.Dir(t, certstest.Server(t, root, "zk1"), root))
	o.Strict = true
	server, logs := newSource(t, o)
	config := server.ServerConfig()
	var chains int
	current := config.GetConfigForClient
	config.GetConfigForClient = func(h *tls.ClientHelloInfo) (*tls.Config, error) {
		c, err := current(h)
		c = c.Clone()
		verify := c.VerifyConnection
		c.VerifyConnection = func(state tls.ConnectionState) error {
			chains = len(state.VerifiedChains)
			return verify(state)
		}
		return c, err
	}
	known, _ := newSource(t, dirOptions("client", certstest.Dir(t, certstest.Client(t, root, "app"), root)))
	_, err, _ := handshake(t, config, known.ClientConfig("zk1"))
	assert.NoError(t, err)
	assert.NotZero(t, chains)
	other := certstest.Authority(t, "other")
	pair := certstest.Client(t, other, "app")
	untrusted, _ := newSource(t, dirOptions("client", certstest.Dir(t, pair, root)))
	_, err, _ = handshake(t, config, untrusted.ClientConfig("zk1"))
	require.Error(t, err, "a certificate of another authority was accepted")
	if reason := server.HandshakeFailed("127.0.0.1:1234", err); reason != ReasonAuthority {
		t.Errorf("got %s, want %s: %v", reason, ReasonAuthority, logs.All()[logs.Len()-1])
	}
}
