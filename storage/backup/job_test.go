package backup

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"os"
	"path"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/sleep"
)

// idleMembers returns how long a member delays its next position, and whether it serves.
type idleMembers func(host, route string) (delay time.Duration, serving bool)

func (f idleMembers) RoundTrip(req *http.Request) (*http.Response, error) {
	r, w := io.Pipe()
	go func() {
		ctx, frames := req.Context(), NewWriter(w)
		for ok := true; ok; ok = sleep.For(ctx, 250*time.Millisecond) {
			delay, serving := f(req.URL.Hostname(), path.Base(req.URL.Path))
			p := member(1, 1, threeMembers, Same).Position
			p.Serving = serving
			if sleep.For(ctx, delay) {
				_ = frames.Position(&p)
			}
		}
		w.CloseWithError(context.Cause(ctx))
	}()
	return &http.Response{Header: http.Header{"Content-Type": {ContentType}}, Body: r}, nil
}

func TestFollowLeavesAnUnresponsiveMember(t *testing.T) {
	const s = time.Second
	for name, tt := range map[string]struct {
		onlyLog                 bool
		election, others, limit time.Duration
	}{
		"frozen":       {limit: 4 * s},
		"hanging disk": {onlyLog: true, limit: 4 * s},
		"election":     {election: 4 * s, limit: 6 * s},
		"all are slow": {others: 5 * s, limit: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				failure := time.Now().Add(5 * s)
				members := func(host, route string) (time.Duration, bool) {
					if host == "b" {
						return tt.others, time.Since(failure) > tt.election
					}
					if time.Now().Before(failure) || (tt.onlyLog && route != "log") {
						return 0, true
					}
					return time.Hour, true
				}
				assert.WithinRange(t, awaitFailover(t, members), failure, failure.Add(tt.limit))
			})
		})
	}
}

// awaitFailover returns when a job first reads from the member b, which it discovers after startup.
func awaitFailover(t *testing.T, members idleMembers) (at time.Time) {
	d := &Dir{Path: t.TempDir()}
	addBackup(t, d, 1)
	c, err := NewClient(ClientOptions{
		Servers:    []string{"test://a"},
		Transports: map[string]http.RoundTripper{"test": members},
		Discover: func(ctx context.Context, found func(string)) {
			sleep.For(ctx, time.Second)
			found("test://b")
		},
	})
	require.NoError(t, err)
	ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
	defer stop()
	var once sync.Once
	job := Job{Client: c, Path: d.Path, Follow: true, Progress: noProgress, Warn: func(error) {}}
	job.LogSynced = func(_ *Backup, server string) {
		if server == "test://b" {
			once.Do(func() { at = time.Now() })
			stop()
		}
	}
	_, err = job.Run(ctx)
	require.NoError(t, err)
	return at
}

func TestFindRefusesTwoHistories(t *testing.T) {
	d := &Dir{Path: t.TempDir()}
	addBackup(t, d, 1, 2, 3, 4)
	b := addBackup(t, d, 3)
	_, err := d.Find(Target{})
	require.NoError(t, err, "logs may overlap")
	for name, change := range map[string]func(*Backup){
		"same number":       func(b *Backup) { b.Number = 1 },
		"zxid went back":    func(b *Backup) { b.First.Time = time.Now() },
		"other transaction": func(b *Backup) { b.First.HistoryPoint = HistoryPoint{Zxid: 4, Txn: "x"} },
	} {
		d.Backups[1] = new(*b)
		change(d.Backups[1])
		_, err = d.Find(Target{})
		assert.ErrorIs(t, err, ErrTwoHistories, name)
		_, err = d.Find(Target{Zxid: &d.Backups[0].First.Zxid})
		assert.NoError(t, err, name)
	}
}

// idleJob returns a job for a directory with one backup.
func idleJob(t *testing.T, server http.RoundTripper) *Job {
	d := &Dir{Path: t.TempDir()}
	addBackup(t, d, 1)
	c, err := NewClient(ClientOptions{
		Servers:    []string{"test://a"},
		Transports: map[string]http.RoundTripper{"test": server},
	})
	require.NoError(t, err)
	return &Job{
		Client:    c,
		Path:      d.Path,
		Progress:  noProgress,
		Saved:     func(*Backup) {},
		LogSynced: func(*Backup, string) {},
		Warn:      func(error) {},
	}
}

func TestBadCopyStartsOneBackupPerMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		job := idleJob(t, idleMembers(func(_, _ string) (time.Duration, bool) { return 0, true }))
		job.Follow, job.Keep = true, 1
		job.CheckCopy = func(*Backup) error { return ErrCorrupt }
		ctx, stop := context.WithTimeout(t.Context(), 90*time.Second)
		defer stop()
		_, err := job.Run(ctx)
		require.NoError(t, err)
		require.Len(t, job.dir.Backups, 3, "none is removed")
		assert.True(t, job.dir.newest().Continues)
	})
}

// matchServer is an idle standalone server that responds to all history points alike.
type matchServer Match

func (m matchServer) RoundTrip(*http.Request) (*http.Response, error) {
	var body bytes.Buffer
	p := member(1, 9, "", Match(m)).Position
	p.Serving = true
	header := http.Header{"Content-Type": {ContentType}}
	return &http.Response{Header: header, Body: io.NopCloser(&body)}, NewWriter(&body).Position(&p)
}

func TestDryRunRefusesABackupWithoutAManifest(t *testing.T) {
	job := idleJob(t, matchServer(Same))
	list, err := List(job.Path)
	require.NoError(t, err)
	require.NoError(t, os.Remove(list[0].file(manifestName)))
	_, _, err = job.Plan(t.Context())
	assert.ErrorIs(t, err, ErrCorrupt)

	job.Path += "/new"
	_, _, err = job.Plan(t.Context())
	assert.NoError(t, err, "the job would create the directory")
}

func TestUnverifiedContinuityIsReported(t *testing.T) {
	for match, want := range map[Match]bool{Same: false, Unknown: true} {
		job, warned := idleJob(t, matchServer(match)), false
		job.Warn = func(error) { warned = true }
		b, err := job.Run(t.Context())
		require.NoError(t, err)
		assert.Equal(t, want, warned)
		assert.Equal(t, want, b.Unverified)
	}
}

// withDenial is a [matchServer], except that the host b denies access.
type withDenial struct{ matchServer }

func (m withDenial) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.URL.Hostname() == "b" {
		return nil, ErrDenied
	}
	if req.URL.Hostname() == "down" {
		return nil, io.ErrUnexpectedEOF
	}
	return m.matchServer.RoundTrip(req)
}

func TestDenialWithoutCredentialsIsNoWarning(t *testing.T) {
	for _, c := range []struct {
		other, credentials string
		follow, warns      bool
	}{
		{other: "b"},
		{other: "b", credentials: "digest super:wrong", warns: true},
		{other: "b", follow: true, warns: true},
		{other: "down", warns: true},
	} {
		job, warned := idleJob(t, withDenial{matchServer(Same)}), false
		job.Client.addServer("test://" + c.other)
		job.Client.header.Set("Authorization", c.credentials)
		job.Follow, job.Warn = c.follow, func(error) { warned = true }
		_, err := job.servers(t.Context(), nil)
		require.NoError(t, err)
		assert.Equal(t, c.warns, warned, "%+v", c)
	}
}
