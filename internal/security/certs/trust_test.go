package certs

import (
	"crypto/x509"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/security/certs/ca"
	"zebu/test/harness/certstest"
)

// TestTrust compares the rules of Java, and the strict ones.
func TestTrust(t *testing.T) {
	now := time.Now()
	year := func(from, until int) ca.Request {
		return ca.Request{NotBefore: now.AddDate(from, 0, 0), NotAfter: now.AddDate(until, 0, 0)}
	}
	authority := func(name string, r ca.Request) *ca.Pair {
		r.Name, r.Authority = name, true
		return certstest.Issue(t, nil, r)
	}
	root, expiredRoot := authority("root", year(-1, 1)), authority("expired root", year(-2, -1))
	futureRoot := authority("future root", year(1, 2))
	middle := certstest.Issue(t, root, ca.Request{Name: "middle", Authority: true})
	expired := year(-2, -1)
	expired.Name, expired.Authority = "expired middle", true
	expiredMiddle := certstest.Issue(t, root, expired)
	expired.Authority = false
	expired.Name = "expired"
	pinnedExpired := certstest.Issue(t, nil, expired)
	selfSigned := certstest.Issue(t, nil, ca.Request{Name: "self"})
	forServers, pinnedServer := certstest.Server(t, root, "a"), certstest.Server(t, nil, "pinned")
	trusted := newTrust("ca.crt", []*x509.Certificate{
		root.Cert, expiredRoot.Cert, futureRoot.Cert,
		pinnedExpired.Cert, selfSigned.Cert, pinnedServer.Cert,
	})
	for _, c := range []struct {
		name         string
		pair         *ca.Pair
		java, strict Reason // why it is refused
		expired      bool   // it is accepted with a warning
	}{
		{"current", certstest.Client(t, root, "a"), "", "", false},
		{"intermediate authority", certstest.Client(t, middle, "a"), "", "", false},
		{"intermediate authority has expired", certstest.Client(t, expiredMiddle, "a"), ReasonExpired, ReasonExpired, false},
		{"authority has expired", certstest.Client(t, expiredRoot, "a"), "", ReasonExpired, true},
		{"authority is not yet valid", certstest.Client(t, futureRoot, "a"), "", ReasonExpired, true},
		{"expired", certstest.Issue(t, root, expired), ReasonExpired, ReasonExpired, false},
		{"in the trust store", selfSigned, "", "", false},
		{"in the trust store and expired", pinnedExpired, "", ReasonExpired, true},
		{"in the trust store with another purpose", pinnedServer, "", ReasonPurpose, false},
		{"other purpose", forServers, ReasonPurpose, ReasonPurpose, false},
		{"no purpose", certstest.Issue(t, root, ca.Request{Name: "a", Purposes: []x509.ExtKeyUsage{}}), "", "", false},
		{"any purpose", certstest.Issue(t, root, ca.Request{Name: "a", Purposes: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}), "", "", false},
		{"self-signed", certstest.Issue(t, nil, ca.Request{Name: "untrusted"}), ReasonAuthority, ReasonAuthority, false},
		{"other authority", certstest.Client(t, authority("other", year(-1, 1)), "a"), ReasonAuthority, ReasonAuthority, false},
		{"other authority with the same name", certstest.Client(t, authority("root", year(-1, 1)), "a"), ReasonAuthority, ReasonAuthority, false},
	} {
		for strict, want := range map[bool]Reason{false: c.java, true: c.strict} {
			end, err := trusted.verify(c.pair.Chain(), x509.ExtKeyUsageClientAuth, strict, now)
			var refused *PeerError
			reason := Reason("")
			if errors.As(err, &refused) {
				reason = refused.Reason
			}
			if reason != want || (!strict && (end != nil) != c.expired) {
				t.Errorf("%s, strict: %t: %v, expired: %t; want %q, %t",
					c.name, strict, err, end != nil, want, c.expired)
			}
		}
	}
}

