package revocation

import (
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/security/certs/ca"
	"zebu/test/harness/certstest"
)

func write(t *testing.T, data []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "list")
	require.NoError(t, os.WriteFile(path, data, 0o600))
	return path
}

// expect checks a path. want is a part of the error, or empty if there must be none.
func expect(t *testing.T, c *Checker, now time.Time, want string, pairs ...*ca.Pair) {
	t.Helper()
	var path []*x509.Certificate
	for _, p := range pairs {
		path = append(path, p.Cert)
	}
	err := c.Check(path, now)
	if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
		t.Errorf("got %v, want %q", err, want)
	}
}

// version1 returns a list with one certificate, without a version and without extensions.
func version1(t *testing.T, authority, revoked *ca.Pair) []byte {
	marshal := func(v any) asn1.RawValue {
		der, err := asn1.Marshal(v)
		require.NoError(t, err)
		return asn1.RawValue{FullBytes: der}
	}
	algorithm := pkix.AlgorithmIdentifier{Algorithm: asn1.ObjectIdentifier{1, 2, 840, 10045, 4, 3, 2}}
	now := time.Now().UTC()
	content := marshal([]any{
		algorithm, asn1.RawValue{FullBytes: authority.Cert.RawSubject}, now, now.Add(time.Hour),
		[]any{[]any{revoked.Cert.SerialNumber, now}},
	})
	signature, err := crypto.SignMessage(authority.Key, rand.Reader, content.FullBytes, crypto.SHA256)
	require.NoError(t, err)
	return marshal([]any{content, algorithm, asn1.BitString{Bytes: signature, BitLength: 8 * len(signature)}}).FullBytes
}

func TestLists(t *testing.T) {
	root := certstest.Authority(t, "root")
	leaf, other, now := certstest.Member(t, root), certstest.Member(t, root), time.Now()
	var current x509.RevocationList
	inPEM := func(der []byte) string {
		return "\ufeff" + string(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der}))
	}
	with := func(id int, value ...byte) []byte {
		e := pkix.Extension{Id: asn1.ObjectIdentifier{2, 5, 29, id}, Critical: true, Value: value}
		return certstest.List(t, root, x509.RevocationList{ExtraExtensions: []pkix.Extension{e}})
	}
	dated := func(from, until time.Duration) []byte {
		return certstest.List(t, root, x509.RevocationList{ThisUpdate: now.Add(from), NextUpdate: now.Add(until)})
	}
	for name, c := range map[string]struct {
		list []byte
		want string
	}{
		"not in it":          {certstest.List(t, root, current, other), ""},
		"in it":              {certstest.List(t, root, current, other, leaf), "is revoked"},
		"two in PEM":         {[]byte(inPEM(certstest.List(t, root, current, leaf)) + inPEM(certstest.List(t, root, current))), "is revoked"},
		"version 1":          {version1(t, root, leaf), "is revoked"},
		"not in version 1":   {version1(t, root, other), ""},
		"other authority":    {certstest.List(t, certstest.Authority(t, "x"), current, leaf), `no valid list of "CN=root"`},
		"other key":          {certstest.List(t, certstest.Authority(t, "root"), current), "verification failure"},
		"just expired":       {dated(-time.Hour, -time.Minute), ""},
		"expired":            {dated(-2*time.Hour, -time.Hour), "the list expired"},
		"not yet valid":      {dated(time.Hour, 2*time.Hour), "valid only from"},
		"only changes":       {with(27, 2, 1, 1), "delta CRL"},
		"only for users":     {with(28, 0x30, 3, 0x81, 1, 0xff), ""},
		"only for CAs":       {with(28, 0x30, 3, 0x82, 1, 0xff), "only for other certificates"},
		"other partition":    {with(28, 0x30, 7, 0xa0, 5, 0xa0, 3, 0x86, 1, 'x'), "only for other certificates"},
		"relative name":      {with(28, 0x30, 14, 0xa0, 12, 0xa1, 10, 0x30, 8, 6, 3, 0x55, 4, 3, 12, 1, 'x'), "only for other certificates"},
		"critical extension": {with(99, 5, 0), "unknown critical extension"},
		"empty":              {nil, "expected a revocation list"},
	} {
		t.Run(name, func(t *testing.T) { expect(t, &Checker{File: write(t, c.list)}, now, c.want, leaf, root) })
	}
}

func TestIntermediateAndChangedFile(t *testing.T) {
	root := certstest.Authority(t, "root")
	middle := certstest.Issue(t, root, ca.Request{Name: "middle", Authority: true})
	leaf := certstest.Changed(t, middle, func(c *x509.Certificate) {
		c.CRLDistributionPoints = []string{"ldap:///cn=middle", "file:" + certstest.ListFile(t, middle)}
	})
	expect(t, &Checker{}, time.Now(), `"CN=middle" cannot be checked`, leaf, middle, root)
	c := &Checker{File: certstest.ListFile(t, root)}
	expect(t, c, time.Now(), "", leaf, middle, root)
	require.NoError(t, os.Rename(certstest.ListFile(t, root, middle), c.File))
	expect(t, c, time.Now(), `"CN=middle" is revoked`, leaf, middle, root)
	c.File += ".missing"
	expect(t, c, time.Now(), "no such file", leaf, middle)
}

func TestDownloads(t *testing.T) {
	var answer atomic.Pointer[[]byte] // nil: the server hangs
	var requests atomic.Int32
	release := make(chan struct{})
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		if list := answer.Load(); list != nil {
			_, _ = w.Write(*list)
		} else {
			<-release
		}
	}))
	defer web.Close()
	defer close(release)
	root, now := certstest.Authority(t, "root"), time.Now()
	issue := func() *ca.Pair {
		return certstest.Changed(t, root, func(c *x509.Certificate) { c.CRLDistributionPoints = []string{web.URL} })
	}
	a, b, c := issue(), issue(), &Checker{Urgent: true}
	// publish changes the answer, and waits until the checker has it.
	publish := func(list []byte) {
		answer.Store(&list)
		now = now.Add(refreshInterval + downloadTimeout)
		if d, _ := c.source(place{name: web.URL}, root.Cert).refresh(now); d != nil {
			<-d.done
		}
	}
	publish([]byte("<html>"))
	expect(t, c, now, "expected a revocation list", a, root)

	old := certstest.List(t, root, x509.RevocationList{ThisUpdate: now.Add(-time.Hour)})
	answer.Store(&old)
	now = now.Add(downloadTimeout + retryInterval)
	var clients sync.WaitGroup
	for range 10 {
		clients.Go(func() { expect(t, c, now, "", a, root) })
	}
	clients.Wait()
	assert.EqualValues(t, 2, requests.Load(), "requests")
	future := certstest.List(t, root, x509.RevocationList{ThisUpdate: now.Add(time.Hour)})
	for _, list := range [][]byte{certstest.List(t, root, x509.RevocationList{}, a), old, future, nil} {
		publish(list)
		expect(t, c, now, "is revoked in "+web.URL, a, root)
		expect(t, c, now, "", b, root)
	}
	now = now.AddDate(0, 0, 2)
	expect(t, c, now, "cannot be checked", b, root)

	publish(certstest.List(t, root, x509.RevocationList{ThisUpdate: now, NextUpdate: now.Add(time.Hour)}))
	answer.Store(nil)
	now = now.Add(time.Minute)
	expect(t, c, now, "", b, root)
	d, _ := c.source(place{name: web.URL}, root.Cert).refresh(now)
	assert.NotNil(t, d, "the check has waited for a server that hangs")
}
