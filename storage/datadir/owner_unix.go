//go:build unix

package datadir

import (
	"errors"
	"io/fs"
	"os"
	"syscall"

	"zebu/internal/sys/vfs"
)

// SetOwner gives a file, and all below it, the owner of another one. Only root can do that.
func SetOwner(path string, like fs.FileInfo) error {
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

// inheritOwner gives what root has written in dir to the owner of the directory from, so that a
// server of that user can open it. It is no error if root may not do so, as in some containers.
func inheritOwner(dir, from string) error {
	info, err := os.Stat(from)
	if err == nil && info.Sys().(*syscall.Stat_t).Uid != 0 {
		err = SetOwner(dir+"/.", info) // dir may be a link
	}
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrNotExist) ||
		errors.Is(err, syscall.EROFS) {
		return nil
	}
	return err
}

// IsOwn reports whether a data directory belongs to the user of this process.
func IsOwn(dir string) bool {
	info, err := os.Stat(VersionDir(dir))
	return err == nil && int(info.Sys().(*syscall.Stat_t).Uid) == os.Geteuid()
}
