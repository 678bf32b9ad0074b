package tooltest

import (
	"bytes"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	pkcs12 "software.sslmate.com/src/go-pkcs12"

	"zebu/internal/security/certs/ca"
	"zebu/test/harness/certstest"
)

// Stores are the files of a TLS client.
type Stores struct {
	Trust, Key string
	// Passwords has the properties for CLIENT_JVMFLAGS that open the files.
	Passwords string
}

// Properties returns a value for CLIENT_JVMFLAGS that enables TLS with the files.
func (s Stores) Properties() string {
	return "-Dzookeeper.client.secure=true -Dzookeeper.ssl.trustStore.location=" + s.Trust +
		" -Dzookeeper.ssl.keyStore.location=" + s.Key + " " + s.Passwords
}

const (
	trustPassword = "for-trust"
	keyPassword   = "for-key"
	passwords     = "-Dzookeeper.ssl.trustStore.password=" + trustPassword +
		" -Dzookeeper.ssl.keyStore.password=" + keyPassword
)

// AllStores writes the files for a client in every format. It returns them by the format's name.
func AllStores(t *testing.T, own, authority *ca.Pair) map[string]Stores {
	t.Helper()
	pemDir := certstest.Dir(t, own, authority)
	return map[string]Stores{
		"PEM":    {Trust: filepath.Join(pemDir, ca.TrustFile), Key: certstest.Combined(t, own)},
		"JKS":    jksStores(t, own, authority),
		"PKCS12": pkcs12Stores(t, own, authority),
	}
}

func jksStores(t *testing.T, own, authority *ca.Pair) Stores {
	t.Helper()
	key, keyErr := x509.MarshalPKCS8PrivateKey(own.Key)
	trusted := keystore.TrustedCertificateEntry{
		Certificate: keystore.Certificate{Type: "X509", Content: authority.Cert.Raw},
	}
	private := keystore.PrivateKeyEntry{
		PrivateKey:       key,
		CertificateChain: []keystore.Certificate{{Type: "X509", Content: own.Cert.Raw}},
	}
	trustStore, keyStore := keystore.New(), keystore.New()
	var trustFile, keyFile bytes.Buffer
	err := errors.Join(
		keyErr,
		trustStore.SetTrustedCertificateEntry("authority", trusted),
		trustStore.Store(&trustFile, []byte(trustPassword)),
		keyStore.SetPrivateKeyEntry("own", private, []byte(keyPassword)),
		keyStore.Store(&keyFile, []byte(keyPassword)),
	)
	if err != nil {
		t.Fatal(err)
	}
	return writeStores(t, trustFile.Bytes(), keyFile.Bytes())
}

func pkcs12Stores(t *testing.T, own, authority *ca.Pair) Stores {
	t.Helper()
	trusted := []*x509.Certificate{authority.Cert}
	trust, trustErr := pkcs12.Modern.EncodeTrustStore(trusted, trustPassword)
	key, keyErr := pkcs12.Modern.Encode(own.Key, own.Cert, nil, keyPassword)
	if err := errors.Join(trustErr, keyErr); err != nil {
		t.Fatal(err)
	}
	return writeStores(t, trust, key)
}

func writeStores(t *testing.T, trust, key []byte) Stores {
	t.Helper()
	dir := t.TempDir()
	s := Stores{filepath.Join(dir, "trust"), filepath.Join(dir, "key"), passwords}
	err := errors.Join(os.WriteFile(s.Trust, trust, 0o600), os.WriteFile(s.Key, key, 0o600))
	if err != nil {
		t.Fatal(err)
	}
	return s
}
