package backup

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
)

// numbered returns a backup without files. second is the time in its name.
func numbered(number int, second int64, last proto.Zxid) *Backup {
	b := new(Backup)
	b.Number, b.First.Time, b.Last.Zxid = number, time.Unix(second, 0), last
	return b
}

func TestAmong(t *testing.T) {
	named, grown, shorter := numbered(3, 31, 30), numbered(3, 31, 35), numbered(3, 31, 29)
	earlier, fork, later := numbered(1, 10, 30), numbered(3, 30, 25), numbered(4, 40, 20)
	series := []*Backup{earlier, fork, shorter, later, later}
	assert.Equal(t, []*Backup{earlier, fork, named, later}, named.Among(series).Backups)
	assert.Equal(t, []*Backup{grown}, named.Among([]*Backup{grown}).Backups)
}

func TestSiblingsReportOnlyUnreadableBackups(t *testing.T) {
	dir, b := t.TempDir(), numbered(3, 31, 30)
	b.Path = filepath.Join(dir, b.Name())
	require.NoError(t, os.Mkdir(b.Path, dirMode))
	require.NoError(t, b.SaveManifest())
	require.NoError(t, os.Mkdir(filepath.Join(dir, "2026-notes"), dirMode))
	siblings, unread := b.Siblings()
	assert.Len(t, siblings, 1)
	require.NoError(t, unread)

	require.NoError(t, os.Mkdir(filepath.Join(dir, numbered(3, 30, 0).Name()), dirMode))
	_, unread = b.Siblings()
	assert.ErrorIs(t, unread, ErrCorrupt)
}

func TestFirstFork(t *testing.T) {
	hourly := func(number int, hour int64, first, last proto.Zxid) *Backup {
		b := numbered(number, hour*3600, last)
		b.First.Zxid, b.Last.Time = first, b.First.Time
		return b
	}
	list := []*Backup{hourly(1, 0, 1, 5), hourly(2, 1, 5, 30), hourly(3, 1, 10, 12)}
	fork, err := FirstFork(list)
	assert.Equal(t, 3, fork, "a log may continue beyond the next snapshot")
	require.NoError(t, err)

	for want, next := range map[int]*Backup{1: hourly(4, 2, 20, 20), 2: hourly(3, 2, 30, 30)} {
		fork, err = FirstFork(append(list[:3:3], next))
		assert.Equal(t, want, fork)
		assert.ErrorContains(t, err, list[want].Name()+" and "+next.Name())
	}

	list[2].Last.Time = list[2].Last.Time.Add(time.Hour)
	fork, _ = FirstFork(list)
	assert.Equal(t, 1, fork, "a log ends later, but at a lower zxid")

	list[0].Last.Time = list[2].Last.Time
	fork, _ = FirstFork(list)
	assert.Equal(t, 0, fork, "the earlier backup has that log")
}
