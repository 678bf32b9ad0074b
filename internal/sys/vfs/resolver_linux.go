package vfs

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// maxLinks is the number of symbolic links that Linux follows in one path.
const maxLinks = 40

// handle is an open file, directory or symbolic link. What has been checked about it stays true
// when another process changes the path.
type handle struct {
	fd   int
	path string // for errors
	stat unix.Stat_t
	// behind has the links of other users that have led to this directory, although their owners
	// can write neither to it nor to a directory on the way from their targets. Nothing may be
	// opened or changed in it, but the path may continue to a directory of those users.
	behind []foreignLink
}

// foreignLink is a symbolic link of another user, in a directory that others than root can change.
type foreignLink struct {
	path, target string
	uid, gid     uint32
}

func (l foreignLink) refuse() error { return symlinkError(l.path, l.target, l.uid, "write to") }

// permits reports whether the owner of the link has a right to a file, such as S_IROTH.
func (l foreignLink) permits(file *unix.Stat_t, right uint32) bool {
	return file.Uid == l.uid || file.Mode&right != 0 ||
		(file.Mode&(right<<3) != 0 && l.isInGroup(file.Gid))
}

func (l foreignLink) isInGroup(gid uint32) bool {
	if gid == l.gid {
		return true
	}
	owner, err := user.LookupId(fmt.Sprint(l.uid))
	if err != nil {
		return false
	}
	groups, _ := owner.GroupIds() // after an error, there are none
	return slices.Contains(groups, fmt.Sprint(gid))
}

// workDir is where relative paths begin. It is never closed.
var workDir = &handle{fd: unix.AT_FDCWD}

// open opens a name in a directory, without any check.
func (h *handle) open(name string, flag int, perm fs.FileMode) (*handle, error) {
	opened := &handle{path: filepath.Join(h.path, name)}
	if filepath.IsAbs(name) {
		opened.path = name
	}
	err := retry(func() (err error) {
		opened.fd, err = unix.Openat(h.fd, name, flag|unix.O_CLOEXEC, uint32(perm.Perm()))
		return err
	})
	if err != nil {
		return nil, err
	}
	if err := retry(func() error { return unix.Fstat(opened.fd, &opened.stat) }); err != nil {
		opened.close()
		return nil, err
	}
	return opened, nil
}

func (h *handle) close() { _ = unix.Close(h.fd) } // nothing has been written

func (h *handle) is(kind uint32) bool { return h.stat.Mode&unix.S_IFMT == kind }

func (h *handle) isSame(other *unix.Stat_t) bool {
	return h.stat.Dev == other.Dev && h.stat.Ino == other.Ino
}

// isShared reports whether other users than root can change a directory.
func (h *handle) isShared() bool {
	groupWrites := h.stat.Mode&unix.S_IWGRP != 0 // the bit is also set by an ACL
	return h.stat.Uid != 0 || groupWrites || h.stat.Mode&unix.S_IWOTH != 0
}

// isWritableFor reports whether the owner of a link can change all of h without root's help.
func (h *handle) isWritableFor(link foreignLink) bool {
	isSticky := h.stat.Mode&unix.S_ISVTX != 0
	return h.stat.Uid == link.uid || (!isSticky && link.permits(&h.stat, unix.S_IWOTH))
}

// addBehind notes links that have led to a directory.
func (h *handle) addBehind(links ...foreignLink) {
	h.behind = slices.DeleteFunc(append(h.behind, links...), h.isWritableFor)
}

// checkBehind returns an error if a directory must not be changed.
func (h *handle) checkBehind() error {
	if len(h.behind) > 0 {
		return h.behind[0].refuse()
	}
	return nil
}

// isProc reports whether h is in /proc. Only the kernel can follow a link such as /proc/self/fd/1.
func (h *handle) isProc() bool {
	var system unix.Statfs_t
	return unix.Fstatfs(h.fd, &system) == nil && system.Type == unix.PROC_SUPER_MAGIC
}

// hasOtherNames reports whether file, which was opened as name in h, may be a hard link. It
// examines the name again, because a link that has been removed since does not count in file.stat.
func (h *handle) hasOtherNames(name string, file *handle) bool {
	var now unix.Stat_t
	err := retry(func() error { return unix.Fstatat(h.fd, name, &now, unix.AT_SYMLINK_NOFOLLOW) })
	return err != nil || !file.isSame(&now) || now.Nlink > 1
}

// split returns the directory and the last name of a path. It leaves ".." to the file system.
func split(path string) (dir, name string) {
	if trimmed := strings.TrimRight(path, "/"); trimmed != "" {
		path = trimmed
	}
	dir, name = filepath.Split(path)
	if path != "" {
		name = cmp.Or(name, ".")
	}
	return cmp.Or(dir, "."), name
}

// resolver opens one path name by name, and checks the links on the way.
type resolver struct {
	linkChecks
	links int // how many it has followed
	// If onlyLists is set, foreign gets the links that would need a check of the file itself.
	onlyLists bool
	foreign   []foreignLink
}

const dirFlags = unix.O_PATH | unix.O_DIRECTORY

