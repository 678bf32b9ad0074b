//go:build unix

package backup

import (
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/storage/backup"
	"zebu/storage/backup/s3"
	"zebu/test/harness/level"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// newKey returns the flags for a new pair of keys.
func newKey(t *testing.T) (public, private string) {
	key, err := age.GenerateX25519Identity() //nolint:staticcheck // most users have such a key
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "key")
	require.NoError(t, os.WriteFile(file, []byte(key.String()), 0o600))
	return "--encrypt-to=" + key.Recipient().String(), "--identity=" + file
}

func randomText(size int) string {
	data := make([]byte, size)
	rand.Read(data)
	return string(data)
}

// uploadedUntil reads the metric of a job.
func uploadedUntil(t *testing.T, addr string) time.Time {
	resp, err := http.Get("http://" + addr + "/metrics")
	require.NoError(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	_, value, _ := strings.Cut(string(text), "\nzebu_backup_uploaded_timestamp_seconds ")
	seconds, err := strconv.ParseFloat(strings.TrimSpace(value), 64)
	require.NoError(t, err, "%s", text)
	return time.Unix(int64(seconds), 0)
}

// awaitUploaded opens sessions until the metric says that the store has all earlier writes.
func awaitUploaded(n *node, metrics string) {
	now := time.Now()
	wait.Until(n.t, "the upload", func() bool {
		n.connect().Close()
		return uploadedUntil(n.t, metrics).After(now)
	})
}

func TestMetricWithoutAnUpload(t *testing.T) {
	t.Parallel()
	n, metrics := startNode(t), loopback(peertest.FreePort(t))
	zebu(t, 2, "needs --follow", "backup", n.admin, t.TempDir(), "--metrics", metrics)
	follow(t, n.admin, t.TempDir(), "--metrics", metrics)
	awaitUploaded(n, metrics)
}

func TestUploadOutlivesAllMachines(t *testing.T) {
	t.Parallel()
	s, n, metrics := newStore(t), startNode(t), loopback(peertest.FreePort(t))
	public, private := newKey(t)
	for range 9 { // the snapshot has two pieces
		n.connect().MustCreate("/large", randomText(1_000_000), zk.FlagSequence)
	}
	p := s.follow(n.admin, t.TempDir(), public, "--upload-every=1s", "--metrics", metrics)
	n.create("/secret-name")
	require.NoError(t, errorOf(n.connectEtcd("", "").Put(timeoutContext(t), "/key", "old")))
	before := "--time=" + backup.FormatTime(time.Now())
	awaitUploaded(n, metrics)
	require.NoError(t, n.connect().Delete("/secret-name", -1))
	write(n)()
	want := n.dump()
	awaitUploaded(n, metrics)
	p.kill()

	for _, key := range s.keys("/log.") {
		assert.NotContains(t, string(s.get(key)), "secret-name", key)
	}
	_, wrong := newKey(t)
	s.restore(1, "encrypted: .*--identity", "--verify")
	s.restore(1, "another key", "--verify", wrong)
	s.restore(0, s.url+".*keys 8,.*was restored", "--verify", private)
	name := s.restore(0, `000001-(\w+)`, "--list", private)[1]
	s.restore(0, "can be restored", "-n", "--time", name, private)
	n.restore(s.url, s.flag, private, "--new-clients")
	start(n)
	peertest.RequireSameTree(t, "restored", want, n.dump())
	s.restore(0, "1 created", private, before, "--path=/secret-name", "--to", n.client)
	s.restore(0, "1 created", private, before, "--path=/key", "--as=/k", "--to=etcd://"+n.etcd)
}

func TestRestoreReadsLaterUploadsForCounters(t *testing.T) {
	t.Parallel()
	s, n, dir := newStore(t), startNode(t), t.TempDir()
	metrics := loopback(peertest.FreePort(t))
	p := s.follow(n.admin, dir, "--snapshot-every=1s", "--upload-every=1s", "--metrics", metrics)
	z := n.create("/q")
	wait.Until(t, "a later backup", func() bool {
		n.connect().Close()
		list := backups(t, dir)
		return len(list) > 2 && list[len(list)-2].First.Zxid > z
	})
	n.create("/q/item")
	awaitUploaded(n, metrics)
	p.stop()
	d, err := backup.Open(dir)
	require.NoError(t, err)
	b, err := d.Find(backup.Target{Zxid: &z})
	require.NoError(t, err)
	url := "s3://" + bucket + "/" + path.Dir(s.keys(b.Name())[0])
	restore := func(pattern, next string) {
		for _, source := range [][]string{{s.url, s.flag}, {url, s.flag}, {b.Path}} {
			to := startNode(t)
			args := []string{"restore", "--zxid=" + z.String(), "--path=/q", "--to", to.client}
			zebu(t, 0, pattern, append(args, source...)...)
			assert.Equal(t, next, to.connect().MustCreate("/q/", "", zk.FlagSequence), source)
		}
	}
	restore("1 sequence counter advanced", "/q/0000000001")
	n.create("/q/in-a-gap")
	s.backup(0, "", n.admin, dir)
	restore("warning: sequence numbers .*1 sequence counter advanced", "/q/0000000002")
}

func TestUploadAfterAnOutage(t *testing.T) {
	t.Parallel()
	s, n, dir, metrics := newStore(t), startNode(t), t.TempDir(), loopback(peertest.FreePort(t))
	s.refuse(func(*http.Request) bool { return true })
	s.backup(1, "Saved the state.*the next run resumes", n.admin, dir)
	p := s.follow(n.admin, dir, "--upload-every=1s", "--metrics", metrics)
	p.await("trying again")
	assert.Zero(t, uploadedUntil(t, metrics).Unix())
	s.heal()
	awaitUploaded(n, metrics)

	var hangs atomic.Bool
	released := make(chan struct{})
	s.refuse(func(*http.Request) bool {
		hangs.Store(true)
		select {
		case <-released:
		case <-t.Context().Done():
		}
		panic(http.ErrAbortHandler)
	})
	n.create("/first")
	wait.Until(t, "a request", hangs.Load)
	for range 9 { // more than one piece
		n.connect().MustCreate("/large", randomText(1_000_000), zk.FlagSequence)
	}
	awaitSaved(t, dir, n.create("/last"))
	s.heal()
	close(released)
	awaitUploaded(n, metrics)
	p.kill()
	s.restore(0, "^Backup.*"+sameData, "-n", "--old", n.admin)
}

func TestUploadFillsAStoreThatWasEmptied(t *testing.T) {
	t.Parallel()
	s, n, dir := newStore(t), startNode(t), t.TempDir()
	zebu(t, 0, "Saved", "backup", n.admin, dir)
	target, err := s3.Open(s.url, s3.Options{Endpoint: seaweed.client.EndpointURL().String()})
	require.NoError(t, err)
	var uploads, warnings atomic.Int64
	uploader := &s3.Uploader{
		Store:    target,
		Path:     dir,
		Uploaded: func(*backup.Backup, string) { uploads.Add(1) },
		Warn:     func(error) { warnings.Add(1) },
	}
	require.NoError(t, uploader.Flush(t.Context()))
	for _, key := range s.keys("") {
		s.remove(key)
	}
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	wg.Go(func() { uploader.Follow(t.Context(), 30*time.Millisecond) })
	wait.Until(t, "the second upload", func() bool { return uploads.Load() >= 2 })
	assert.Positive(t, warnings.Load(), "warnings")
	s.restore(0, "was restored", "--verify")
}

func TestUploadOfLogsDoesNotWaitForSnapshots(t *testing.T) {
	t.Parallel()
	s, n, dir, metrics := newStore(t), startNode(t), t.TempDir(), loopback(peertest.FreePort(t))
	s.backup(0, "Uploaded", n.admin, dir)
	s.refuse(func(r *http.Request) bool {
		return r.Method == http.MethodPut && !strings.Contains(r.URL.Path, "/log.")
	})
	p := s.follow(n.admin, dir, "--upload-every=1s", "--snapshot-every=2s", "--metrics", metrics)
	c := n.connect()
	wait.Until(t, "the third backup", func() bool {
		c.MustCreate("/n", "", zk.FlagSequence)
		return len(backups(t, dir)) >= 3
	})
	write(n)()
	awaitUploaded(n, metrics)
	p.kill()
	s.restore(0, "using only its log.*/000001-.*"+sameData, "-n", "--old", n.admin)
}

func TestLogGrowsDuringASnapshot(t *testing.T) {
	t.Parallel()
	n, dir := startNode(t), t.TempDir()
	zebu(t, 0, "Saved", "backup", n.admin, dir)
	var asked atomic.Int64
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: n.admin})
	slow := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != backup.Path+"snapshot" {
			proxy.ServeHTTP(w, r)
			return
		}
		asked.Add(1)
		<-r.Context().Done()
	}))
	t.Cleanup(slow.Close)
	follow(t, slow.URL, dir, "--snapshot-every=1s", "--auth=digest:super:test")
	wait.Until(t, "a request for a snapshot", func() bool { return asked.Load() > 0 })
	awaitSaved(t, dir, n.create("/meanwhile"))
	assert.EqualValues(t, 1, asked.Load(), "the log has waited for the snapshot's timeout")
}

