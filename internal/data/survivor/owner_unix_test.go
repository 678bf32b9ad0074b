//go:build unix

package survivor

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// TestRootKeepsTheOwner checks that the server's own user can start it after "sudo zebu recover".
func TestRootKeepsTheOwner(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can give files away")
	}
	const user = 4711
	for _, dynamic := range []bool{false, true} {
		m := newMember(t, dynamic)
		walk := func(visit func(path string) error) {
			must(t, filepath.WalkDir(m.dir, func(path string, _ fs.DirEntry, err error) error {
				must(t, err)
				return visit(path)
			}))
		}
		walk(func(path string) error { return os.Lchown(path, user, user) })
		_, err := Recover(t.Context(), m.config(), Options{})
		must(t, err)
		walk(func(path string) error {
			info, err := os.Lstat(path)
			if err == nil && info.Sys().(*syscall.Stat_t).Uid != user {
				t.Errorf("%s belongs to root", path)
			}
			return err
		})
	}
}
