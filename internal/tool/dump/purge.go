package dump

import (
	"errors"
	"fmt"
	"io"
	"io/fs"

	"zebu/internal/sys/vfs"
	"zebu/storage"
)

// Purge removes all but the newest snapshots and their logs, and prints the names of the files.
func Purge(w io.Writer, opt storage.Options, keep int) error {
	files := &verboseFS{FS: vfs.OS, w: w}
	opt.FS = files
	if err := storage.PurgeFiles(opt, keep); err != nil {
		return err
	}
	if files.removed == 0 {
		_, err := fmt.Fprintln(w, "Nothing to remove.")
		return err
	}
	return nil
}

// verboseFS is a file system that prints the names of removed files.
type verboseFS struct {
	vfs.FS
	w       io.Writer
	removed int
}

// Remove removes a file. It returns nil if the file is already gone, because a running server may
// purge at the same time.
func (v *verboseFS) Remove(name string) error {
	if err := v.FS.Remove(name); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	}
	v.removed++
	_, err := fmt.Fprintln(v.w, "Removed", name)
	return err
}