func TestUploadDamageIsNoticed(t *testing.T) {
	t.Parallel()
	s, n, dir := newStore(t), startNode(t), t.TempDir()
	// A job that is stopped during a request may upload a piece twice. This uploader does not.
	target, err := s3.Open(s.url, s3.Options{Endpoint: seaweed.client.EndpointURL().String()})
	require.NoError(t, err)
	uploader := &s3.Uploader{Store: target, Path: dir, Uploaded: func(*backup.Backup, string) {}}
	for i := range 2 {
		p := follow(t, n.admin, dir)
		awaitSaved(t, dir, n.create(fmt.Sprint("/", i)))
		p.stop()
		require.NoError(t, uploader.Flush(t.Context()))
	}
	keys, lastData := s.keys(""), ""
	require.Len(t, keys, 7)
	for i, key := range keys {
		good := s.get(key)
		changed := slices.Clone(good)
		changed[len(good)/2] ^= 1
		kinds := [][]byte{changed, good[:len(good)-1], s.get(keys[(i+1)%len(keys)])}
		if !level.Long() {
			kinds = kinds[i%3:][:1]
		}
		for _, bad := range kinds {
			s.put(key, bad)
			s.restore(1, regexp.QuoteMeta(key)+": the backup is corrupt", "--verify")
		}
		// An empty piece of the log has nothing that could be missed.
		if log := regexp.MustCompile(`log\.(\d+)-(\d+)`).FindStringSubmatch(key); log == nil || log[1] != log[2] {
			s.remove(key)
			s.restore(1, "is missing|no complete backup", "--verify")
			if log != nil {
				lastData = key
			}
		}
		s.put(key, good)
	}
	s.remove(lastData)
	z := s.restore(1, `restored up to zxid (\w+)`, "--verify")[1]
	s.restore(0, "warning: .*is missing.*was restored", "--verify", "--zxid", z)
	s.follow(n.admin, dir).stop()
	s.restore(0, "^Backup.*"+sameData, "-n", "--old", n.admin)
}

