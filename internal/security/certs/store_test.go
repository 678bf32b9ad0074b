package certs

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"software.sslmate.com/src/go-pkcs12"

	"zebu/internal/security/certs/ca"
	"zebu/internal/security/keystore"
	"zebu/test/harness/certstest"
	"zebu/test/harness/level"
	"zebu/test/harness/peers"
)

// find returns the path of a program. Without it the test is skipped, except on CI. Package
// peertest has a function for that, but it depends on this package.
func find(t *testing.T, program string) string {
	t.Helper()
	path, err := exec.LookPath(program)
	if err == nil {
		return path
	}
	err = &peers.Missing{What: program, Why: err.Error()}
	require.Empty(t, os.Getenv("CI"), "%v", err)
	t.Skip(err)
	return ""
}

// run runs a program that makes stores.
func run(t *testing.T, program string, args ...string) {
	t.Helper()
	path := find(t, program)
	if out, err := exec.Command(path, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %s failed: %v\n%s", program, strings.Join(args, " "), err, out)
	}
}

func keytool(t *testing.T, store string, args ...string) {
	t.Helper()
	run(t, "keytool", append(args, "-keystore", store, "-storepass", "changeit", "-noprompt")...)
}

func write(t *testing.T, name string, text []byte) string {
	t.Helper()
	name = filepath.Join(t.TempDir(), name)
	require.NoError(t, os.WriteFile(name, text, 0o600))
	return name
}

// TestKeytoolStores reads stores of both types that keytool has made, under misleading names. The
// store has a private key, its chain, and a trusted certificate that does not belong to the chain.
func TestKeytoolStores(t *testing.T) {
	level.NeedAll(t)
	for _, kind := range []string{"PKCS12", "JKS"} {
		t.Run(kind, func(t *testing.T) {
			store := filepath.Join(t.TempDir(), "store.pem")
			root := certstest.Authority(t, "root")
			other := certstest.Authority(t, "other")
			leaf := certstest.Member(t, root, "zk1")
			source := write(t, "leaf.p12", encode(t, pkcs12.Modern, leaf, root))
			run(t, "keytool", "-importkeystore", "-noprompt",
				"-srckeystore", source, "-srcstorepass", "changeit",
				"-destkeystore", store, "-deststorepass", "changeit", "-deststoretype", kind)
			file := write(t, "other.crt", other.CertPEM())
			keytool(t, store, "-importcert", "-alias", "other", "-file", file)
			o := Options{KeyPrefix: "ssl.", KeyStore: Store{Location: store, Password: "changeit"}}
			o.TrustStore = o.KeyStore
			pairs, _, err := o.readKeys()
			require.NoError(t, err)
			pair := pairs[0]
			assert.True(t, pair.Leaf.Equal(leaf.Cert))
			assert.Len(t, pair.Certificate, 1)
			trust, _, err := o.readTrust()
			require.NoError(t, err)
			if got := subjects(trust.certs); got != "CN=other" {
				t.Errorf("trusted: %s, want only the certificate that was imported as trusted", got)
			}
			o.KeyStore.Password = "wrong"
			want := "ssl.keyStore.location: " + store + ": " + keystore.ErrPassword.Error()
			_, _, err = o.readKeys()
			assert.EqualError(t, err, want, "with a wrong password")
		})
	}
}

func encode(t *testing.T, e *pkcs12.Encoder, p *ca.Pair, authorities ...*ca.Pair) []byte {
	t.Helper()
	chain := p.Intermediates
	for _, a := range authorities {
		chain = append(chain, a.Cert)
	}
	text, err := e.Encode(p.Key, p.Cert, chain, "changeit")
	require.NoError(t, err)
	return text
}

// TestOpenSSLTrustStore reads a PKCS#12 store without Java's mark for trusted certificates.
func TestOpenSSLTrustStore(t *testing.T) {
	root, second := certstest.Authority(t, "root"), certstest.Authority(t, "second")
	store := filepath.Join(t.TempDir(), "trust.jks")
	in := write(t, "ca.crt", append(root.CertPEM(), second.CertPEM()...))
	run(t, "openssl", "pkcs12", "-export", "-nokeys",
		"-in", in, "-out", store, "-passout", "pass:changeit")
	o := Options{TrustStore: Store{Location: store, Password: "changeit"}}
	trust, notes, err := o.readTrust()
	require.NoError(t, err)
	assert.Equal(t, "CN=root; CN=second", subjects(trust.certs), "trusted")
	require.Len(t, notes, 1, "notes")
	assert.Contains(t, notes[0], "without Java's trust attribute", "notes")
}

