package revocation

import (
	"crypto/x509"
	"net/http"
	"net/http/httptest"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/security/certs/ca"
	"zebu/test/harness/certstest"
)

// serve starts a web server, and returns its URL.
func serve(t *testing.T, handler http.HandlerFunc) string {
	web := httptest.NewServer(handler)
	t.Cleanup(web.Close)
	return web.URL
}

// serveList answers after a delay, as a slow web server does.
func serveList(t *testing.T, delay time.Duration, list func() []byte) string {
	return serve(t, func(w http.ResponseWriter, _ *http.Request) {
		select {
		case <-time.After(delay):
			_, _ = w.Write(list())
		case <-t.Context().Done():
		}
	})
}

func issueWith(t *testing.T, root *ca.Pair, addresses ...string) *ca.Pair {
	return certstest.Changed(t, root, func(c *x509.Certificate) { c.CRLDistributionPoints = addresses })
}

func TestSlowDownload(t *testing.T) {
	t.Parallel()
	root, c := certstest.Authority(t, "root"), &Checker{}
	var list atomic.Value
	address := serveList(t, shortWait+100*time.Millisecond, func() []byte { return list.Load().([]byte) })
	leaf := issueWith(t, root, address)
	list.Store(certstest.List(t, root, x509.RevocationList{}))
	expect(t, c, time.Now(), "", leaf, root)
	list.Store(certstest.List(t, root, x509.RevocationList{}, leaf))
	expect(t, c, time.Now().Add(time.Hour), "is revoked", leaf, root)
}

func TestSeveralAddresses(t *testing.T) {
	t.Parallel()
	root, c := certstest.Authority(t, "root"), &Checker{Urgent: true}
	der := certstest.List(t, root, x509.RevocationList{})
	list := func() []byte { return der }
	hangs, works := serveList(t, time.Hour, list), serveList(t, 0, list)
	leaf := issueWith(t, root, hangs, works)
	expect(t, c, time.Now(), "", leaf, root)
	d, _ := c.source(place{name: hangs}, root.Cert).refresh(time.Now())
	assert.NotNil(t, d, "the check has waited for a server that hangs")
	first := c.sourcesOf(leaf.Cert, root.Cert, time.Now())[0]
	assert.Equal(t, works, first.place.name, "the address with a current list is not the first")
	slow := serveList(t, shortWait+100*time.Millisecond, list)
	expect(t, c, time.Now(), "", issueWith(t, root, slow, serve(t, http.NotFound)), root)
}

func TestRedirects(t *testing.T) {
	root := certstest.Authority(t, "root")
	list := certstest.List(t, root, x509.RevocationList{})
	other := serveList(t, 0, func() []byte { return list })
	address := serve(t, func(w http.ResponseWriter, r *http.Request) {
		targets := map[string]string{"/same": "/list", "/other": other, "/circle": "/circle"}
		if target := targets[r.URL.Path]; target != "" {
			http.Redirect(w, r, target, http.StatusFound)
		} else {
			_, _ = w.Write(list)
		}
	})
	for path, want := range map[string]string{"/same": "", "/other": "another server", "/circle": "too often"} {
		expect(t, &Checker{}, time.Now(), want, issueWith(t, root, address+path), root)
	}
}

func TestFileIsParsedOnce(t *testing.T) {
	root := certstest.Authority(t, "root")
	path := certstest.ListFile(t, root, root)
	first, err := ReadFile(path)
	if err != nil || first[0].crl.RevokedCertificateEntries != nil {
		t.Fatalf("the entries are kept, or %v", err)
	}
	if again, err := ReadFile(path); err != nil || again[0] != first[0] {
		t.Errorf("the file was parsed again, or %v", err)
	}
	// replace changes the content, and reads it. The size and the time stay the same.
	replace := func(text string, modified time.Time) {
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		require.NoError(t, os.Chtimes(path, modified, modified))
		_, _ = ReadFile(path)
	}
	f := files.get(path, nil)
	for age, wantRead := range map[time.Duration]bool{-time.Second: true, time.Hour: false} {
		modified := time.Now().Add(-age)
		replace("a", modified)
		sum := f.sum
		replace("b", modified)
		assert.Equal(t, wantRead, f.sum != sum, "age %v: read again", age)
	}
}
