package vfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// Root often runs a command in a directory of the server's user, who can put links there. The
// functions of this file are for such commands. They are those of package os, unless the process is
// root's on Linux. Then they refuse two kinds of links, and a link that appears meanwhile too:
//
//   - a symbolic link of another user, in a directory that others can change, if that user cannot
//     write to its target. It may be any part of the path. A link to a directory is followed if
//     the path continues to a directory to which that user can write.
//   - a file with several hard links, in a directory that others can change, unless the file and
//     the directory belong to the same user. This applies only to changes of the file itself.

// Guarded is [OS] for commands. It checks all links in the path of what it changes. [OS] checks
// only a symbolic link at the end of a path, because a server that runs as root may have its
// directories behind the links of any user.
var Guarded FS = osFS{isGuarded: true}

// ErrForeignLink reports a link that root does not follow.
var ErrForeignLink = errors.New("root does not follow a link that another user may have made")

// OpenFile is [os.OpenFile] with the checks of [Guarded].
func OpenFile(name string, flag int, perm fs.FileMode) (*os.File, error) {
	if !checksLinks() {
		return os.OpenFile(name, flag, perm)
	}
	writes := flag&(os.O_WRONLY|os.O_RDWR) != 0
	return openChecked(name, flag, perm, linkChecks{dirs: true, hardLinks: writes})
}

// OpenForServer is [OpenFile] for a file that a server writes. As with [OS], its directory may be
// behind any link.
func OpenForServer(name string, flag int, perm fs.FileMode) (*os.File, error) {
	if !checksLinks() {
		return os.OpenFile(name, flag, perm)
	}
	return openChecked(name, flag, perm, linkChecks{hardLinks: true})
}

// WriteFile is [os.WriteFile] with the checks of [Guarded].
func WriteFile(name string, content []byte, perm fs.FileMode) error {
	f, err := OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, perm)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	return errors.Join(err, f.Close())
}

// MkdirAll is [os.MkdirAll] with the checks of [Guarded].
func MkdirAll(name string, perm fs.FileMode) error {
	if !checksLinks() {
		return os.MkdirAll(name, perm)
	}
	return mkdirAllChecked(name, perm)
}

// Chmod is [os.Chmod] with the checks of [Guarded]. It is only for adding permissions to a new file
// or directory, because it ignores a refusal of the file system.
func Chmod(name string, perm fs.FileMode) error {
	if !checksLinks() {
		return unlessModeIsFixed(os.Chmod(name, perm))
	}
	f, err := openChecked(name, os.O_RDONLY, 0, linkChecks{dirs: true, hardLinks: true})
	if err != nil {
		return err
	}
	return errors.Join(unlessModeIsFixed(f.Chmod(perm)), f.Close())
}

// RemoveAll is [os.RemoveAll] with the checks of [Guarded].
func RemoveAll(name string) error {
	if !checksLinks() {
		return os.RemoveAll(name)
	}
	err := removeAllChecked(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// CheckDir returns an error if [Guarded] refuses to write in a directory, which need not exist. So
// a command can fail before it has changed anything.
func CheckDir(name string) error {
	if !checksLinks() {
		return nil
	}
	if err := checkDir(name); errors.Is(err, ErrForeignLink) {
		return err
	}
	return nil
}

// CheckRead returns an error if another user's link leads to a file that this user cannot read. It
// is for files whose contents a command copies. It cannot protect from a link that appears later.
func CheckRead(name string) error {
	if !checksLinks() {
		return nil
	}
	if err := checkRead(name); errors.Is(err, ErrForeignLink) {
		return err
	}
	return nil
}

// CheckFiles returns an error if a directory, or one below it, has a link through which fsys
// refuses to write. It is for libraries that open their files themselves. It cannot protect them
// from a link that appears later.
func CheckFiles(fsys FS, dir string) error {
	system, ok := fsys.(osFS)
	if !ok || !checksLinks() {
		return nil
	}
	// With the separator, WalkDir enters a directory that is itself a link.
	return filepath.WalkDir(dir+"/", func(path string, entry fs.DirEntry, _ error) error {
		if entry != nil && entry.Type() != fs.ModeSymlink && !system.isGuarded {
			return nil
		}
		if err := checkFile(path, system.checks()); errors.Is(err, ErrForeignLink) {
			return err
		}
		return nil // the library reports other errors
	})
}

// linkChecks selects the checks of a path. A symbolic link at its end is always checked.
type linkChecks struct{ dirs, hardLinks bool }

func (s osFS) checks() linkChecks { return linkChecks{dirs: s.isGuarded, hardLinks: s.isGuarded} }

func symlinkError(path, target string, owner uint32, action string) error {
	return fmt.Errorf("%w: %s belongs to user %d, who cannot %s its target %s. Remove the "+
		"link. If you have made it, give it to root with 'chown -h'",
		ErrForeignLink, path, owner, action, target)
}

func hardLinkError(path string) error {
	return fmt.Errorf("%w: %s has several hard links. Remove it. If you have made the links, "+
		"replace it with a copy", ErrForeignLink, path)
}
