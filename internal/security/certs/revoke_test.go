package certs

import (
	"context"
	"crypto/x509"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/test/harness/certstest"
)

func TestStopEndsWaitForList(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	web := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		stop()
		<-t.Context().Done()
	}))
	t.Cleanup(web.Close)
	root := certstest.Authority(t, "root")
	pair := certstest.Changed(t, root, func(c *x509.Certificate) { c.CRLDistributionPoints = []string{web.URL} })
	o := dirOptions("client port", certstest.Dir(t, pair, root))
	o.CRL = true
	source, _ := newSource(t, o)
	var links Links
	links.Add(source)
	go links.Run(ctx)
	err := source.VerifyClient(pair.Chain())
	assert.Contains(t, fmt.Sprint(err), "the server is stopping", "%v", err)
}
