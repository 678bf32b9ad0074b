package s3

import (
	"bytes"
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"

	"github.com/minio/minio-go/v7"
)

// pager reads single pages of listings, so that each has its own timeout and retries. The library's
// call for a page takes no context, so the pager is also the transport, and supplies one.
type pager struct {
	core *minio.Core
	base http.RoundTripper

	mu  sync.Mutex // held while a page is read
	ctx context.Context
}

func newPager(host string, o minio.Options) (_ *pager, err error) {
	p := &pager{base: o.Transport}
	o.Transport = p
	p.core, err = minio.NewCore(host, &o)
	return p, err
}

func (p *pager) page(
	ctx context.Context, bucket, prefix, after, token string,
) (minio.ListBucketV2Result, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	ctx, cancel := context.WithTimeoutCause(ctx, answerTimeout,
		fmt.Errorf("no response for %v", answerTimeout))
	defer cancel()
	p.ctx = ctx
	page, err := p.core.ListObjectsV2(bucket, prefix, after, token, "", 0)
	if err != nil {
		return page, cmp.Or(context.Cause(ctx), err)
	}
	return page, nil
}

// RoundTrip implements [http.RoundTripper]. It rejects a page that is some other document, such as
// an error with the status 200. The library would take that for the end of the listing.
func (p *pager) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := p.base.RoundTrip(r.WithContext(p.ctx))
	if err != nil || resp.StatusCode != http.StatusOK || !r.URL.Query().Has("list-type") {
		return resp, err
	}
	defer resp.Body.Close()
	var body bytes.Buffer
	var root struct{ XMLName xml.Name }
	if err := xml.NewDecoder(io.TeeReader(resp.Body, &body)).Decode(&root); err != nil {
		return nil, fmt.Errorf("read the listing: %w", err)
	}
	switch name := root.XMLName.Local; {
	case name == "ListAllMyBucketsResult":
		return nil, errors.New("the store lists its buckets instead of the objects; it may not " +
			"support --s3-virtual-hosted")
	case !strings.HasPrefix(name, "List"):
		return nil, fmt.Errorf("expected a listing, got the document %q", name)
	}
	resp.Body = io.NopCloser(&body)
	return resp, nil
}
