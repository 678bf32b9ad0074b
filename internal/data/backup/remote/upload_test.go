package remote

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/data/backup"
	"zebu/internal/dev/must"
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
		first := s.newest()
		s.play("a|b")
		advance(1)
		for len(warnings) > 0 {
			<-warnings
		}
		require.NoError(t, os.RemoveAll(first.Path))
		advance(1)
		require.NotEmpty(t, warnings)
		assert.ErrorContains(t, <-warnings, first.Name(), "a backup that was never uploaded")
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