// TestTrustMessages checks that errors name both sides.
func TestTrustMessages(t *testing.T) {
	root := certstest.Authority(t, "New CA")
	trusted := newTrust("/certs/ca.crt", []*x509.Certificate{root.Cert})
	old, expired := certstest.Authority(t, "Old CA"), certstest.Expired(t, root, "app7")
	middle := certstest.Issue(t, old, ca.Request{Name: "middle", Authority: true})
	for _, c := range []struct {
		pair *ca.Pair
		want string
	}{
		{certstest.Client(t, old, "app7"), "is signed by CN=Old CA, which is not in /certs/ca.crt (it has CN=New CA)"},
		{certstest.Client(t, middle, "app7"), "is signed by CN=Old CA, which is not in /certs/ca.crt (it has CN=New CA)"},
		{certstest.Client(t, certstest.Authority(t, "New CA"), "app7"), "is signed by another CN=New CA than the one in /certs/ca.crt: the names match, but the keys differ"},
		{certstest.Issue(t, nil, ca.Request{Name: "app7"}), "is self-signed and not in /certs/ca.crt (it has CN=New CA)"},
		{certstest.Server(t, root, "app7"), "is not for clients: its extended key usage lacks clientAuth"},
		{expired, "expired on " + expired.Cert.NotAfter.UTC().Format("2006-01-02")},
	} {
		_, err := trusted.verify(c.pair.Chain(), x509.ExtKeyUsageClientAuth, false, time.Now())
		if err == nil || !strings.HasPrefix(err.Error(), describeCert(c.pair.Cert)+" "+c.want) {
			t.Errorf("got %v, want %s", err, c.want)
		}
	}
}

// TestExpiredAuthority checks that a certificate of an expired authority is accepted with one
// warning.
func TestExpiredAuthority(t *testing.T) {
	now := time.Now()
	root := certstest.Issue(t, nil, ca.Request{
		Name:      "root",
		Authority: true,
		NotBefore: now.AddDate(-2, 0, 0),
		NotAfter:  now.AddDate(-1, 0, 0),
	})
	dir := certstest.Dir(t, certstest.Member(t, root, "zk1"), root)
	s, logs := newSource(t, dirOptions("quorum", dir))
	for range 2 {
		_, serverErr, clientErr := handshake(t, s.ServerConfig(), s.ClientConfig("zk1"))
		require.NoError(t, serverErr)
		require.NoError(t, clientErr)
	}
	warnings := logs.FilterMessageSnippet("although its authority CN=root expired on")
	if warnings.Len() != 1 {
		t.Errorf("%d warnings, want 1: %v", warnings.Len(), logs.All())
	}
	o := dirOptions("quorum", dir)
	o.Strict = true
	strict, _ := newSource(t, o)
	_, err, _ := handshake(t, strict.ServerConfig(), s.ClientConfig("zk1"))
	assert.Error(t, err, "a strict server accepted it")
}

// TestNoTrustStore checks that a server without a trust store refuses all certificates.
func TestNoTrustStore(t *testing.T) {
	root := certstest.Authority(t, "root")
	client, _ := newSource(t, dirOptions("client", certstest.Dir(t, certstest.Member(t, root, "zk1"), root)))
	o := client.options
	o.TrustStore, o.ClientAuth = Store{}, Want
	server, _ := newSource(t, o)
	_, err, _ := handshake(t, server.ServerConfig(), client.ClientConfig())
	require.Error(t, err)
	assert.Regexp(t, `because ssl\.trustStore\.location is not set$`, err.Error())
	o = client.options
	o.KeyStore = Store{}
	anonymous, _ := newSource(t, o)
	_, serverErr, clientErr := handshake(t, server.ServerConfig(), anonymous.ClientConfig())
	assert.NoError(t, serverErr, "without a certificate")
	assert.NoError(t, clientErr, "without a certificate")
}