// openDir opens a directory. If perm is not 0, it creates the missing ones. The caller must use
// checkBehind before it changes the directory.
func (r *resolver) openDir(from *handle, path string, perm fs.FileMode) (*handle, error) {
	if !r.dirs {
		return from.open(path, dirFlags, 0)
	}
	start := "."
	if filepath.IsAbs(path) {
		start = "/"
	}
	dir, err := from.open(start, dirFlags, 0)
	if err != nil {
		return nil, err
	}
	for name := range strings.FieldsFuncSeq(path, func(c rune) bool { return c == '/' }) {
		next, err := r.openEntry(dir, name, dirFlags, 0)
		if errors.Is(err, unix.ENOENT) {
			err = cmp.Or(dir.checkBehind(), err)
		}
		if perm != 0 && errors.Is(err, unix.ENOENT) {
			err = retry(func() error { return unix.Mkdirat(dir.fd, name, uint32(perm.Perm())) })
			if err == nil || errors.Is(err, unix.EEXIST) {
				next, err = r.openEntry(dir, name, dirFlags, 0)
			}
		}
		dir.close()
		if err != nil {
			return nil, err
		}
		next.addBehind(dir.behind...)
		dir = next
	}
	return dir, nil
}

// openPath opens a file. flag must not have O_TRUNC, which would act before the checks.
func (r *resolver) openPath(
	from *handle, path string, flag int, perm fs.FileMode,
) (*handle, error) {
	if flag == dirFlags {
		return r.openDir(from, path, 0)
	}
	parent, name := split(path)
	if strings.HasSuffix(path, "/") {
		parent, name = path, "."
	}
	dir, err := r.openDir(from, parent, 0)
	if err != nil {
		return nil, err
	}
	defer dir.close()
	if r.onlyLists {
		r.foreign = append(r.foreign, dir.behind...)
	} else if err := dir.checkBehind(); err != nil {
		return nil, err
	}
	return r.openEntry(dir, name, flag, perm)
}

// openEntry opens a name in a directory.
func (r *resolver) openEntry(
	dir *handle, name string, flag int, perm fs.FileMode,
) (*handle, error) {
	if flag&os.O_EXCL != 0 {
		return dir.open(name, flag, perm) // it follows no link
	}
	if entry, err := dir.open(name, unix.O_PATH|unix.O_NOFOLLOW, 0); err == nil {
		defer entry.close()
		if entry.is(unix.S_IFLNK) {
			return r.follow(dir, entry, flag, perm)
		}
	}
	file, err := dir.open(name, flag|unix.O_NOFOLLOW, perm)
	if err != nil {
		return nil, err
	}
	isOwners := file.stat.Uid == dir.stat.Uid && file.stat.Uid != 0
	isSuspect := file.is(unix.S_IFREG) && dir.isShared() && !isOwners
	if r.hardLinks && isSuspect && dir.hasOtherNames(name, file) {
		file.close()
		return nil, hardLinkError(file.path)
	}
	return file, nil
}

// follow opens the target of a symbolic link in dir.
func (r *resolver) follow(dir, link *handle, flag int, perm fs.FileMode) (*handle, error) {
	name := filepath.Base(link.path)
	if dir.isProc() {
		return dir.open(name, flag, perm)
	}
	r.links++
	if r.links > maxLinks {
		return nil, unix.ELOOP
	}
	buffer := make([]byte, unix.PathMax)
	n, err := unix.Readlinkat(link.fd, "", buffer)
	if err != nil {
		return nil, err
	}
	target := string(buffer[:n])
	if link.stat.Uid == 0 || !dir.isShared() {
		return r.openPath(dir, target, flag, perm)
	}
	foreign := foreignLink{link.path, target, link.stat.Uid, link.stat.Gid}
	if r.onlyLists && flag != dirFlags {
		r.foreign = append(r.foreign, foreign)
		return r.openPath(dir, target, flag, perm)
	}
	// The first attempt only looks, because opening a device or a pipe has effects.
	if flag != dirFlags {
		probe, err := r.openForeign(dir, foreign, unix.O_PATH)
		if errors.Is(err, unix.ENOENT) && flag&os.O_CREATE != 0 {
			err = foreign.refuse()
		}
		if err != nil {
			return nil, err
		}
		probe.close()
	}
	// The kernel has its own rule for directories such as /tmp: fs.protected_symlinks.
	if err := unix.Fstatat(dir.fd, name, new(unix.Stat_t), 0); errors.Is(err, unix.EACCES) {
		return nil, fmt.Errorf("%w: %s: %w", ErrForeignLink, link.path, err)
	}
	return r.openForeign(dir, foreign, flag&^os.O_CREATE)
}

// openForeign opens the target of another user's link, if that user can write to it. For a
// directory on the way, the rest of the path decides.
func (r *resolver) openForeign(dir *handle, link foreignLink, flag int) (*handle, error) {
	file, err := r.openPath(dir, link.target, flag, 0)
	switch {
	case err != nil:
		return nil, err
	case flag == dirFlags:
		file.addBehind(link)
	case !file.isWritableFor(link):
		file.close()
		return nil, link.refuse()
	}
	return file, nil
}
