package etcd

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/security/certs/ca"
	"zebu/test/harness/certstest"
)

func revocationList(t *testing.T, authority, revoked *ca.Pair) []byte {
	t.Helper()
	issuer := *authority.Cert
	issuer.KeyUsage |= x509.KeyUsageCRLSign
	der, err := x509.CreateRevocationList(rand.Reader, &x509.RevocationList{
		Number:     big.NewInt(1),
		ThisUpdate: issuer.NotBefore,
		NextUpdate: issuer.NotAfter,
		RevokedCertificateEntries: []x509.RevocationListEntry{
			{SerialNumber: revoked.Cert.SerialNumber, RevocationTime: issuer.NotBefore},
		},
	}, &issuer, authority.Key)
	require.NoError(t, err)
	return der
}

// TestTLSRestrictions checks that etcd and zebu accept the same clients and peers.
func TestTLSRestrictions(t *testing.T) {
	t.Parallel()
	etcd, zebu := programs(t)
	authority, flags, _ := kubeadm(t)
	issue := func(name string, hosts ...string) *ca.Pair {
		return certstest.Issue(t, authority, ca.Request{Name: name, Hosts: hosts})
	}
	good, revoked := issue("peer", "127.0.0.1"), issue("peer", "127.0.0.1")
	crl := filepath.Join(t.TempDir(), "crl")
	require.NoError(t, os.WriteFile(crl, revocationList(t, authority, revoked), 0o600))
	flags = append(flags, "--client-crl-file="+crl, "--peer-crl-file="+crl, "--tls-max-version=TLS1.2",
		"--client-cert-allowed-hostname=127.0.0.1", "--peer-cert-allowed-cn=peer",
		"--cipher-suites=TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256")
	otherSuite, otherVersion := clientTLS(authority, good), clientTLS(authority, good)
	otherSuite.CipherSuites = []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384}
	otherVersion.MinVersion = tls.VersionTLS13
	foreign := certstest.Issue(t, certstest.Authority(t, "etcd-ca"), ca.Request{Name: "peer", Hosts: []string{"127.0.0.1"}})
	cases := map[string]struct {
		config       *tls.Config
		client, peer bool
	}{
		"allowed":         {clientTLS(authority, good), true, true},
		"other name":      {clientTLS(authority, issue("other", "127.0.0.1")), true, false},
		"no host":         {clientTLS(authority, issue("peer")), false, true},
		"other host":      {config: clientTLS(authority, issue("peer", "127.0.0.9"))},
		"revoked":         {config: clientTLS(authority, revoked)},
		"other authority": {config: clientTLS(authority, foreign)},
		"no certificate":  {config: &tls.Config{RootCAs: otherSuite.RootCAs}},
		"other suite":     {config: otherSuite},
		"other version":   {config: otherVersion},
	}
	for program, peerPath := range map[string]string{etcd: "/members", zebu: "/zebu/cluster"} {
		m := newMembers(t, "https", 1)[0]
		startMembers(t, program, flags, m)
		for name, c := range cases {
			for url, want := range map[string]bool{m.ClientURL + "/version": c.client, m.PeerURL + peerPath: c.peer} {
				err := httpGet(t.Context(), url, c.config)
				assert.Equal(t, want, err == nil, "%s, %s, %s: error %v", program, name, url, err)
			}
		}
	}
}

func TestRevocationWithoutRestart(t *testing.T) {
	t.Parallel()
	_, zebu := programs(t)
	authority, flags, _ := kubeadm(t)
	m, crl, plain := newMembers(t, "https", 1)[0], filepath.Join(t.TempDir(), "crl"), "http://"+freeAddress(t)
	flags = append(flags, "--client-crl-file="+crl, "--tls-min-version=TLS1.3", "--listen-client-urls="+plain+","+m.ClientURL)
	requireStartError(t, m, zebu, "--client-crl-file", flags...)
	a, b := certstest.Client(t, authority, "a"), certstest.Client(t, authority, "b")
	require.NoError(t, os.WriteFile(crl, revocationList(t, authority, b), 0o600))
	startMembers(t, zebu, flags, m)
	putKey(t, connectTo(t, plain, nil), "a")
	awaitSuccess(t, "plain text", func(ctx context.Context) error { return httpGet(ctx, plain+"/health", nil) })
	served := func(c *tls.Config) bool { return httpGet(t.Context(), m.ClientURL+"/version", c) == nil }
	old := clientTLS(authority, a)
	old.MaxVersion = tls.VersionTLS12
	if served(old) || !served(clientTLS(authority, a)) {
		t.Error("expected only TLS 1.3")
	}
	require.NoError(t, os.WriteFile(crl, pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: revocationList(t, authority, a)}), 0o600))
	if served(clientTLS(authority, a)) || !served(clientTLS(authority, b)) {
		t.Error("the new list is not in use")
	}
	require.NoError(t, os.WriteFile(crl, []byte("damaged"), 0o600))
	assert.False(t, served(clientTLS(authority, a)), "a damaged list allows a revoked certificate")
}
