package storage

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/storage/filenames"
	"zebu/storage/historyend"
)

// writeHeaders writes files that have only a header or a mark. The epoch files have the epoch 2.
func writeHeaders(t *testing.T, dir string, contents map[string][]byte) {
	for name, content := range contents {
		if content == nil {
			content = []byte("2")
		}
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), content, 0o600))
	}
}

func markAt5(state historyend.State) []byte {
	return historyend.Mark{State: state, Zxid: 5}.Append(nil)
}

func TestMayHideLostLogs(t *testing.T) {
	const mark = filenames.HistoryEndCopy
	type dir = map[string][]byte
	snapshot := func(id int64) []byte {
		return (&proto.FileHeader{Magic: proto.SnapshotMagic, Version: 2, DBID: id}).Append(nil)
	}
	plain, first := snapshot(snapshotDBID), snapshot(firstSnapshotID)
	closed, open := markAt5(historyend.Closed), markAt5(historyend.Open)
	for name, c := range map[string]struct {
		files dir
		want  bool
	}{
		"no snapshot":               {dir{"currentEpoch": nil}, false},
		"only ZooKeeper":            {dir{"snapshot.0": plain}, true},
		"an empty file":             {dir{"snapshot.0": {}}, true},
		"logs beside it":            {dir{"snapshot.0": plain, "log.1": nil}, false},
		"crashed zebu":              {dir{mark: open, "snapshot.9": plain}, false},
		"the mark shows the loss":   {dir{mark: closed, "snapshot.4": plain}, false},
		"a snapshot at the mark":    {dir{mark: closed, "snapshot.5": plain}, true},
		"a snapshot after the mark": {dir{mark: closed, "snapshot.4": plain, "snapshot.6": plain}, true},
		"ZooKeeper in a new epoch": {
			dir{mark: open, "snapshot.0": plain, "currentEpoch": nil, "copy.currentEpoch.1": nil}, true,
		},
		"restored":                {dir{"snapshot.5": first}, false},
		"a restored member":       {dir{"snapshot.5": first, "currentEpoch": nil, "copy.currentEpoch.2": nil}, false},
		"restored, and then used": {dir{"snapshot.5": first, mark: closed}, true},
		"restored for ZooKeeper":  {dir{"snapshot.5": first, "snapshot.9": plain}, true},
		"restored for a follower": {dir{"snapshot.5": first, "currentEpoch": nil}, true},
	} {
		dir := t.TempDir()
		writeHeaders(t, dir, c.files)
		assert.Equal(t, c.want, MayHideLostLogs(vfs.OS, dir), name)
	}
}