func TestUploadDeletesWithCare(t *testing.T) {
	t.Parallel()
	s, n, dir := newStore(t), startNode(t), t.TempDir()
	n.connect().MustCreate("/data", randomText(10_000), 0)
	s.backup(0, "Uploaded", n.admin, t.TempDir())
	other := s.keys("")
	run := func(code int, pattern string, complete int) {
		t.Helper()
		s.backup(code, pattern, n.admin, dir, "--keep=1")
		require.Len(t, s.keys(backups(t, dir)[0].Series+"/"), 3*complete, "objects")
	}
	run(0, "Uploaded", 1)
	s.refuse(func(r *http.Request) bool { return r.Method == http.MethodPut })
	run(1, "next run", 1)
	s.refuse(func(r *http.Request) bool { return r.URL.Query().Has("delete") })
	run(0, "warning: cannot delete", 2)
	s.heal()
	run(0, "Uploaded", 1)
	require.NoError(t, n.connect().Delete("/data", -1))
	run(0, "keeping .*000004-", 2)
	assert.Subset(t, s.keys(""), other)

	own := s.url + "/" + backups(t, dir)[0].Series
	s.restore(1, "several directories.*"+own, "--verify")
	zebu(t, 0, "000005-.* does not continue", "restore", own, s.flag, "--verify")
}

