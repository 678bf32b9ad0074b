package storage

import (
	"bytes"
	"iter"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"zebu/internal/sys/vfs"
)

// diskFiles has the contents of files by their paths.
type diskFiles map[string]string

// unorderedDisk tells what a power cut can leave. Unlike [vfs.Crashing] alone, it can lose new
// directories, and any of a directory's unsynced changes, whatever their order.
type unorderedDisk struct {
	*vfs.Crashing
	unsynced []nameChange
}

// nameChange has what some names of a directory referred to before they were changed.
type nameChange struct {
	dir    string
	before diskFiles
}

// note is called before names change. Changes of the same name are lost together.
func (d *unorderedDisk) note(names ...string) {
	change := nameChange{filepath.Dir(names[0]), diskFiles{}}
	for _, name := range names {
		change.before[name] = missingFile
		if d.has(name) {
			change.before[name] = string(d.Durable(name))
		}
	}
	d.unsynced = slices.DeleteFunc(d.unsynced, func(earlier nameChange) bool {
		for _, name := range names {
			if _, ok := earlier.before[name]; ok {
				maps.Copy(change.before, earlier.before)
				return true
			}
		}
		return false
	})
	d.unsynced = append(d.unsynced, change)
}

func (d *unorderedDisk) has(name string) bool {
	_, err := d.Stat(name)
	return err == nil
}

func (d *unorderedDisk) Create(name string) (vfs.File, error) {
	d.note(name)
	return d.Crashing.Create(name)
}

func (d *unorderedDisk) Rename(from, to string) error {
	d.note(from, to)
	return d.Crashing.Rename(from, to)
}

func (d *unorderedDisk) Remove(name string) error {
	if d.has(name) {
		d.note(name)
	}
	return d.Crashing.Remove(name)
}

func (d *unorderedDisk) MkdirAll(name string) error {
	for dir := name; !d.has(dir); dir = filepath.Dir(dir) {
		d.note(dir)
	}
	return d.Crashing.MkdirAll(name)
}

func (d *unorderedDisk) SyncDir(dir string) error {
	d.unsynced = slices.DeleteFunc(d.unsynced, func(c nameChange) bool { return c.dir == dir })
	return d.Crashing.SyncDir(dir)
}

// paths returns the paths of all files.
func (d *unorderedDisk) paths() (paths []string) {
	for _, dir := range []string{snapsAt, logsAt, logsAt + ".."} {
		for _, name := range d.Files(dir) {
			paths = append(paths, filepath.Join(dir, name))
		}
	}
	return paths
}

// powerCuts yields the files after the loss of each single unsynced change, of all but that one,
// of none and of all. It does not change the disk.
func (d *unorderedDisk) powerCuts() iter.Seq[diskFiles] {
	return func(yield func(diskFiles) bool) {
		for chosen, changes := 0, 0; chosen <= changes; chosen++ {
			for _, losesChosen := range []bool{true, false} {
				n := 0
				left := d.lose(func() bool { n++; return (n == chosen) == losesChosen })
				if !yield(left) {
					return
				}
				changes = max(changes, n)
			}
		}
	}
}

// lose returns the files without the unsynced changes for which isLost returns true.
func (d *unorderedDisk) lose(isLost func() bool) diskFiles {
	left := diskFiles{}
	for _, path := range d.paths() {
		old, now := d.Durable(path), d.Contents(path)
		if len(old) != len(now) && isLost() {
			now = append(now, old[min(len(now), len(old)):]...)[:len(old)]
		}
		old = append(old, make([]byte, max(0, len(now)-len(old)))...)
		for at := 0; at < len(now); at += sectorSize {
			end := min(at+sectorSize, len(now))
			if !bytes.Equal(old[at:end], now[at:end]) && isLost() {
				copy(now[at:end], old[at:end])
			}
		}
		left[path] = string(now)
	}
	for _, change := range slices.Backward(d.unsynced) {
		if !isLost() {
			continue
		}
		maps.Copy(left, change.before)
		for dir := range change.before {
			maps.DeleteFunc(left, func(path, _ string) bool {
				return strings.HasPrefix(path, dir+string(filepath.Separator))
			})
		}
	}
	maps.DeleteFunc(left, func(_, text string) bool { return text == missingFile })
	return left
}

// disk returns a disk on which the files are durable.
func (f diskFiles) disk() *vfs.Crashing {
	disk := vfs.NewCrashing(nil)
	for path, text := range f { // nothing can fail in memory
		_ = disk.MkdirAll(filepath.Dir(path))
		_, _ = disk.Create(path)
		disk.SetContents(path, []byte(text))
	}
	return disk
}
