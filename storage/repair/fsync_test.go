package repair

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/storage/filenames"
	"zebu/test/harness/powercut"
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
	require.NoError(t, os.WriteFile(filepath.Join(from, filenames.KeysID), []byte("id"), 0o600))
	powercut.FailSyncs(t, root, func() error { return FromKeys(t.Context(), from, root+"/data", false) })
}

func TestEachFailedFsyncOfAnExchangeIsReported(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	j := &job{snapDir: filenames.Dir(root), logDir: filenames.Dir(root)}
	require.NoError(t, os.MkdirAll(filenames.Dir(filepath.Join(j.recovering(), newName)), 0o700))
	powercut.FailSyncs(t, root, func() error { return j.exchangeFiles(&Report{}) })
}