func TestUploadOfZebuEtcd(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	startCluster := func(dirs ...string) (members []*node) {
		var cluster []string
		for i := range dirs {
			cluster = append(cluster, fmt.Sprintf("m%d=http://%s", i, loopback(peertest.FreePort(t))))
		}
		for i, dir := range dirs {
			name, peer, _ := strings.Cut(cluster[i], "=")
			n := &node{t: t, etcd: "http://" + loopback(peertest.FreePort(t))}
			launchUntil(t.Context(), t, "etcd", "--name", name, "--data-dir", dir,
				"--initial-cluster", strings.Join(cluster, ","),
				"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
				"--listen-client-urls", n.etcd, "--advertise-client-urls", n.etcd)
			members = append(members, n)
		}
		return members
	}
	if runtime.GOOS != "linux" {
		t.Skip("the local socket needs Linux")
	}
	used := t.TempDir()
	old := startCluster(used)[0]
	c := old.connectEtcd("", "")
	wait.NoError(t, "a write", func() error { return errorOf(c.Put(timeoutContext(t), "k", "v")) })
	s.backup(0, "Uploaded", "--server", old.etcd, t.TempDir())
	s.restore(1, "has the data of a member", "--new-clients", "--data-dir", used)
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
	for _, dir := range dirs {
		s.restore(0, "Done", "--seen-epoch=100000", "--seen-revision=1000", "--data-dir", dir)
	}
	for _, n := range startCluster(dirs...) {
		c := n.connectEtcd("", "")
		wait.NoError(t, "a write and a read", func() error {
			got, err := c.Put(timeoutContext(t), "k", "v", clientv3.WithPrevKV())
			if err == nil {
				require.NotNil(t, got.PrevKv, "the key is lost")
				assert.EqualValues(t, 2, got.PrevKv.CreateRevision)
				assert.Greater(t, got.Header.Revision, int64(1000))
			}
			return err
		})
	}
}

func TestUploadFlags(t *testing.T) {
	s := newStore(t)
	for flags, want := range map[string]string{
		"--upload=backups":          "expected s3://",
		"--upload=s3://backups/../": "expected s3://",
		"--upload=s3://a:b@backups": "expected s3://",
		"--s3-endpoint=127.0.0.1:1": "AWS_ENDPOINT_URL",
		"--encrypt-to=":             "public key",
		"--metrics=127.0.0.1:1":     "needs --follow",
		"-f --keep=1":               "2 or more",
		"-f --upload-every=0":       "1s or more",
	} {
		s.backup(2, want, append(strings.Fields(flags), "127.0.0.1:1", t.TempDir())...)
	}
	zebu(t, 2, "needs --upload", "backup", "127.0.0.1:1", t.TempDir(), "--encrypt-to=age1")
	s.restore(2, "cannot be combined", "--verify", "--replace")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "wrong")
	s.restore(1, "signature", "--list")
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "")
	s.restore(2, "no credentials", "--list")
	file := filepath.Join(t.TempDir(), "credentials")
	text := "[default]\naws_access_key_id=" + accessKey + "\naws_secret_access_key=" + secretKey
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", file)
	s.restore(1, "no complete backup", "--list")
}
