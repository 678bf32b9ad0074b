package vfs

import (
	"errors"
	"io/fs"
	"slices"
)

// IsUnreadable reports whether err says that the disk cannot return the contents of a file.
// A bad sector is reported that way, and so is a wrong checksum on Btrfs and ZFS.
// Other errors, such as a lack of memory or of permission, say nothing about the contents.
func IsUnreadable(err error) bool {
	var failed *fs.PathError
	if !errors.As(err, &failed) || failed.Op != string(OpRead) {
		return false
	}
	return slices.ContainsFunc(lostContents, func(e error) bool { return errors.Is(failed, e) })
}

// Rereading returns a file system that repeats a read once if the file is unreadable.
// So an error that passes by itself is not taken for damage.
// That applies to the files of Open.
func Rereading(fsys FS) FS { return rereadingFS{fsys} }

type rereadingFS struct{ FS }

func (r rereadingFS) Open(name string) (File, error) {
	f, err := r.FS.Open(name)
	if err != nil {
		return nil, err
	}
	return rereadingFile{f}, nil
}

type rereadingFile struct{ File }

func (f rereadingFile) Read(b []byte) (int, error) {
	n, err := f.File.Read(b)
	if err != nil && n == 0 && IsUnreadable(err) {
		return f.File.Read(b)
	}
	return n, err
}

func (f rereadingFile) ReadAt(b []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(b, off)
	if err != nil && IsUnreadable(err) {
		return f.File.ReadAt(b, off)
	}
	return n, err
}
