package container

import (
	"errors"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
)

func TestRootGivesNothingAwayThroughALink(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can give files away")
	}
	u, volume := officialUser, t.TempDir()
	err := errors.Join(os.Symlink(t.TempDir(), volume+"/data"), giveTo(u, []string{volume}))
	require.NoError(t, err)
	assert.ErrorIs(t, giveTo(u, []string{volume + "/data"}), vfs.ErrForeignLink)
}
