package storage

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/proto"
)

// The store has a log for each of three epochs, and snapshots at 0 and in the second.
func TestVerify(t *testing.T) {
	const dir = "/data/version-2/"
	flip := func(name string) func(*vfs.Crashing) {
		return func(d *vfs.Crashing) { d.Corrupt(dir+name, 100) }
	}
	change := func(name, text string) func(*vfs.Crashing) {
		return func(d *vfs.Crashing) { changeFiles(t, d, map[string]string{name: text}) }
	}
	for name, tt := range map[string]struct {
		damage      func(*vfs.Crashing)
		needed, old int
	}{
		"none":                  {func(*vfs.Crashing) {}, 0, 0},
		"a purged log":          {change("log.100000001", missingFile), 0, 0},
		"an old log":            {flip("log.100000001"), 0, 1},
		"an old snapshot":       {flip("snapshot.0"), 0, 1},
		"the snapshot":          {flip("snapshot.200000005"), 1, 0},
		"a missing snapshot":    {change("snapshot.200000005", missingFile), 1, 0},
		"a log":                 {flip(middleLog), 1, 0},
		"an unreadable log":     {change(middleLog, unreadableFile), 1, 0},
		"a missing log":         {change(middleLog, missingFile), 1, 0},
		"the end of the last":   {func(d *vfs.Crashing) { overwriteFrom(d, dir+"log.300000001", 512, 0) }, 1, 0},
		"the last log is empty": {change("log.300000001", ""), 1, 0},
	} {
		disk, _, s := threeEpochs(t)
		require.NoError(t, writeSnapshot(s, proto.MakeZxid(2, 5)))
		tt.damage(disk)
		needed, old, err := s.Verify(disk)
		require.NoError(t, err, name)
		assert.Len(t, needed, tt.needed, name)
		assert.Len(t, old, tt.old, name)
	}
}
