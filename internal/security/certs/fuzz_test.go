package certs

import (
	"bytes"
	"testing"
	"time"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"software.sslmate.com/src/go-pkcs12"

	"zebu/internal/security/certs/certstest"
)

// FuzzStores reads damaged stores.
func FuzzStores(f *testing.F) {
	root := certstest.Authority(f, "root")
	pair := certstest.Member(f, root, "zk1")
	key, err := pair.KeyPEM()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(append(key, pair.CertPEM()...), "")
	for _, e := range []*pkcs12.Encoder{pkcs12.LegacyRC2, pkcs12.Modern2023} {
		text, err := e.WithIterations(1).Encode(pair.Key, pair.Cert, nil, "x")
		if err != nil {
			f.Fatal(err)
		}
		f.Add(text, "x")
	}
	text, err := pkcs12.Passwordless.EncodeTrustStore(root.Chain(), "")
	if err != nil {
		f.Fatal(err)
	}
	f.Add(text, "")
	store := keystore.New()
	entry := keystore.TrustedCertificateEntry{
		CreationTime: time.Unix(0, 0),
		Certificate:  keystore.Certificate{Type: "X509", Content: root.Cert.Raw},
	}
	if err := store.SetTrustedCertificateEntry("root", entry); err != nil {
		f.Fatal(err)
	}
	var jks bytes.Buffer
	if err := store.Store(&jks, []byte("changeit")); err != nil {
		f.Fatal(err)
	}
	f.Add(jks.Bytes(), "changeit")
	f.Fuzz(func(t *testing.T, text []byte, password string) {
		c, err := decode(text, password)
		if err != nil {
			return
		}
		if pairs, _, err := c.pairs("a", "a"); err == nil && pairs[0].Leaf == nil {
			t.Error("a pair without a certificate")
		}
	})
}
