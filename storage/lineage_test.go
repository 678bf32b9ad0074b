package storage

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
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
