package storage

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/storage/filenames"
	"zebu/test/harness/must"
)

func TestRemovalOfTheLineageMustBeSynced(t *testing.T) {
	opt, fails := options("/data"), false
	opt.FS = vfs.NewFaulty(memDisk(), func(op vfs.Op, _ string) *vfs.Fault {
		if fails && op == vfs.OpSyncDir {
			return &vfs.Fault{Err: assert.AnError}
		}
		return nil
	})
	s, _, _, _ := restore(t, opt)
	require.NoError(t, s.SetLineage("rules"))
	fails = true
	assert.ErrorIs(t, s.SetLineage(""), assert.AnError)
}

// An error must not look like a missing lineage, which lets a member lead without consent.
func TestLineageReportsDiskErrors(t *testing.T) {
	opt, failing, fault := options("/data"), vfs.OpReadDir, (*vfs.Fault)(nil)
	opt.FS = vfs.NewFaulty(memDisk(), func(op vfs.Op, name string) *vfs.Fault {
		if op == failing && (op == vfs.OpReadDir || strings.Contains(name, filenames.Ensemble)) {
			return fault
		}
		return nil
	})
	s, _, _, _ := restore(t, opt)
	require.NoError(t, s.SetLineage("rules"))
	fault = &vfs.Fault{Err: assert.AnError}
	_, err := s.Lineage(0)
	assert.ErrorIs(t, err, assert.AnError)
	assert.ErrorIs(t, s.SetLineage("others"), assert.AnError)
	assert.ErrorIs(t, s.renewLineage(1), assert.AnError)
	failing = vfs.OpRename
	assert.ErrorIs(t, s.SetLineage("others"), assert.AnError)
	fault = nil
	assert.Equal(t, "rules", must.Get(s.Lineage(0))(t))
}

func TestOnlyTheNewestLineageFileCounts(t *testing.T) {
	opt := options("/data")
	opt.FS = memDisk()
	s, _, _, _ := restore(t, opt)
	write := func(name, text string) {
		path := filepath.Join(s.snapDir, name)
		require.NoError(t, vfs.ReplaceFile(opt.FS, path, []byte(withChecksum(text))))
	}
	write("ensemble.0.saved", "a copy")
	write("12", "another file")
	assert.Empty(t, must.Get(s.Lineage(0))(t))

	write("ensemble.9", "old")
	write("ensemble.10", "new")
	require.NoError(t, s.SetAcceptedEpoch(8))
	assert.Equal(t, "new", must.Get(s.Lineage(10))(t))

	require.NoError(t, s.SetAcceptedEpoch(11))
	require.NoError(t, opt.FS.Rename(s.lineagePath(11), s.lineagePath(10))) // as ZooKeeper leaves it
	require.NoError(t, s.SetLineage("newer"))
	paths, _, err := s.lineageFiles()
	require.NoError(t, err)
	assert.Equal(t, []string{s.lineagePath(11)}, paths)
}
