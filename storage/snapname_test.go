package storage

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/proto"
)

// TestSnapshotUnderWrongName restores a snapshot of zxid 8 under other names.
func TestSnapshotUnderWrongName(t *testing.T) {
	source := options(t.TempDir())
	s, _, _, _ := restore(t, source)
	info, err := s.WriteSnapshot(image(8))
	require.NoError(t, err)
	b := string(readFile(t, info.Name))
	for _, c := range []struct {
		name string
		logs proto.Zxid // number of transactions in the logs
		last proto.Zxid // zxid of the restored state; 0 if Restore refuses it
		ok   bool       // CheckSnapshotName returns no error
	}{
		{"snapshot.8", 0, 8, true},
		{"snapshot.1", 0, 8, false},
		{"snapshot.0", 0, 8, false},
		{"snapshot.4", 9, 9, true}, // as ZooKeeper writes it while it applies transactions
		{"snapshot.9", 0, 0, false},
		{"snapshot.9", 12, 0, false},
	} {
		opt := options(t.TempDir())
		if c.logs > 0 {
			populate(t, opt, c.logs, 1)
			require.NoError(t, os.Remove(dataPath(opt, "snapshot.0")))
		} else if err := os.MkdirAll(dataPath(opt, ""), 0o750); err != nil {
			t.Fatal(err)
		}
		path := dataPath(opt, c.name)
		writeFile(t, path, b)
		err := CheckSnapshotName(vfs.OS, path, SnapshotTail{HasLastZxid: true, LastZxid: 8}, 8)
		if c.ok != (err == nil) || (err != nil && !strings.Contains(err.Error(), "snapshot.8")) {
			t.Errorf("%s with %v transactions: %v, "+
				"want success: %t, or an error that names snapshot.8", c.name, c.logs, err, c.ok)
		}
		s, _, _, res, err := tryRestore(t, opt)
		var corrupt *CorruptError
		if (c.last == 0 && !errors.As(err, &corrupt)) || (c.last != 0 && (err != nil || res.LastZxid != c.last)) {
			t.Errorf("%s with %v transactions: restored %+v: %v, "+
				"want the last zxid %v, or a corruption if that is 0",
				c.name, c.logs, res, err, c.last)
		}
		if c.last == 0 {
			continue
		}
		require.NoError(t, errors.Join(s.Log().Append(batchOf(c.last+1, c.last+1, 5)), s.Close()))
		if _, _, _, res := restore(t, opt); res.LastZxid != c.last+1 {
			t.Errorf("%s with %v transactions: the next start restored %+v", c.name, c.logs, res)
		}
	}
}
