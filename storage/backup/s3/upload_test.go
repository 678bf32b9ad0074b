package s3

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/storage/backup"
	"zebu/test/harness/must"
)

func TestUploadOfABrokenDirectoryFails(t *testing.T) {
	for _, file := range []string{"backup.json", "znodes", "etcd", "log"} {
		for name, spoil := range map[string]func(string) error{
			"missing":   os.Remove,
			"truncated": func(file string) error { return os.Truncate(file, 1) },
		} {
			s := newSite(t)
			s.play("a.")
			first := s.newest()
			s.snapshotOf([]byte("tree"), []byte("keys"))
			s.play("b")
			require.NoError(t, spoil(filepath.Join(s.newest().Path, file)))
			u := s.uploader()
			for range 2 {
				assert.Error(t, u.Flush(t.Context()), "%s is %s", file, name)
			}
			assert.WithinRange(t, u.Newest(), time.Unix(0, 0), first.Last.Time.Add(time.Second))
			if r := must.Get(s.restore(backup.Target{}))(t); file != "log" {
				assert.Equal(t, "a", r.words, "%s is %s", file, name)
			}
		}
	}
}

func TestInterruptedUploadOfLargeFilesContinues(t *testing.T) {
	s, large := newSite(t), strings.Repeat("x", pieceSize)
	require.NoError(t, os.RemoveAll(s.newest().Path))
	s.snapshotOf([]byte(large+"tree"), nil)
	s.write(large)
	s.rejects = regexp.MustCompile(`\.0+8388608-`) // the second pieces
	u := s.uploader()
	require.ErrorIs(t, u.Flush(t.Context()), errInjected)
	assert.Zero(t, u.Newest().Unix())
	_, err := s.restore(backup.Target{})
	require.Error(t, err)
	s.rejects = nil
	s.play(".")
	assert.Len(t, must.Get(s.restore(backup.Target{}))(t).words, len(large))
}

func TestFollowCatchesUpAfterAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		reject := func(r *regexp.Regexp) { require.NoError(t, s.do(func() { s.rejects = r })) }
		reject(regexp.MustCompile("/"))
		warnings := make(chan error, 100)
		u := s.uploader()
		u.Warn = func(err error) { warnings <- err }
		go u.Follow(t.Context(), time.Second)
		advance(1)
		assert.NotEmpty(t, warnings, "the outage")
		s.play("a|b")
		advance(1)
		reject(nil)
		advance(2)
		s.requireRestorable(u)

		s.edit(func(b *backup.Backup) { b.Last.Time = b.Last.Time.Add(idleInterval) })
		advance(2)
		assert.WithinDuration(t, s.newest().Last.Time, u.Newest(), 0, "without transactions")
	})
}

// A restore could not download them.
func TestArchivedObjectsOfTheNewestBackupAreUploadedAgain(t *testing.T) {
	s := newSite(t)
	s.play("a.|b.")
	for _, key := range s.keys() {
		s.archived[key] = true
	}
	s.play(".")
	for _, key := range s.keys() {
		assert.Equal(t, strings.Contains(key, "/000001-"), s.archived[key], key)
	}
}

func TestAnotherHistoryIsNotAdopted(t *testing.T) {
	for _, tt := range []struct{ uploaded, local string }{
		{"a", "b"},
		{"ab", "b"},
		{"|", ""},
		{"|", "b|"},
	} {
		for n, isDone := 1, false; !isDone; n++ {
			s := newSite(t)
			clone := s.clone() // without a journal
			s.play(tt.uploaded + ".")
			clone.play(tt.local)
			before := maps.Clone(s.objects)
			s.requests, s.failAt = 0, n
			u := clone.uploader()
			_, err := u.scan(t.Context())
			isDone, s.failAt = s.requests < n, 0
			assert.Equal(t, isDone, err == nil, "%+v, request %d: %v", tt, n, err)
			series := clone.requireRestorable(clone.upload("c"))
			assert.NotEqual(t, s.newest().Series, series, "%+v, request %d", tt, n)
			assert.Subset(t, s.objects, before)
		}
	}
}

func TestAdoptionNeedsNoPrivateKey(t *testing.T) {
	key, err := age.GenerateX25519Identity() //nolint:staticcheck // most users have such a key
	require.NoError(t, err)
	s := newSite(t)
	s.store.recipients = []age.Recipient{key.Recipient()}
	first := s.newest()
	s.play("a|b")
	behind := s.clone()
	s.play("c|.")
	require.NoError(t, os.RemoveAll(filepath.Join(s.dir, ".uploads")))
	require.NoError(t, os.RemoveAll(first.Path))
	u := s.upload("d")
	s.lose("/000003-")
	assert.Contains(t, u.series, first.Series)
	u = behind.uploader()
	require.NoError(t, u.Flush(t.Context()))
	assert.NotContains(t, u.series, first.Series, "the store has a longer log")
}

func TestRemovalBeforeTheUploadIsReported(t *testing.T) {
	for rejects, want := range map[string]bool{"/complete": true, "/log": true, "nothing": false} {
		s := newSite(t)
		s.play("a")
		u, first, uploaded, warned := s.uploader(), s.newest(), false, false
		u.Warn = func(error) { warned = true }
		u.Uploaded = func(*backup.Backup, string) { uploaded = true }
		s.rejects = regexp.MustCompile(rejects)
		assert.Equal(t, want, u.Flush(t.Context()) != nil, rejects)
		assert.Equal(t, rejects != "/complete", uploaded, rejects)
		s.snapshot()
		s.rejects = nil
		require.NoError(t, os.RemoveAll(first.Path))
		require.NoError(t, u.Flush(t.Context()))
		assert.Equal(t, want, warned, rejects)

		s.failAt = s.requests + 1
		assert.ErrorIs(t, u.Flush(t.Context()), errInjected, "the store may have lost objects")
	}
}

func TestSnapshotIsNotAddedToTheSeriesOfAClone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.play("a.")
		u := s.follow()
		advance(1)
		clone := s.clone()
		other := clone.upload("b")
		s.play("|")
		advance(2)
		assert.NotEqual(t, s.requireRestorable(u), clone.requireRestorable(other))
	})
}

func TestShorterLocalLogReplacesNothing(t *testing.T) {
	s := newSite(t)
	s.play("a")
	old := s.newest()
	s.play("b.")
	old.Last.Time = old.Last.Time.Add(time.Hour)
	require.NoError(t, old.SaveManifest())
	s.play(".")
	assert.Equal(t, "ab", must.Get(s.restore(backup.Target{}))(t).words)
}
