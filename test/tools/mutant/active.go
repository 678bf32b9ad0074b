package mutant

import (
	"errors"
	"io/fs"
	"os"
	"runtime"

	"zebu/internal/sys/vfs"
)

// This file has what the patched code uses. A replacement cannot add imports to its file, so it
// reaches other packages through these functions.

// Active is the name of the active bug, or "" for none. It has an effect only in patched code, and
// may be changed only while no other goroutine runs that code.
var Active = os.Getenv(BugVariable)

// BugVariable is the environment variable with the initial value of [Active].
const BugVariable = "ZEBU_BUG"

// Choose returns wrong if the bug is active, and otherwise right.
func Choose[T any](active bool, wrong, right T) T {
	if active {
		return wrong
	}
	return right
}

// Yield lets other goroutines run, so that a race shows more often.
func Yield() { runtime.Gosched() }

// Join is [errors.Join].
func Join(errs ...error) error { return errors.Join(errs...) }

// IsPathError reports whether err comes from the file system.
func IsPathError(err error) bool { return errors.As(err, new(*fs.PathError)) }

// NoDirSync returns a file system that does not sync directories.
func NoDirSync(fsys vfs.FS) vfs.FS { return unsyncedDirs{fsys} }

type unsyncedDirs struct{ vfs.FS }

func (unsyncedDirs) SyncDir(string) error { return nil }

// NoFileSync returns a file system that does not sync the files that it creates.
func NoFileSync(fsys vfs.FS) vfs.FS { return unsyncedFiles{fsys} }

type unsyncedFiles struct{ vfs.FS }

func (u unsyncedFiles) Create(name string) (vfs.File, error) {
	f, err := u.FS.Create(name)
	return unsyncedFile{f}, err
}

type unsyncedFile struct{ vfs.File }

func (unsyncedFile) Sync() error { return nil }
