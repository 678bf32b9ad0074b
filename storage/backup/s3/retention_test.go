package s3

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/storage/backup"
	"zebu/test/harness/must"
)

// numbers lists the backups of which the store has an object.
func (s *site) numbers() (numbers []int) {
	for _, l := range must.Get(s.store.list(s.t.Context(), "p", ""))(s.t) {
		numbers = append(numbers, l.number)
	}
	return numbers
}

func TestRetentionKeepsWhatMayBeNeeded(t *testing.T) {
	for name, tt := range map[string]struct {
		// The first backup has 100 bytes. It is uploaded, and removed locally after the others.
		sizes   []int
		keep    int
		rejects string
		want    []int
	}{
		"enough newer ones":      {sizes: []int{100, 100}, keep: 2, want: []int{2, 3}},
		"more than enough":       {sizes: []int{100, 100}, keep: 1, want: []int{2, 3}},
		"too few newer ones":     {sizes: []int{100}, keep: 2, want: []int{1, 2}},
		"keep all":               {sizes: []int{100}, want: []int{1, 2}},
		"no local backup":        {keep: 1, want: []int{1}},
		"a newer one has failed": {[]int{100, 100}, 2, "000003-.*/complete", []int{1, 2, 3}},
		"the data has shrunk":    {sizes: []int{48}, keep: 1, want: []int{1, 2}},
		"it has shrunk a little": {sizes: []int{50}, keep: 1, want: []int{2}},
		"a large one is kept":    {sizes: []int{100, 2}, keep: 2, want: []int{2, 3}},
		"the large one failed":   {[]int{2, 100}, 1, "000003-.*/complete", []int{1, 2, 3}},
	} {
		s := newSite(t)
		require.NoError(t, os.RemoveAll(s.newest().Path))
		s.snapshotOf(make([]byte, 50), make([]byte, 50))
		s.upload("a")
		first := s.newest()
		for _, size := range tt.sizes {
			s.snapshotOf(make([]byte, size/2), make([]byte, size/2))
		}
		require.NoError(t, os.RemoveAll(first.Path))
		if tt.rejects != "" {
			s.rejects = regexp.MustCompile(tt.rejects)
		}
		u := s.uploader()
		u.Keep = tt.keep
		err := u.Flush(t.Context())
		assert.Equal(t, tt.rejects != "", err != nil, "%s: %v", name, err)
		assert.Equal(t, tt.want, s.numbers(), name)
		if tt.want[0] == 1 {
			_, err := s.fetch("p", backup.Target{Time: &first.Last.Time})
			assert.NoError(t, err, name)
		}
	}
}

func TestBackupThatHasLostAnObjectReplacesNoOther(t *testing.T) {
	s := newSite(t)
	s.play("a")
	first := s.newest()
	s.play("|b.")
	require.NoError(t, os.RemoveAll(first.Path))
	s.lose(s.newest().Name() + "/znodes")
	s.rejects = regexp.MustCompile("000002-.*/znodes")
	require.ErrorIs(t, s.uploader().Flush(t.Context()), errInjected)
	assert.Equal(t, "a", must.Get(s.restore(backup.Target{Time: new(first.Last.Time)}))(t).words)
}

func TestRetentionDeletesNothingOfOthers(t *testing.T) {
	for _, startsSeries := range []bool{false, true} {
		s := newSite(t)
		u, first := s.upload("a"), s.newest()
		dir := u.dirOf(first)
		keep := []string{dir + "/notes", dir + "/log.000000000009-000000000001.0"}
		for _, key := range keep {
			s.objects[key] = nil
		}
		s.snapshot()
		require.NoError(t, os.RemoveAll(first.Path))
		if startsSeries {
			keep = s.keys()
			s.edit(func(b *backup.Backup) { b.Series = strings.Repeat("B", 26) })
		}
		require.NoError(t, u.Flush(t.Context()))
		assert.Subset(t, s.keys(), keep)
	}
}

func TestRefusedDeletionLeavesNoCorruptBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, rejects := range []string{"000001-.*/complete", "000001-.*/log"} {
			s := newSite(t)
			u, first := s.upload("a"), s.newest()
			before, warned := s.keys(), false
			s.snapshot()
			require.NoError(t, os.RemoveAll(first.Path))
			s.rejects, u.Warn = regexp.MustCompile(rejects), func(error) { warned = true }
			require.NoError(t, u.Flush(t.Context()))
			assert.True(t, warned, rejects)
			if isComplete := slices.Contains(s.keys(), before[0]); isComplete {
				assert.Subset(t, s.keys(), before, rejects)
			}
			s.rejects = nil
			advance(deleteInterval / time.Second)
			require.NoError(t, u.Flush(t.Context()))
			assert.Equal(t, []int{2}, s.numbers(), rejects)
		}
	})
}
