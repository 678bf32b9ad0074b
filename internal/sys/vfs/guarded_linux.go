package vfs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

func checksLinks() bool { return os.Geteuid() == 0 }

func withPath(op, name string, err error) error {
	if err == nil {
		return nil
	}
	return &fs.PathError{Op: op, Path: name, Err: err}
}

func openChecked(name string, flag int, perm fs.FileMode, checks linkChecks) (*os.File, error) {
	r := resolver{linkChecks: checks}
	file, err := r.openPath(workDir, name, flag&^os.O_TRUNC, perm)
	if err != nil {
		return nil, withPath("open", name, err)
	}
	f := os.NewFile(uintptr(file.fd), name)
	if flag&os.O_TRUNC != 0 && file.is(unix.S_IFREG) {
		if err := f.Truncate(0); err != nil {
			return nil, errors.Join(err, f.Close())
		}
	}
	return f, nil
}

// inDir calls use with a directory whose path has been checked.
func inDir(path string, perm fs.FileMode, use func(dir *handle) error) error {
	if path == "" {
		return unix.ENOENT
	}
	r := resolver{linkChecks: linkChecks{dirs: true}}
	dir, err := r.openDir(workDir, path, perm)
	if err != nil {
		return err
	}
	defer dir.close()
	if err := dir.checkBehind(); err != nil {
		return err
	}
	return use(dir)
}

// inParent is inDir for the directory of a path. The last name may be any link.
func inParent(path string, use func(dir *handle, name string) error) error {
	parent, name := split(path)
	return inDir(parent, 0, func(dir *handle) error { return use(dir, name) })
}

func mkdirAllChecked(path string, perm fs.FileMode) error {
	return withPath("mkdir", path, inDir(path, perm, func(*handle) error { return nil }))
}

func checkDir(path string) error { return inDir(path, 0, func(*handle) error { return nil }) }

func checkFile(path string, checks linkChecks) error {
	r := resolver{linkChecks: checks}
	file, err := r.openPath(workDir, path, unix.O_PATH|os.O_CREATE, 0) // O_PATH creates nothing
	if err == nil {
		file.close()
	}
	return err
}

func checkRead(path string) error {
	r := resolver{linkChecks: linkChecks{dirs: true}, onlyLists: true}
	file, err := r.openPath(workDir, path, unix.O_PATH, 0)
	if err != nil {
		return err
	}
	defer file.close()
	for _, link := range r.foreign {
		if !link.permits(&file.stat, unix.S_IROTH) || !canReach(link, file.path) {
			return symlinkError(link.path, link.target, link.uid, "read")
		}
	}
	if file.stat.Mode&unix.S_IROTH != 0 {
		return nil
	}
	r = resolver{linkChecks: linkChecks{dirs: true, hardLinks: true}, onlyLists: true}
	again, err := r.openPath(workDir, path, unix.O_PATH, 0)
	if err == nil {
		again.close()
	}
	return err
}

// canReach reports whether the owner of a link may enter all directories above a file.
func canReach(link foreignLink, path string) bool {
	path, err := filepath.Abs(path)
	for err == nil && path != "/" {
		path = filepath.Dir(path)
		var dir unix.Stat_t
		if unix.Stat(path, &dir) != nil || !link.permits(&dir, unix.S_IXOTH) {
			return false
		}
	}
	return err == nil
}

func removeChecked(path string) error {
	return withPath("remove", path, inParent(path, func(dir *handle, name string) error {
		err := retry(func() error { return unix.Unlinkat(dir.fd, name, 0) })
		if errors.Is(err, unix.EISDIR) {
			return retry(func() error { return unix.Unlinkat(dir.fd, name, unix.AT_REMOVEDIR) })
		}
		return err
	}))
}

func removeAllChecked(path string) error {
	parent, _ := split(path)
	return withPath("remove", path, inParent(path, func(dir *handle, name string) error {
		root, err := os.OpenRoot(parent)
		if err != nil {
			return err
		}
		defer root.Close()
		info, err := root.Stat(".")
		if err != nil {
			return err
		}
		if now := info.Sys().(*syscall.Stat_t); now.Dev != dir.stat.Dev || now.Ino != dir.stat.Ino {
			return ErrForeignLink // the path has changed since the check
		}
		return root.RemoveAll(name)
	}))
}

func renameChecked(oldPath, newPath string) error {
	err := inParent(oldPath, func(from *handle, oldName string) error {
		return inParent(newPath, func(to *handle, newName string) error {
			var there unix.Stat_t
			err := unix.Fstatat(to.fd, newName, &there, unix.AT_SYMLINK_NOFOLLOW)
			if err == nil && there.Mode&unix.S_IFMT == unix.S_IFDIR {
				return unix.EEXIST // os.Rename does not replace an empty directory either
			}
			return retry(func() error { return unix.Renameat(from.fd, oldName, to.fd, newName) })
		})
	})
	if err != nil {
		return &os.LinkError{Op: "rename", Old: oldPath, New: newPath, Err: err}
	}
	return nil
}

// Chown is [os.Lchown], but a file with several hard links keeps its owner. That is no error,
// because the caller cannot have created it. The links to its directory are not checked.
func Chown(path string, uid, gid int) error {
	if !checksLinks() {
		return os.Lchown(path, uid, gid)
	}
	parent, name := split(path)
	dir, err := workDir.open(parent, dirFlags, 0)
	if err == nil {
		defer dir.close()
		err = dir.chown(name, uid, gid, false)
	}
	return withPath("chown", path, err)
}

// ChownAll is [Chown] for a directory and all that it contains, with the checks of [Guarded].
func ChownAll(path string, uid, gid int) error {
	return withPath("chown", path, inParent(path, func(dir *handle, name string) error {
		return dir.chown(name, uid, gid, true)
	}))
}

func (h *handle) chown(name string, uid, gid int, isRecursive bool) error {
	file, err := h.open(name, unix.O_PATH|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	defer file.close()
	isDir := file.is(unix.S_IFDIR)
	if isDir && isRecursive {
		// The contents come first, while the new owner cannot change them.
		if err := file.chownContents(uid, gid); err != nil {
			return err
		}
	}
	isDone := int(file.stat.Uid) == uid && int(file.stat.Gid) == gid
	if isDone || (!isDir && h.hasOtherNames(name, file)) {
		return nil
	}
	return retry(func() error {
		return unix.Fchownat(file.fd, "", uid, gid, unix.AT_EMPTY_PATH|unix.AT_SYMLINK_NOFOLLOW)
	})
}

func (h *handle) chownContents(uid, gid int) error {
	readable, err := h.open(".", os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	list := os.NewFile(uintptr(readable.fd), h.path)
	defer list.Close()
	names, err := list.Readdirnames(0)
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := h.chown(name, uid, gid, true); err != nil {
			return err
		}
	}
	return nil
}
