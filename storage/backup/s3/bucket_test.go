package s3

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/must"
)

// bucketAt returns a bucket whose requests go to respond.
func bucketAt(t *testing.T, respond http.HandlerFunc) *s3Bucket {
	clearAWSVariables(t)
	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_REGION"} {
		t.Setenv(name, "made-up")
	}
	t.Setenv("AWS_CONFIG_FILE", os.DevNull)
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", os.DevNull)
	server := httptest.NewServer(respond)
	t.Cleanup(server.Close)
	return must.Get(newS3Bucket("bucket", Options{Endpoint: server.URL}))(t)
}

func TestRefusedRequestsFail(t *testing.T) {
	b, ctx := bucketAt(t, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusForbidden)
	}), t.Context()
	_, err := b.put(ctx, "key", []byte("data"))
	assert.True(t, isRefused(err), "put: %v", err)
	_, err = b.get(ctx, "key", 9)
	assert.True(t, isRefused(err), "get: %v", err)
	assert.Error(t, b.list(ctx, "", "", func(string, object) {}))
	assert.Error(t, b.remove(ctx, []string{"key"}))

	b = bucketAt(t, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "<DeleteResult><Error><Key>locked</Key><Code>AccessDenied</Code>"+
			"</Error><Deleted><Key>key</Key></Deleted></DeleteResult>")
	})
	assert.Error(t, b.remove(ctx, []string{"locked", "key"}), "one of two objects")
}

func TestDownloadThatBreaksOff(t *testing.T) {
	var breaks atomic.Int64
	b := bucketAt(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", "4")
		w.Header().Set("Last-Modified", "Mon, 02 Jan 2006 15:04:05 GMT")
		_, _ = io.WriteString(w, "da")
		if breaks.Add(-1) < 0 {
			_, _ = io.WriteString(w, "ta")
		}
	})
	breaks.Store(attempts - 1)
	assert.Equal(t, "data", string(must.Get(b.get(t.Context(), "key", 9))(t)))
	breaks.Store(attempts)
	_, err := b.get(t.Context(), "key", 9)
	assert.Error(t, err)
}

// An uploader notices by these whether it must upload an object again.
func TestListingHasVersionsAndStorageClasses(t *testing.T) {
	b := bucketAt(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("ETag", `"AB"`)
		if r.Method == http.MethodGet {
			const item = "<Contents><Key>%s</Key><StorageClass>%[1]s</StorageClass>" +
				"<Size>4</Size><ETag>ab</ETag></Contents>"
			fmt.Fprint(w, "<ListBucketResult>", fmt.Sprintf(item, "STANDARD"),
				fmt.Sprintf(item, "GLACIER"), fmt.Sprintf(item, "DEEP_ARCHIVE"),
				"</ListBucketResult>")
		}
	})
	v, got := must.Get(b.put(t.Context(), "key", []byte("data")))(t), map[string]object{}
	require.NoError(t, b.list(t.Context(), "", "", func(key string, o object) { got[key] = o }))
	want := map[string]object{
		"STANDARD":     {v, false},
		"GLACIER":      {v, true},
		"DEEP_ARCHIVE": {v, true},
	}
	assert.Equal(t, want, got)
}
