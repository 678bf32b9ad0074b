//go:build unix

package survivor

import (
	"io/fs"
	"os"
	"syscall"

	"zebu/internal/sys/vfs"
)

// setOwner gives a file, and all below it, the owner of another one. Only root can do that.
func setOwner(path string, like fs.FileInfo) error {
	stat, ok := like.Sys().(*syscall.Stat_t)
	if !ok || os.Geteuid() != 0 {
		return nil
	}
	now, err := os.Lstat(path)
	if err != nil {
		return err
	}
	if now.IsDir() {
		return vfs.ChownAll(path, int(stat.Uid), int(stat.Gid))
	}
	if own := now.Sys().(*syscall.Stat_t); own.Uid == stat.Uid && own.Gid == stat.Gid {
		return nil // the file system may be read-only
	}
	return vfs.Chown(path, int(stat.Uid), int(stat.Gid))
}
