package certs

import (
	"bytes"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"software.sslmate.com/src/go-pkcs12"

	"zebu/internal/security/certs/ca"
	"zebu/internal/security/keystore"
	"zebu/test/harness/certstest"
)

func TestTrustSettings(t *testing.T) {
	type oids = []asn1.ObjectIdentifier
	type settings struct {
		Trust  oids `asn1:"optional"`
		Reject oids `asn1:"optional,tag:0"`
	}
	server, client := oids{{1, 3, 6, 1, 5, 5, 7, 3, 1}}, oids{{1, 3, 6, 1, 5, 5, 7, 3, 2}}
	mail, all := oids{{1, 3, 6, 1, 5, 5, 7, 3, 4}}, oids{{2, 5, 29, 37, 0}}
	a, b := certstest.Authority(t, "a"), certstest.Authority(t, "b")
	for _, c := range []struct {
		settings any
		want     string
	}{
		{settings{}, "CN=a; CN=b"},
		{settings{server, mail}, "CN=a; CN=b"},
		{settings{nil, server}, "CN=a"},
		{settings{server, client}, "CN=a"},
		{settings{nil, all}, "CN=a"},
		{settings{mail, nil}, "CN=a"},
		{"malformed", "CN=a"},
	} {
		der, err := asn1.Marshal(c.settings)
		require.NoError(t, err)
		block := pem.EncodeToMemory(&pem.Block{Type: "TRUSTED CERTIFICATE", Bytes: slices.Concat(b.Cert.Raw, der)})
		o := Options{TrustStore: Store{Location: write(t, "trust.pem", append(a.CertPEM(), block...))}}
		trust, notes, err := o.readTrust()
		require.NoError(t, err)
		got := subjects(trust.certs)
		assert.Equal(t, c.want, got, "%v", c.settings)
		require.Len(t, notes, 1, "%v", c.settings)
		assert.Contains(t, notes[0], "CN=b", "%v", c.settings)
	}
}

func TestTrustStoreWithKeys(t *testing.T) {
	root, other := certstest.Authority(t, "root"), certstest.Authority(t, "other")
	middle := certstest.Issue(t, root, ca.Request{Name: "middle", Authority: true})
	a, b, deep := certstest.Client(t, root, "a"), certstest.Client(t, root, "b"), certstest.Client(t, middle, "deep")
	unreadable := func(p *ca.Pair) *ca.Pair {
		p256 := []byte{0x2a, 0x86, 0x48, 0xce, 0x3d, 3, 1, 7}
		return &ca.Pair{Cert: &x509.Certificate{Raw: bytes.Replace(p.Cert.Raw, p256, append(p256[:7:7], 6), 1)}}
	}
	marked := certstest.Authority(t, "marked")
	type pairs = []*ca.Pair
	for name, c := range map[string]struct {
		keys, certs pairs
		want        string
	}{
		"second copy":        {pairs{a}, pairs{a, root, root, other}, "CN=root; CN=other"},
		"one copy":           {pairs{a}, pairs{a, root, other}, "CN=other"},
		"a copy for each":    {pairs{a, b}, pairs{a, root, b, root, marked}, ""},
		"beside a mark":      {pairs{a}, pairs{a, root, marked, other}, "CN=other"},
		"unreadable":         {pairs{a}, pairs{a, other, unreadable(middle)}, "CN=other"},
		"unreadable link":    {pairs{deep}, pairs{deep, unreadable(middle), root, marked}, ""},
		"unreadable own one": {pairs{a}, pairs{unreadable(a), root, marked}, ""},
	} {
		store := &keystore.Store{}
		for _, p := range c.keys {
			der, err := x509.MarshalPKCS8PrivateKey(p.Key)
			require.NoError(t, err)
			store.Keys = append(store.Keys, keystore.Key{PKCS8: der})
		}
		for _, p := range c.certs {
			store.Certs = append(store.Certs, keystore.Cert{DER: p.Cert.Raw, Trusted: p == marked})
		}
		if got, err := contentsOf(store, nil); err != nil || subjects(got.unmarked) != c.want {
			t.Errorf("%s: %s, want %s: %v", name, subjects(got.unmarked), c.want, err)
		}
	}
	file := write(t, "trust.p12", encode(t, pkcs12.Modern, a, other, unreadable(middle)))
	o := Options{TrustStore: Store{Location: file, Password: "changeit"}}
	_, notes, err := o.readTrust()
	assert.NoError(t, err)
	assert.Len(t, notes, 2)
}
