package container

import (
	"errors"
	"os"
	"testing"

	"zebu/internal/sys/vfs"
)

func TestRootGivesNothingAwayThroughALink(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can give files away")
	}
	u, volume := officialUser, t.TempDir()
	err := errors.Join(os.Symlink(t.TempDir(), volume+"/data"), giveTo(u, []string{volume}))
	if err != nil {
		t.Fatal(err)
	}
	if err := giveTo(u, []string{volume + "/data"}); !errors.Is(err, vfs.ErrForeignLink) {
		t.Errorf("got %v, want %v", err, vfs.ErrForeignLink)
	}
}
