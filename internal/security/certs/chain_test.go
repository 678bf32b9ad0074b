package certs

import (
	"crypto/rand"
	"crypto/x509"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/internal/security/certs/ca"
	"zebu/test/harness/certstest"
)

func TestCheckChain(t *testing.T) {
	root, other := certstest.Authority(t, "root"), certstest.Authority(t, "other")
	middle := certstest.Issue(t, root, ca.Request{Name: "middle", Authority: true})
	pinned, incomplete := certstest.Member(t, nil), certstest.Member(t, middle)
	incomplete.Intermediates = nil
	weak := certstest.Member(t, root)
	weak.Cert.SignatureAlgorithm = x509.ECDSAWithSHA1
	der, err := x509.CreateCertificate(rand.Reader, weak.Cert, root.Cert, weak.Key.Public(), root.Key)
	require.NoError(t, err)
	weak.Cert.Raw = der
	for _, c := range []struct {
		pair           *ca.Pair
		trusted, other bool
		want           string
	}{
		{certstest.Server(t, root, "zk1"), true, false, "CN=zk1, signed by CN=root, leads to"},
		{certstest.Member(t, middle), true, false, "signed by CN=middle, leads to"},
		{pinned, true, false, "signed by CN=member, leads to"},
		{certstest.Expired(t, root, "old"), true, false, "CN=old, signed by CN=root, leads to"},
		{certstest.Member(t, other), false, true, "/ca.crt (it has CN=root; CN=member)"},
		{certstest.Expired(t, other, "old"), false, true, "signed by CN=other, which is not in"},
		{incomplete, false, true, "signed by CN=middle, which is not in"},
		{weak, false, false, "which is insecure"},
	} {
		o := dirOptions("", certstest.Dir(t, c.pair, root, pinned))
		r, ok := CheckChain(o, o)
		if !ok || r.Trusted != c.trusted || r.OtherAuthority != c.other ||
			r.Key != "ssl.trustStore.location" || !strings.Contains(r.Text, c.want) {
			t.Errorf("got %+v, want %q", r, c.want)
		}
		for _, unusable := range []Options{{SystemTrust: true}, dirOptions("", t.TempDir())} {
			_, withoutTrust := CheckChain(o, unusable)
			if _, withoutKeys := CheckChain(unusable, o); withoutKeys || withoutTrust {
				t.Errorf("there is a result for %+v", unusable)
			}
		}
	}
}
