package certs

import (
	"bytes"
	"testing"
	"time"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"github.com/stretchr/testify/require"
	"software.sslmate.com/src/go-pkcs12"

	"zebu/test/harness/certstest"
)

// FuzzStores reads damaged stores.
func FuzzStores(f *testing.F) {
	root := certstest.Authority(f, "root")
	pair := certstest.Member(f, root, "zk1")
	key, err := pair.KeyPEM()
	require.NoError(f, err)
	f.Add(append(key, pair.CertPEM()...), "")
	for _, e := range []*pkcs12.Encoder{pkcs12.LegacyRC2, pkcs12.Modern2023} {
		text, err := e.WithIterations(1).Encode(pair.Key, pair.Cert, nil, "x")
		require.NoError(f, err)
		f.Add(text, "x")
	}
	text, err := pkcs12.Passwordless.EncodeTrustStore(root.Chain(), "")
	require.NoError(f, err)
	f.Add(text, "")
	store := keystore.New()
	entry := keystore.TrustedCertificateEntry{
		CreationTime: time.Unix(0, 0),
		Certificate:  keystore.Certificate{Type: "X509", Content: root.Cert.Raw},
	}
	require.NoError(f, store.SetTrustedCertificateEntry("root", entry))
	var jks bytes.Buffer
	require.NoError(f, store.Store(&jks, []byte("changeit")))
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
