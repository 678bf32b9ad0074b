package dump

import (
	"errors"
	"io/fs"

	"zebu/internal/sys/ui"
	"zebu/internal/sys/vfs"
	"zebu/storage"
)

// Purge removes all but the newest snapshots and their logs, and prints the names of the files.
func Purge(w ui.Results, opt storage.Options, keep int, dryRun bool) error {
	files := &verboseFS{FS: vfs.Guarded, w: w, dryRun: dryRun, removed: []string{}}
	opt.FS = files
	err := storage.PurgeFiles(opt, keep)
	text := ""
	if err == nil && len(files.removed) == 0 {
		text = "Nothing to remove.\n"
	}
	return errors.Join(err, w.Print(ui.Object{"removed": files.removed, "dryRun": dryRun}, text))
}

// verboseFS is a file system that prints the names of removed files.
type verboseFS struct {
	vfs.FS
	w       ui.Results
	dryRun  bool
	removed []string
}

// Remove removes a file. It returns nil if the file is already gone, because a running server may
// purge at the same time.
func (v *verboseFS) Remove(name string) error {
	if v.dryRun {
		v.removed = append(v.removed, name)
		return v.w.Print(nil, "Would remove "+name+"\n")
	}
	if err := v.FS.Remove(name); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	}
	v.removed = append(v.removed, name)
	return v.w.Print(nil, "Removed "+name+"\n")
}