func TestSeveralKeys(t *testing.T) {
	level.NeedAll(t)
	store := filepath.Join(t.TempDir(), "store.p12")
	for _, alias := range []string{"first", "second"} {
		keytool(t, store, "-genkeypair", "-keyalg", "EC", "-alias", alias, "-dname", "CN="+alias)
	}
	o := Options{KeyPrefix: "ssl.", KeyStore: Store{Location: store, Password: "changeit"}}
	pairs, notes, err := o.readKeys()
	require.NoError(t, err)
	assert.Nil(t, notes)
	require.Len(t, pairs, 2)
	assert.Equal(t, "CN=first", subject(pairs[0].Leaf))
}

// TestKeyForms reads private keys in all forms that other programs write.
func TestKeyForms(t *testing.T) {
	root := certstest.Authority(t, "root")
	rsaKey, err := rsa.GenerateKey(rand.Reader, 2048)
	require.NoError(t, err)
	ecKey, err := ecdsa.GenerateKey(elliptic.P384(), rand.Reader)
	require.NoError(t, err)
	_, edKey, err := ed25519.GenerateKey(rand.Reader)
	require.NoError(t, err)
	sec1, err := x509.MarshalECPrivateKey(ecKey)
	require.NoError(t, err)
	pkcs8 := func(p *ca.Pair) []byte {
		text, err := p.KeyPEM()
		require.NoError(t, err)
		return text
	}
	rsaPair := certstest.Issue(t, root, ca.Request{Name: "rsa", Key: rsaKey})
	ecPair := certstest.Issue(t, root, ca.Request{Name: "ec", Key: ecKey})
	edPair := certstest.Issue(t, root, ca.Request{Name: "ed", Key: edKey})
	block := func(kind string, der []byte) []byte {
		return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
	}
	encrypted := func(args ...string) []byte {
		out := filepath.Join(t.TempDir(), "key.pem")
		in := write(t, "plain.pem", pkcs8(ecPair))
		args = append([]string{"pkcs8", "-topk8", "-in", in, "-out", out, "-passout", "pass:secret"}, args...)
		run(t, "openssl", args...)
		text, err := os.ReadFile(out)
		require.NoError(t, err)
		return text
	}
	for _, c := range []struct {
		name string
		pair *ca.Pair
		key  []byte
	}{
		{"PKCS#8 RSA", rsaPair, pkcs8(rsaPair)},
		{"PKCS#8 EC", ecPair, pkcs8(ecPair)},
		{"PKCS#8 Ed25519", edPair, pkcs8(edPair)},
		{"PKCS#1", rsaPair, block("RSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(rsaKey))},
		{"SEC1", ecPair, block("EC PRIVATE KEY", sec1)},
		{"encrypted with PBES2", ecPair, encrypted()},
		{"encrypted with DES", ecPair, encrypted("-v1", "PBE-MD5-DES", "-provider", "legacy", "-provider", "default")},
		{"encrypted with 3DES", ecPair, encrypted("-v1", "PBE-SHA1-3DES")},
	} {
		t.Run(c.name, func(t *testing.T) {
			// The key comes first, as in the file tls-combined.pem of cert-manager.
			file := write(t, "store.p12", append(c.key, c.pair.CertPEM()...))
			o := Options{KeyStore: Store{Location: file, Password: "secret", Type: "pem"}}
			pairs, _, err := o.readKeys()
			require.NoError(t, err)
			if pair := pairs[0]; !pair.Leaf.Equal(c.pair.Cert) {
				t.Errorf("got the certificate of %s, want %s",
					pair.Leaf.Subject, c.pair.Cert.Subject)
			}
		})
	}
	file := write(t, "key.pem", append(encrypted(), ecPair.CertPEM()...))
	for password, want := range map[string]string{
		"":      "it is encrypted, and no password is set",
		"wrong": "the password is wrong",
	} {
		o := Options{KeyStore: Store{Location: file, Password: password}}
		_, _, err := o.readKeys()
		assert.ErrorContains(t, err, want, "password %q", password)
		o.TrustStore = o.KeyStore
		_, _, err = o.readTrust()
		assert.NoError(t, err, "as trust store with password %q", password)
	}
}

// TestKeyPassword reads a JKS store whose private key has another password than the store.
func TestKeyPassword(t *testing.T) {
	level.NeedAll(t)
	store := filepath.Join(t.TempDir(), "store.jks")
	keytool(t, store, "-genkeypair", "-keyalg", "EC", "-alias", "me", "-dname", "CN=me",
		"-storetype", "JKS", "-keypass", "different")
	o := Options{KeyStore: Store{Location: store, Password: "changeit"}}
	_, _, err := o.readKeys()
	want := "keyStore.location: " + store + ": private key: me must have the password of the store"
	if err == nil || !strings.HasPrefix(err.Error(), want) {
		t.Errorf("got %v, want %s", err, want)
	}
	o.TrustStore = o.KeyStore
	trust, notes, err := o.readTrust()
	require.NoError(t, err)
	assert.Equal(t, "CN=me", subjects(trust.certs))
	assert.Len(t, notes, 1)
}
