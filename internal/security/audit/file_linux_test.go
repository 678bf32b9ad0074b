package audit

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/internal/sys/vfs"
)

func TestRootFollowsOnlyItsOwnLinks(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can give files away")
	}
	const user = 4711
	users := t.TempDir()
	private, err := os.Create(t.TempDir() + "/private")
	require.NoError(t, err)
	defer private.Close()
	err = errors.Join(os.Symlink(private.Name(), users+"/foreign"), vfs.ChownAll(users, user, user),
		os.Symlink(private.Name(), users+"/own"))
	require.NoError(t, err)
	for path, want := range map[string]error{
		users + "/foreign":                   vfs.ErrForeignLink,
		users + "/own":                       nil,
		fmt.Sprint("/dev/fd/", private.Fd()): nil,
	} {
		l := New(zap.NewNop())
		assert.ErrorIs(t, l.UseFile(FileOptions{Path: path, MaxSize: 200, Keep: 1}), want, path)
		l.Close()
	}
}
