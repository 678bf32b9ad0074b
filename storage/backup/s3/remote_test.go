package s3

import (
	"cmp"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"
	"github.com/minio/minio-go/v7"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/text/textfile"
	"zebu/proto"
	"zebu/storage/backup"
)

// advance lets virtual time pass.
func advance(seconds time.Duration) {
	<-time.After(seconds * time.Second)
	synctest.Wait()
}

func TestEachRequestFailsOnce(t *testing.T) {
	for _, afterEffect := range []bool{false, true} {
		for n := 1; ; n++ {
			s := newSite(t)
			series, old := s.requireRestorable(s.upload("a")), s.newest()
			s.snapshot()
			s.write("b")
			require.NoError(t, os.RemoveAll(old.Path))
			s.requests, s.failAt, s.failAfterEffect = 0, n, afterEffect
			failure := s.uploader().Flush(t.Context())
			if s.requests < n {
				break
			}
			log, err := s.fetch("p", backup.Target{})
			require.NoError(t, err, "after request %d failed", n)
			if failure == nil {
				assert.Equal(t, s.logIn(s.newest().Path), log, "request %d", n)
			}
			assert.Equal(t, series, s.requireRestorable(s.upload("c")), "request %d", n)
			assert.NotContains(t, s.keys()[0], old.Name(), "request %d", n)
		}
	}
}

func TestRollbackStartsANewSeries(t *testing.T) {
	key, err := age.GenerateX25519Identity() //nolint:staticcheck // most users have such a key
	require.NoError(t, err)
	for _, mode := range []string{"encrypted", "no journal", "snapshots", "pruned"} {
		for _, word := range []string{"n", "new", "new and longer"} {
			t.Run(mode+"/"+word, func(t *testing.T) {
				s := newSite(t)
				if mode == "encrypted" {
					s.store.recipients = []age.Recipient{key.Recipient()}
				}
				s.upload("shared")
				image := s.clone()
				switch first := image.newest(); mode {
				case "no journal":
					require.NoError(t, os.RemoveAll(filepath.Join(image.dir, ".uploads")))
				case "snapshots":
					s.snapshot()
				case "pruned":
					image.snapshot()
					require.NoError(t, os.RemoveAll(first.Path))
				}
				old, rolledBack := s.upload("old"), image.upload(word)
				s.store.identities = []age.Identity{key}
				series := image.requireRestorable(rolledBack)
				assert.NotEqual(t, s.requireRestorable(old), series)
				assert.Equal(t, series, image.requireRestorable(image.upload("restarted")))
				_, err := s.fetch("p", backup.Target{})
				assert.ErrorContains(t, err, backup.FormatTime(image.newest().Last.Time))
			})
		}
	}
}

func TestSeriesWithoutJournalContinues(t *testing.T) {
	s := newSite(t)
	series := s.requireRestorable(s.upload("a"))
	require.NoError(t, os.RemoveAll(filepath.Join(s.dir, ".uploads")))
	for range 2 { // also after a restart
		u := s.upload("b")
		require.ErrorContains(t, u.CheckCopy(s.newest()), "cannot verify")
		assert.WithinDuration(t, s.newest().First.Time, u.Newest(), 0)
	}
	s.snapshot()
	u := s.upload("c")
	require.NoError(t, u.CheckCopy(s.newest()))
	assert.Equal(t, series, s.requireRestorable(u))
}

func TestCorruptFileDoesNotReplaceALostObject(t *testing.T) {
	for _, file := range []string{"log", "znodes"} {
		s := newSite(t)
		u, b := s.upload("a"), s.newest()
		s.lose("/" + file + ".000000000000-")
		require.NoError(t, os.WriteFile(filepath.Join(b.Path, file), make([]byte, b.Size()), 0o600))
		for range 2 {
			require.ErrorIs(t, u.Flush(t.Context()), backup.ErrCorrupt, file)
		}
		require.ErrorIs(t, u.CheckCopy(b), backup.ErrCorrupt, file)
		assert.Less(t, u.Newest(), b.Last.Time, file)
		s.snapshot()
		s.write("b")
		t.Log(u.Flush(t.Context()))
		s.requireRestorable(u)
	}
}

func TestFirstUploadDoesNotWaitForTheInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, caughtUp := newSite(t), make(chan struct{})
		u := s.upload("a")
		u.CaughtUp = caughtUp
		go u.Follow(t.Context(), time.Minute)
		advance(1)
		s.write("b")
		close(caughtUp)
		advance(1)
		s.requireRestorable(u)
	})
}

func TestCloneOfARunningJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		original := s.follow()
		for range startupChecks {
			advance(1)
			s.write("shared")
		}
		advance(3)
		c := s.clone()
		c.write("clone")
		clone := c.follow()
		advance(3)
		s.write("original")
		advance(3)
		assert.NotEqual(t, s.requireRestorable(original), c.requireRestorable(clone))
	})
}

func TestSimultaneousWriters(t *testing.T) {
	s := newSite(t)
	s.upload("shared")
	c := s.clone()
	c.write("clone")
	u := c.uploader()
	local, err := u.scan(t.Context())
	require.NoError(t, err)
	s.upload("other")
	require.NoError(t, u.sendLogs(t.Context(), local))
	for _, target := range []backup.Target{{}, {Zxid: new(proto.Zxid(2))}} {
		_, err = s.fetch("p", target)
		require.ErrorContains(t, err, "two histories")
	}
	_, err = s.fetch("p", backup.Target{Zxid: new(proto.Zxid(1))})
	require.NoError(t, err)
	require.NoError(t, u.Flush(t.Context()))
	assert.NotEqual(t, c.requireRestorable(u), s.requireRestorable(s.upload("more")))
}

func TestLostObjectsAreUploadedAgain(t *testing.T) {
	const objects = 6
	for i := range 2 * objects {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t)
			s.upload("a")
			series := s.requireRestorable(s.upload("b"))
			u := s.follow()
			advance(1)
			require.Len(t, s.keys(), objects)
			key := s.keys()[i/2]
			require.NoError(t, s.do(func() {
				s.objects[key][0]++
				if i%2 == 0 {
					delete(s.objects, key)
				}
			}))
			advance(uploadsPerCheck + 2)
			assert.Equal(t, series, s.requireRestorable(u), key)
		})
	}
}

func TestOnlyNeededObjectsBlockARestore(t *testing.T) {
	s := newSite(t)
	s.upload("a")
	early := s.newest().Last
	s.upload("b")
	s.snapshot()
	s.upload("c")
	for _, failure := range []error{errInjected, minio.ErrorResponse{StatusCode: 403}} {
		for target, needs := range map[backup.Target]string{
			{}:                  "/000002-",
			{Zxid: &early.Zxid}: "/000001-",
		} {
			s.refused = map[string]error{}
			var needed []string
			for _, key := range s.keys() {
				if strings.Contains(key, needs) && strings.Contains(key, ".000000000000-") {
					needed = append(needed, key)
				} else {
					s.refused[key] = failure
				}
			}
			_, err := s.fetch("p", target)
			require.NoError(t, err)
			for _, key := range needed {
				s.refused[key] = failure
			}
			_, err = s.fetch("p", target)
			assert.Error(t, err)
		}
	}
}

// The newest backup has only its log so far, so a restore needs the log before it too.
func TestFailedDownloadDoesNotDropTheNewestLog(t *testing.T) {
	s := newSite(t)
	s.upload("a")
	s.snapshot()
	b := s.newest()
	b.Continues = true
	require.NoError(t, b.SaveManifest())
	s.upload("b")
	s.lose(b.Name() + "/complete")
	want, err := s.fetch("p", backup.Target{})
	require.NoError(t, err)
	for n, isDone := 1, false; !isDone; n++ {
		s.requests, s.failAt = 0, n
		if log, err := s.fetch("p", backup.Target{}); err == nil {
			assert.Equal(t, want, log, "request %d has failed", n)
		}
		isDone = s.requests < n
	}
}

func TestLastStateNeedsTheSnapshot(t *testing.T) {
	for _, tt := range []struct {
		lost    string
		failure error
	}{{"/znodes.", nil}, {"/znodes.", errInjected}, {"/complete.", nil}} {
		s := newSite(t)
		other := s.clone()
		s.upload("a")
		s.lose(tt.lost)
		other.upload("b")
		for _, key := range s.keys() {
			s.refused[key] = tt.failure
		}
		_, err := s.fetch("p", backup.Target{})
		require.ErrorContains(t, err, "none")
		assert.ErrorContains(t, err, backup.FormatTime(other.newest().Last.Time))
	}
}

