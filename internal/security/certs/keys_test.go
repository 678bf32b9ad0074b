package certs

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/security/certs/ca"
	"zebu/test/harness/certstest"
)

// withKeys returns options with a key store that has all the pairs.
func withKeys(t *testing.T, trusted *ca.Pair, pairs ...*ca.Pair) Options {
	t.Helper()
	var text []byte
	for _, p := range pairs {
		key, err := p.KeyPEM()
		require.NoError(t, err)
		text = slices.Concat(text, key, p.CertPEM())
	}
	return Options{
		KeyPrefix:  "ssl.",
		KeyStore:   Store{Location: write(t, "keys.pem", text)},
		TrustStore: Store{Location: write(t, "trust.pem", trusted.CertPEM())},
	}
}

func TestChoiceOfKey(t *testing.T) {
	root := certstest.Authority(t, "root")
	rsaKey, err := rsa.GenerateKey(rand.Reader, 1024)
	require.NoError(t, err)
	withRSA := certstest.Issue(t, root, ca.Request{Name: "rsa", Hosts: []string{"a"}, Key: rsaKey})
	a, b := certstest.Server(t, root, "a"), certstest.Server(t, root, "b")
	user, foreign := certstest.Client(t, root, "user"), certstest.Client(t, certstest.Authority(t, "other"), "foreign")
	o := withKeys(t, root, certstest.Expired(t, root, "old", "a"), foreign, user, withRSA, a, b)
	o.Role = Member
	source, _ := newSource(t, o)
	for _, c := range []struct {
		host   string
		suites []uint16
		want   *ca.Pair
	}{
		{"unknown", nil, a},
		{"a", nil, a},
		{"b", nil, b},
		{"b", []uint16{tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256}, withRSA},
	} {
		client := source.ClientConfig()
		client.ServerName = c.host
		if c.suites != nil {
			client.CipherSuites, client.MaxVersion = c.suites, tls.VersionTLS12
		}

		seen, serverErr, clientErr := handshake(t, source.ServerConfig(), client)
		if serverErr != nil || clientErr != nil || !seen.Equal(c.want.Cert) {
			t.Errorf("%s %v: server: %v, client: %v; want the certificate of %s",
				c.host, c.suites, serverErr, clientErr, c.want.Cert.Subject)
		}
	}
	r, _ := CheckChain(o, o)
	assert.True(t, r.Trusted, r.Text)
}

func TestKeyUsageOfClients(t *testing.T) {
	root := certstest.Authority(t, "root")
	trust := newTrust("trust.pem", root.Chain())
	for usage, refused := range map[x509.KeyUsage]bool{
		0:                             false,
		x509.KeyUsageDigitalSignature: false,
		x509.KeyUsageKeyEncipherment:  true,
	} {
		pair := certstest.Changed(t, root, func(c *x509.Certificate) { c.KeyUsage = usage })
		_, err := trust.verify(pair.Chain(), x509.ExtKeyUsageClientAuth, false, time.Now())
		if (err != nil) != refused || (refused && !strings.Contains(err.Error(), "lacks digitalSignature")) {
			t.Errorf("usage %d: %v, want a lack of digitalSignature: %t", usage, err, refused)
		}
		_, err = trust.verify(pair.Chain(), x509.ExtKeyUsageClientAuth, true, time.Now())
		assert.NoError(t, err, "usage %d by etcd's rules", usage)
		o := withKeys(t, root, pair)
		o.Role = Member
		r, _ := CheckChain(o, o)
		assert.NotEqual(t, refused, r.Trusted, "usage %d: %s", usage, r.Text)
	}
}

func TestRevocation(t *testing.T) {
	root := certstest.Authority(t, "root")
	revoked := certstest.Member(t, root)
	address := "file://" + certstest.ListFile(t, root, revoked)
	withList := func(like *ca.Pair) *ca.Pair {
		return certstest.Changed(t, root, func(c *x509.Certificate) {
			c.SerialNumber, c.CRLDistributionPoints = like.Cert.SerialNumber, []string{address}
		})
	}
	plain := certstest.Member(t, root)
	for _, c := range []struct {
		peer *ca.Pair
		file string
		want Reason
	}{
		{withList(plain), "", ""},
		{withList(revoked), "", ReasonRevoked},
		{plain, "", ReasonNoList},
		{plain, certstest.ListFile(t, root), ""},
		{plain, certstest.ListFile(t, root, plain), ReasonRevoked},
	} {
		o := withKeys(t, root, withList(plain))
		o.CRL, o.CRLFile = c.file == "", c.file
		checker, _ := newSource(t, o)
		peer, _ := newSource(t, withKeys(t, root, c.peer))
		_, asServer, _ := handshake(t, checker.ServerConfig(), peer.ClientConfig())
		_, _, asClient := handshake(t, peer.ServerConfig(), checker.ClientConfig())
		for _, err := range []error{asServer, asClient} {
			var got Reason
			if err != nil {
				_, got = checker.Describe("peer", err)
			}
			assert.Equal(t, c.want, got, "%v,", err)
		}
	}
}
