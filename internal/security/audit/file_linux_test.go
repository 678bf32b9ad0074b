package audit

import (
	"errors"
	"fmt"
	"os"
	"testing"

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
	if err != nil {
		t.Fatal(err)
	}
	defer private.Close()
	err = errors.Join(os.Symlink(private.Name(), users+"/foreign"), vfs.ChownAll(users, user, user),
		os.Symlink(private.Name(), users+"/own"))
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]error{
		users + "/foreign":                   vfs.ErrForeignLink,
		users + "/own":                       nil,
		fmt.Sprint("/dev/fd/", private.Fd()): nil,
	} {
		l := New(zap.NewNop())
		if err := l.UseFile(FileOptions{Path: path, MaxSize: 200, Keep: 1}); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", path, err, want)
		}
		l.Close()
	}
}
