// Package purge removes old files from a data directory for 'zebu datadir', and prints their names.
package purge

import (
	"errors"
	"io/fs"
	"path/filepath"

	"zebu/internal/sys/vfs"
	"zebu/internal/text/ui"
	"zebu/storage"
	"zebu/storage/repair"
)

// Snapshots removes all but the newest snapshots and their logs, and prints the names of the files.
func Snapshots(w ui.Results, opt storage.Options, keep int, dryRun bool) error {
	files := &verboseFS{FS: vfs.Guarded, w: w, dryRun: dryRun, removed: []string{}}
	opt.FS = files
	err := storage.PurgeFiles(opt, keep)
	return files.finish(err)
}

// Kept removes what the server has kept for the operator, and prints the names.
func Kept(w ui.Results, opt storage.Options, dryRun bool) error {
	files := &verboseFS{FS: recursiveFS{vfs.Guarded}, w: w, dryRun: dryRun, removed: []string{}}
	paths, err := repair.KeptFiles(opt.DataDir, opt.LogDir)
	for _, path := range paths {
		if err == nil {
			err = files.Remove(path)
		}
	}
	return files.finish(err)
}

// recursiveFS durably removes directories with their contents.
type recursiveFS struct{ vfs.FS }

func (r recursiveFS) Remove(name string) error {
	if err := vfs.RemoveAll(name); err != nil {
		return err
	}
	return r.SyncDir(filepath.Dir(name))
}

// finish prints the result of a purge that has ended with err.
func (v *verboseFS) finish(err error) error {
	text := ""
	if err == nil && len(v.removed) == 0 {
		text = "Nothing to remove.\n"
	}
	return errors.Join(err, v.w.Print(ui.Object{"removed": v.removed, "dryRun": v.dryRun}, text))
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
