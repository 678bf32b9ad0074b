package s3

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func clearAWSVariables(t *testing.T) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
}

func TestSpellingsOfACredentialsFile(t *testing.T) {
	clearAWSVariables(t)
	file := filepath.Join(t.TempDir(), "credentials")
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", file)
	t.Setenv("AWS_CONFIG_FILE", os.DevNull)
	const head = "[default]\naws_access_key_id = id\naws_secret_access_key"
	require.NoError(t, os.WriteFile(file, []byte(head+"=first"), 0o600))
	keys, err := readProfile().credentials(false) // the same object must see each new file
	require.NoError(t, err)
	for text, want := range map[string]string{
		head + " = a#b;c":                               "a#b;c",
		head + " = #a":                                  "#a",
		head + "=;a=b:c$1%(d)s":                         ";a=b:c$1%(d)s",
		head + " = a\\\nregion = north":                 `a\`,
		head + " = '`a`b'":                              "`a`b",
		head + ` = """a #b""" ; comment`:                "a #b",
		head + " = a #b":                                "a",
		head + " = 'a'":                                 "a",
		head + " = a b\t# comment":                      "a b",
		head + ": a#b \r\n":                             "a#b",
		head + "=a\ns3 =\n  aws_secret_access_key = no": "a",
		head + "=a\n[other]\naws_secret_access_key=no":  "a",

		"\ufeff; x\n[ default ] # y\n  AWS_ACCESS_KEY_ID=id\n  AWS_SECRET_ACCESS_KEY=a#b": "a#b",
	} {
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		v, err := keys.GetWithContext(nil)
		require.NoError(t, err, text)
		assert.Equal(t, want, v.SecretAccessKey, text)
	}
}

func TestSyntaxErrorsQuoteNoSecret(t *testing.T) {
	clearAWSVariables(t)
	file := filepath.Join(t.TempDir(), "credentials")
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", file)
	t.Setenv("AWS_CONFIG_FILE", os.DevNull)
	for _, line := range []string{
		"hidden", "=hidden", "[hidden", `"hidden=a`, "a=`hidden", `a="""hidden`,
		"s3=\n hidden", "s3=\n =hidden", "s3=\n a=`hidden", // only minio's parser refuses these
	} {
		require.NoError(t, os.WriteFile(file, []byte("[default]\nregion=north\n"+line), 0o600))
		_, err := readProfile().credentials(false)
		require.ErrorIs(t, err, errSyntax, line)
		assert.ErrorContains(t, err, file)
		assert.NotContains(t, err.Error(), "hidden")
		// The file can also break while a job runs.
		_, err = new(externalKeys).RetrieveWithCredContext(nil)
		require.ErrorIs(t, err, errSyntax, line)
	}
}

func TestCommentAfterAnEmptyValue(t *testing.T) {
	sections, err := parseAWSFile([]byte("[a]\nregion = north\naws_session_token = # none\n" +
		"s3 = ; nested\n  region = south\n"))
	require.NoError(t, err)
	want := map[string]string{"region": "north", "aws_session_token": "", "s3": ""}
	assert.Equal(t, want, sections["a"])
}

type transportFunc func(*http.Request) (*http.Response, error)

func (f transportFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// stalled is a body that sends nothing until its request is cancelled.
type stalled struct{ r *http.Request }

func (s stalled) Read([]byte) (int, error) {
	<-s.r.Context().Done()
	return 0, s.r.Context().Err()
}

// listFrom returns the keys of a store whose responses have the status 200.
func listFrom(t *testing.T, body func(r *http.Request, page int) io.Reader) (keys []string, err error) {
	b, err := newS3Bucket("bucket", Options{Endpoint: "http://127.0.0.1:1"})
	require.NoError(t, err)
	b.pager.base = transportFunc(func(r *http.Request) (*http.Response, error) {
		page, _ := strconv.Atoi(r.URL.Query().Get("continuation-token"))
		return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(body(r, page))}, r.Context().Err()
	})
	err = b.list(t.Context(), "", "", func(key string, _ object) { keys = append(keys, key) })
	return keys, err
}

// pageOf returns a page of a listing of six pages, of which the first four are empty.
func pageOf(page, next int) io.Reader {
	text := fmt.Sprintf("<IsTruncated>%t</IsTruncated><NextContinuationToken>%d</NextContinuationToken>",
		page < 5, next)
	if page >= 4 {
		text += fmt.Sprintf("<Contents><Key>k%d</Key></Contents>", page)
	}
	return strings.NewReader("<ListBucketResult>" + text + "</ListBucketResult>")
}

func TestListingThatBreaks(t *testing.T) {
	clearAWSVariables(t)
	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_REGION"} {
		t.Setenv(name, "made-up")
	}
	text := func(s string) func(*http.Request) io.Reader {
		return func(*http.Request) io.Reader { return strings.NewReader(s) }
	}
	for name, broken := range map[string]func(*http.Request) io.Reader{
		"reset":     func(*http.Request) io.Reader { return iotest.ErrReader(io.ErrUnexpectedEOF) },
		"stalled":   func(r *http.Request) io.Reader { return stalled{r} },
		"empty":     text(""),
		"truncated": text("<ListBucketResult><Contents><Key>k4</Key></Contents>"),
		"error":     text("<Error><Code>InternalError</Code></Error>"),
		"buckets":   text("<ListAllMyBucketsResult><Buckets/></ListAllMyBucketsResult>"),
		"no token":  text("<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>"),
	} {
		synctest.Test(t, func(t *testing.T) {
			hasBroken := map[int]bool{}
			keys, err := listFrom(t, func(r *http.Request, page int) io.Reader {
				if !hasBroken[page] {
					hasBroken[page] = true
					return broken(r)
				}
				time.Sleep(answerTimeout / 2)
				return pageOf(page, page+1)
			})
			require.NoError(t, err, name)
			assert.Equal(t, []string{"k4", "k5"}, keys, name)

			_, err = listFrom(t, func(r *http.Request, _ int) io.Reader { return broken(r) })
			assert.Error(t, err, name)
		})
	}
	_, err := listFrom(t, func(_ *http.Request, page int) io.Reader { return pageOf(page, 1+page%2) })
	assert.ErrorContains(t, err, "does not end")
}
