//go:build unix

package survivor

import (
	"io/fs"
	"os"
	"syscall"
)

// setOwner gives a file the owner of another one. Only root can do that.
func setOwner(path string, like fs.FileInfo) error {
	stat, ok := like.Sys().(*syscall.Stat_t)
	if !ok || os.Geteuid() != 0 {
		return nil
	}
	now, err := os.Lstat(path)
	if err != nil {
		return err
	}
	if own := now.Sys().(*syscall.Stat_t); own.Uid == stat.Uid && own.Gid == stat.Gid {
		return nil // the file system may be read-only
	}
	return os.Lchown(path, int(stat.Uid), int(stat.Gid))
}
