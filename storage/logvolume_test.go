package storage

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/files/historyend"
	"zebu/internal/sys/vfs"
)

func TestMayHideLostLogs(t *testing.T) {
	const mark = "copy.historyEnd"
	for name, c := range map[string]struct {
		files []string // from the oldest to the newest; currentEpoch has 2, and the mark zxid 5
		state historyend.State
		want  bool
	}{
		"no snapshot":              {[]string{"currentEpoch"}, 0, false},
		"only ZooKeeper":           {[]string{"snapshot.0"}, 0, true},
		"logs beside it":           {[]string{"snapshot.0", "log.1"}, 0, false},
		"stopped zebu":             {[]string{"snapshot.5", mark, "other"}, historyend.Closed, false},
		"crashed zebu":             {[]string{mark, "snapshot.9"}, historyend.Open, false},
		"the mark shows the loss":  {[]string{mark, "snapshot.4"}, historyend.Closed, false},
		"ZooKeeper's snapshot":     {[]string{mark, "snapshot.5"}, historyend.Closed, true},
		"ZooKeeper has followed":   {[]string{"snapshot.5", mark, "currentEpoch"}, historyend.Closed, true},
		"ZooKeeper in a new epoch": {[]string{"snapshot.0", "currentEpoch", "copy.currentEpoch.1", mark}, historyend.Open, true},
	} {
		dir := t.TempDir()
		for i, file := range c.files {
			content, path := []byte("2"), filepath.Join(dir, file)
			if file == mark {
				content = historyend.Mark{State: c.state, Zxid: 5}.Append(nil)
			}
			require.NoError(t, os.WriteFile(path, content, 0o600))
			require.NoError(t, os.Chtimes(path, time.Time{}, time.Unix(int64(1000+i), 0)))
		}
		assert.Equal(t, c.want, MayHideLostLogs(vfs.OS, dir), name)
	}
}
