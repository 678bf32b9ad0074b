package survivor

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/internal/dev/powercut"
	"zebu/internal/files"
)

func TestEachFailedFsyncOfARejoinIsReported(t *testing.T) {
	t.Parallel()
	m := newMember(t, true)
	cfg := m.config()
	powercut.FailSyncs(t, m.dir, func() error {
		_, err := Empty(new(*cfg), EmptyOptions{})
		return err
	}, "data/version-2/tmp.recovering/version-2") // a probe of the file system
}

func TestEachFailedFsyncOfFromKeysIsReported(t *testing.T) {
	t.Parallel()
	from, root := t.TempDir(), t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(from, files.KeysID), []byte("id"), 0o600))
	powercut.FailSyncs(t, root, func() error { return FromKeys(t.Context(), from, root+"/data", false) })
}

func TestEachFailedFsyncOfAnExchangeIsReported(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	j := &job{snapDir: files.Dir(root), logDir: files.Dir(root)}
	require.NoError(t, os.MkdirAll(files.Dir(filepath.Join(j.recovering(), newName)), 0o700))
	powercut.FailSyncs(t, root, func() error { return j.exchangeFiles(&Report{}) })
}
