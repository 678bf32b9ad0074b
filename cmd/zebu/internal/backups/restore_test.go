package backups

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNewEtcdDirAcceptsTheFileInEtcdsPlace(t *testing.T) {
	dir := t.TempDir()
	member := filepath.Join(dir, "member")
	_, err := NewEtcdDir(dir)
	require.NoError(t, err)

	require.NoError(t, os.MkdirAll(member+"/wal", 0o700))
	_, err = NewEtcdDir(dir)
	require.NoError(t, err, "of a member that has had no write")

	require.NoError(t, os.Mkdir(member+"/snap", 0o700))
	_, err = NewEtcdDir(dir)
	require.ErrorContains(t, err, "has the data of a member")

	require.NoError(t, os.Remove(member+"/snap"))
	require.NoError(t, os.WriteFile(member+"/snap", nil, 0o600))
	_, err = NewEtcdDir(dir)
	require.NoError(t, err)

	require.NoError(t, os.RemoveAll(member))
	require.NoError(t, os.WriteFile(member, nil, 0o600))
	_, err = NewEtcdDir(dir)
	require.NoError(t, err)
	require.FileExists(t, member)
}
