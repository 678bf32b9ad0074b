package storage

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/test/harness/must"
)

func TestPurgePeriods(t *testing.T) {
	const e = 1 << 32 // the next epoch
	size := int64(len(txn(1, 50)))
	all := []proto.Zxid{0, 10, 12, 20, 25, e + 2, e + 5, e + 6, e + 7, e + 8}
	newest := []proto.Zxid{e + 6, e + 7, e + 8}
	for name, c := range map[string]struct {
		period  Period
		lostLog string
		older   []proto.Zxid
	}{
		"none":         {},
		"transactions": {period: Period{10, 1 << 30}, older: []proto.Zxid{10, 20, e + 5}},
		"bytes":        {period: Period{1000, 10 * size}, older: []proto.Zxid{10, 20, e + 5}},
		"short":        {period: Period{1, 1 << 30}},
		"long":         {period: Period{1000, 1 << 30}, older: []proto.Zxid{0}},
		"gap":          {period: Period{1000, 1 << 30}, lostLog: "log.d", older: []proto.Zxid{0, 20}},
	} {
		t.Run(name, func(t *testing.T) {
			s, _, _, _ := restore(t, options(t.TempDir()))
			for i, z := range all {
				if i > 0 {
					first := max(all[i-1], z&^(e-1)) + 1
					require.NoError(t, s.Log().Append(batchOf(first, z, 50)))
					s.Log().Roll()
				}
				_, err := s.WriteSnapshot(image(z))
				require.NoError(t, err)
			}
			if c.lostLog != "" {
				require.NoError(t, os.Remove(filepath.Join(s.logDir, c.lostLog)))
			}
			for range 2 { // a second purge changes nothing
				require.NoError(t, s.Purge(MinRetain, c.period))
				snaps, err := list(s.opt.FS, s.snapDir, snapshotPrefix)
				require.NoError(t, err)
				var kept []proto.Zxid
				for _, snap := range snaps {
					kept = append(kept, snap.zxid)
				}
				require.Equal(t, append(c.older, newest...), kept)
				err = s.CursorAfter(kept[0]).Read(e+8, func([]byte) error { return nil })
				assert.Equal(t, c.lostLog == "", err == nil, "the logs: %v", err)
			}
		})
	}
}

func TestPurgeFilesOfARunningServer(t *testing.T) {
	opt := options("/data")
	opt.FS = memDisk()
	populate(t, opt, 10, 1)
	s, _, _, _ := restore(t, opt)
	for _, z := range []proto.Zxid{3, 5, 8, 10} {
		require.NoError(t, writeSnapshot(s, z))
	}
	require.NoError(t, PurgeFiles(opt, MinRetain))
	assert.Len(t, must.Get(list(opt.FS, s.snapDir, snapshotPrefix))(t), MinRetain)
}
