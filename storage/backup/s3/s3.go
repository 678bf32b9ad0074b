package s3

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"zebu/internal/sys/sleep"
)

const (
	// A request may take answerTimeout, and the time for its bytes at slowestRate.
	answerTimeout = 20 * time.Second
	slowestRate   = 32 << 10 // bytes per second

	attempts     = 3
	maxDeletions = 1000 // in one request

	// A throttled read is retried for about a minute. The uploader repeats failed writes later, so
	// these get about ten seconds.
	readRetries, writeRetries = 11, 5
	minBackoff, maxBackoff    = 250 * time.Millisecond, 8 * time.Second
)

// object is what a listing says about an object.
type object struct {
	version  string // SIZE:ETAG; some stores omit the ETag
	archived bool   // it cannot be downloaded
}

func versionOf(size int64, etag string) string {
	return fmt.Sprint(size, ":", url.QueryEscape(strings.ToLower(strings.Trim(etag, `"`))))
}

// bucket is what this package needs of a store.
type bucket interface {
	put(ctx context.Context, key string, data []byte) (version string, err error)
	// get returns at most limit bytes.
	get(ctx context.Context, key string, limit int64) ([]byte, error)
	list(ctx context.Context, prefix, after string, found func(key string, o object)) error
	remove(ctx context.Context, keys []string) error
}

type s3Bucket struct {
	client *minio.Client
	pager  *pager
	name   string
}

func newS3Bucket(name string, o Options) (*s3Bucket, error) {
	if err := s3utils.CheckValidBucketName(name); err != nil {
		return nil, err
	}
	// There is no default, so that a forgotten variable sends no secrets to the wrong company.
	u, err := url.Parse(
		cmp.Or(o.Endpoint, os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL")))
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") ||
		u.User != nil || u.RequestURI() != "/" {
		return nil, errors.New("set AWS_ENDPOINT_URL or --s3-endpoint to http[s]://HOST[:PORT] " +
			"of the store; for AWS that is https://s3.amazonaws.com")
	}
	p := readProfile()
	keys, err := p.credentials(o.CloudRole)
	if err != nil {
		return nil, fmt.Errorf("no credentials for the store: %w", err)
	}
	lookup := minio.BucketLookupAuto
	if o.VirtualHosted {
		lookup = minio.BucketLookupDNS
	}
	region := cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"), p.settings["region"])
	options := minio.Options{
		Creds:        keys,
		Secure:       u.Scheme == "https",
		Region:       region,
		BucketLookup: lookup,
		MaxRetries:   attempts,
	}
	if options.Transport, err = minio.DefaultTransport(options.Secure); err != nil {
		return nil, err
	}
	b := &s3Bucket{name: name}
	if b.client, err = minio.New(u.Host, &options); err != nil {
		return nil, err
	}
	b.pager, err = newPager(u.Host, options)
	return b, err
}

func isThrottled(err error) bool {
	r := minio.ToErrorResponse(err)
	return r.StatusCode == http.StatusTooManyRequests ||
		r.StatusCode == http.StatusServiceUnavailable || r.Code == "RequestLimitExceeded" ||
		strings.HasPrefix(r.Code, "SlowDown") || strings.Contains(r.Code, "Throttl")
}

// isRefused reports whether the store has rejected a request for good.
func isRefused(err error) bool {
	return minio.ToErrorResponse(err).StatusCode/100 == 4 && !isThrottled(err)
}

// withBackoff retries a throttled request, and briefly one that has failed in the store. The
// library's own retries take only half a second.
func withBackoff(ctx context.Context, retries int, request func() error) error {
	for i := 0; ; i++ {
		err := request()
		failed := minio.ToErrorResponse(err).StatusCode/100 == 5 && i <= attempts
		retry := i < retries && (failed || isThrottled(err))
		if !retry || !sleep.For(ctx, min(minBackoff<<i, maxBackoff)) {
			return err
		}
	}
}

func withTimeFor(ctx context.Context, size int64) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, answerTimeout+time.Duration(size/slowestRate)*time.Second)
}

func (b *s3Bucket) put(ctx context.Context, key string, data []byte) (version string, err error) {
	size := int64(len(data))
	err = withBackoff(ctx, writeRetries, func() error {
		ctx, cancel := withTimeFor(ctx, size)
		defer cancel()
		info, err := b.client.PutObject(ctx, b.name, key, bytes.NewReader(data), size,
			minio.PutObjectOptions{
				DisableMultipart:     true,
				DisableContentSha256: true, // several stores refuse the encoding aws-chunked
				SendContentMd5:       true, // buckets with Object Lock require it
			})
		version = versionOf(size, info.ETag)
		return err
	})
	return version, err
}

// retryRead also retries a response that breaks off or stalls, which the library does not.
func retryRead(ctx context.Context, read func() error) (err error) {
	for range attempts {
		err = withBackoff(ctx, readRetries, read)
		if err == nil || ctx.Err() != nil || minio.ToErrorResponse(err).StatusCode != 0 {
			break
		}
	}
	return err
}

func (b *s3Bucket) get(ctx context.Context, key string, limit int64) (data []byte, err error) {
	err = retryRead(ctx, func() error {
		data, err = b.getOnce(ctx, key, limit)
		return err
	})
	return data, err
}

func (b *s3Bucket) getOnce(ctx context.Context, key string, limit int64) ([]byte, error) {
	ctx, cancel := withTimeFor(ctx, limit)
	defer cancel()
	core := minio.Core{Client: b.client}
	body, _, _, err := core.GetObject(ctx, b.name, key, minio.GetObjectOptions{})
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return io.ReadAll(io.LimitReader(body, limit))
}

func (b *s3Bucket) list(
	ctx context.Context, prefix, after string, found func(string, object),
) error {
	seen := map[string]bool{}
	for token := ""; !seen[token]; {
		seen[token] = true
		var page minio.ListBucketV2Result
		err := retryRead(ctx, func() (err error) {
			page, err = b.pager.page(ctx, b.name, prefix, after, token)
			return err
		})
		if err != nil {
			return err
		}
		for _, o := range page.Contents {
			archived := o.StorageClass == "GLACIER" || o.StorageClass == "DEEP_ARCHIVE"
			found(o.Key, object{versionOf(o.Size, o.ETag), archived})
		}
		if !page.IsTruncated {
			return nil
		}
		token = page.NextContinuationToken
	}
	return errors.New("the listing does not end: the store repeats a continuation token")
}

func (b *s3Bucket) remove(ctx context.Context, keys []string) (err error) {
	for batch := range slices.Chunk(keys, maxDeletions) {
		objects := make(chan minio.ObjectInfo, len(batch))
		for _, key := range batch {
			objects <- minio.ObjectInfo{Key: key}
		}
		close(objects)
		ctx, cancel := withTimeFor(ctx, pieceSize)
		failures := b.client.RemoveObjects(ctx, b.name, objects, minio.RemoveObjectsOptions{})
		for failed := range failures {
			err = failed.Err
		}
		err = cmp.Or(err, ctx.Err())
		cancel()
		if err != nil {
			return err
		}
	}
	return nil
}
