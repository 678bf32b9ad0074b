//go:build unix

package backup

import (
	"bytes"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

const bucket, accessKey, secretKey = "backups", "tester", "not-a-secret"

// useTestCredentials keeps the commands away from the developer's account.
func useTestCredentials() {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			os.Unsetenv(name)
		}
	}
	os.Setenv("AWS_ACCESS_KEY_ID", accessKey)
	os.Setenv("AWS_SECRET_ACCESS_KEY", secretKey)
	os.Setenv("AWS_CONFIG_FILE", os.DevNull)
	os.Setenv("AWS_SHARED_CREDENTIALS_FILE", os.DevNull)
}

// seaweed is the S3 server that all tests share.
var seaweed struct {
	once     sync.Once
	client   *minio.Client
	prefixes atomic.Int64
}

func startSeaweed(t *testing.T) {
	dir, err := os.MkdirTemp("", "seaweed")
	require.NoError(t, err)
	config := fmt.Sprintf(`{"identities": [{"name": "test", "actions": ["Admin"],
		"credentials": [{"accessKey": %q, "secretKey": %q}]}]}`, accessKey, secretKey)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "s3.json"), []byte(config), 0o600))
	port := peertest.FreePort(t)
	cmd := exec.Command("weed", "-logtostderr", "server", "-dir=.", "-ip=127.0.0.1",
		"-master.telemetry=false", "-volume.max=50", "-volume.minFreeSpace=0",
		"-s3", "-s3.config=s3.json", "-s3.port.iceberg=0", fmt.Sprint("-s3.port=", port),
		"-s3.localSocket=s3.sock", "-filer.localSocket=filer.sock")
	var sockets []string // no flag moves them
	for _, flag := range strings.Fields(`master.port master.port.grpc volume.port volume.port.grpc
		filer.port filer.port.grpc s3.port.grpc`) {
		port := peertest.FreePort(t)
		cmd.Args = append(cmd.Args, fmt.Sprintf("-%s=%d", flag, port))
		if part, ok := strings.CutSuffix(flag, ".port.grpc"); ok {
			sockets = append(sockets, fmt.Sprintf("/tmp/seaweedfs-%s-grpc-%d.sock", part, port))
		}
	}
	cmd.Dir, cmd.Env = dir, []string{"HOME=" + dir}
	require.NoError(t, cmd.Start())
	peertest.AtExit(func() {
		cmd.Process.Kill()
		cmd.Wait()
		for _, path := range append(sockets, dir) {
			os.RemoveAll(path)
		}
	})
	c, err := minio.New(loopback(port),
		&minio.Options{Creds: credentials.NewStaticV4(accessKey, secretKey, ""), MaxRetries: 1})
	require.NoError(t, err)
	wait.Within(t, timeout, "the start of SeaweedFS", func() error {
		c.MakeBucket(t.Context(), bucket, minio.MakeBucketOptions{})
		return errorOf(c.PutObject(t.Context(), bucket, "ready", strings.NewReader("x"), 1,
			minio.PutObjectOptions{}))
	})
	seaweed.client = c
}

// store is a prefix of the bucket. Commands reach it through a proxy that can refuse requests.
type store struct {
	t               *testing.T
	prefix, url     string
	flag            string // names the proxy
	requests, lists atomic.Int64
	refuses         atomic.Pointer[func(*http.Request) bool]
}

func newStore(t *testing.T) *store {
	if _, err := exec.LookPath("weed"); err != nil {
		peertest.RequirePeer(t,
			&peers.Missing{What: "weed", Why: "it is not in PATH (seaweedfs of conda-forge)"})
	}
	seaweed.once.Do(func() { startSeaweed(t) })
	require.NotNil(t, seaweed.client, "SeaweedFS has not started")
	s := &store{t: t, prefix: fmt.Sprint("site/", seaweed.prefixes.Add(1))}
	proxy := httputil.NewSingleHostReverseProxy(
		&url.URL{Scheme: "http", Host: seaweed.client.EndpointURL().Host})
	proxy.ErrorLog = log.New(io.Discard, "", 0)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.requests.Add(1)
		if r.URL.Query().Has("list-type") {
			s.lists.Add(1)
		}
		if f := s.refuses.Load(); f != nil && (*f)(r) {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	s.url, s.flag = "s3://"+bucket+"/"+s.prefix, "--s3-endpoint="+server.URL
	return s
}

func (s *store) refuse(f func(*http.Request) bool) { s.refuses.Store(&f) }

func (s *store) heal() { s.refuses.Store(nil) }

// keys returns the keys that contain a text.
func (s *store) keys(text string) (keys []string) {
	options := minio.ListObjectsOptions{Prefix: s.prefix + "/", Recursive: true}
	for object := range seaweed.client.ListObjectsIter(s.t.Context(), bucket, options) {
		require.NoError(s.t, object.Err)
		if strings.Contains(object.Key, text) {
			keys = append(keys, object.Key)
		}
	}
	return keys
}

func (s *store) get(key string) []byte {
	object, err := seaweed.client.GetObject(s.t.Context(), bucket, key, minio.GetObjectOptions{})
	require.NoError(s.t, err)
	defer object.Close()
	data, err := io.ReadAll(object)
	require.NoError(s.t, err)
	return data
}

func (s *store) put(key string, data []byte) {
	require.NoError(s.t, errorOf(seaweed.client.PutObject(s.t.Context(), bucket, key,
		bytes.NewReader(data), int64(len(data)), minio.PutObjectOptions{})))
}

func (s *store) remove(key string) {
	require.NoError(s.t,
		seaweed.client.RemoveObject(s.t.Context(), bucket, key, minio.RemoveObjectOptions{}))
}

func (s *store) backup(code int, pattern string, args ...string) {
	s.t.Helper()
	zebu(s.t, code, pattern, append([]string{"backup", "--upload", s.url, s.flag}, args...)...)
}

func (s *store) follow(args ...string) *process {
	s.t.Helper()
	args = append([]string{"backup", "--follow", "--upload", s.url, s.flag}, args...)
	p := launchUntil(s.t.Context(), s.t, args...)
	p.await("Following")
	return p
}

func (s *store) restore(code int, pattern string, flags ...string) []string {
	s.t.Helper()
	return zebu(s.t, code, pattern, append([]string{"restore", s.url, s.flag}, flags...)...)
}