func TestFetchThroughLaterBackups(t *testing.T) {
	s := newSite(t)
	s.write("a")
	for range 4 {
		s.upload("b")
		s.snapshot()
		b := s.newest()
		b.Continues = true
		require.NoError(t, b.SaveManifest())
	}
	target, dir := backup.Target{Zxid: new(proto.Zxid(1))}, t.TempDir()
	series, err := s.store.Series(t.Context(), target, func(err error) { t.Error(err) })
	require.NoError(t, err)
	series.Through = new(proto.Zxid(4))
	_, err = series.Fetch(t.Context(), target, dir, func(string, int64, int64) {})
	require.NoError(t, err)
	d, err := backup.Open(dir)
	require.NoError(t, err)
	assert.EqualValues(t, 4, d.Backups[0].Txns)
}

func TestBucketOfRelease040(t *testing.T) {
	s, files := newSite(t), os.DirFS("testdata/0.4.0")
	keys, err := fs.Glob(files, "*/*/*")
	require.NoError(t, err)
	for _, key := range keys {
		s.objects["p/"+key], err = fs.ReadFile(files, key)
		require.NoError(t, err)
	}
	series, err := s.store.Series(t.Context(), backup.Target{}, func(err error) { t.Error(err) })
	require.NoError(t, err)
	dir, quiet := t.TempDir(), func(string, int64, int64) {}
	_, err = series.Fetch(t.Context(), backup.Target{}, dir, quiet)
	require.NoError(t, err)
	d, err := backup.Open(dir)
	require.NoError(t, err)
	state, err := d.Load(t.Context(), backup.Target{}, quiet)
	require.NoError(t, err)
	defer state.Close()
	assert.EqualValues(t, 6, state.Zxid())
}

func TestBackoff(t *testing.T) {
	for status, seconds := range map[int]float64{403: 0, 500: 4, 429: 56, 503: 56} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			fail := func() error { return minio.ErrorResponse{StatusCode: status} }
			require.Error(t, withBackoff(t.Context(), readRetries, fail))
			assert.InDelta(t, seconds, time.Since(start).Seconds(), 0.5, "status %d", status)
		})
	}
}

func TestAWSFiles(t *testing.T) {
	clearAWSVariables(t)
	set := func(variable, text string) string {
		file := filepath.Join(t.TempDir(), "file")
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		t.Setenv(variable, file)
		return file
	}
	t.Setenv("AWS_PROFILE", "prod")
	set("AWS_CONFIG_FILE", "")
	o := Options{Endpoint: "http://localhost:1", VirtualHosted: true}
	for text, want := range map[string]string{
		"[other]\na=b":                         `no profile "prod"`,
		"[prod]\nhidden":                       "syntax error",
		"[prod]\nkey=hidden":                   "expected aws_access_key_id",
		"[prod]\naws_secret_access_key=hidden": "must both be set",
		"":                                     "larger than",
	} {
		file := set("AWS_SHARED_CREDENTIALS_FILE", text)
		require.NoError(t, os.Truncate(file, int64(cmp.Or(len(text), textfile.MaxSize+1))))
		_, err := Open("s3://bucket", o)
		require.ErrorContains(t, err, want)
		assert.ErrorContains(t, err, file)
		assert.NotContains(t, err.Error(), "hidden")
		if text == "" {
			_, err = Open("s3://bucket", Options{IdentityFile: file})
			assert.ErrorContains(t, err, want)
		}
	}
	set("AWS_CONFIG_FILE", "[default]\nregion=wrong\n[profile prod]\nregion=north")
	set("AWS_SHARED_CREDENTIALS_FILE", "[prod]\nAWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=x")
	b, err := newS3Bucket("bucket", o)
	require.NoError(t, err)
	u, err := b.client.Presign(t.Context(), http.MethodGet, "bucket", "key", time.Hour, nil)
	require.NoError(t, err)
	assert.Equal(t, "bucket.localhost:1", u.Host)
	assert.Regexp(t, `^id/\d+/north/`, u.Query().Get("X-Amz-Credential"))
}
