package vfs

import (
	"cmp"
	"errors"
	"io/fs"
	"path/filepath"
)

// Replacement describes how [Replace] makes a file.
type Replacement struct {
	Path string
	// Temp is the file's path until it is complete. It must be in the same directory. The default
	// is Path + ".tmp".
	Temp string
	// Perm, if it is not 0, replaces the default permissions. The umask has no effect on it.
	Perm fs.FileMode
	// NoSync gives up durability: a power failure can then leave an incomplete file.
	NoSync bool
	// Write writes the content.
	Write func(File) error
}

// Replace creates or replaces a file atomically: after a crash, the file has either the old or the
// new content. If Replace returns nil, the new content is durable.
func Replace(fsys FS, r Replacement) error {
	temp := cmp.Or(r.Temp, r.Path+".tmp")
	f, err := create(fsys, temp, r.Perm)
	if err != nil {
		return err
	}
	err = r.Write(f)
	if err == nil && !r.NoSync {
		err = f.Sync()
	}
	err = errors.Join(err, f.Close())
	if err == nil {
		err = fsys.Rename(temp, r.Path)
	}
	if err != nil {
		_ = fsys.Remove(temp) // it only takes up space
		return err
	}
	if r.NoSync {
		return nil
	}
	return fsys.SyncDir(filepath.Dir(r.Path))
}

// ReplaceFile is [Replace] for content that is in memory.
func ReplaceFile(fsys FS, path string, content []byte) error {
	return Replace(fsys, Replacement{Path: path, Write: Content(content)})
}

// Content returns a [Replacement].Write that writes content.
func Content(content []byte) func(File) error {
	return func(f File) error {
		_, err := f.Write(content)
		return err
	}
}

// create creates a file. Only [OS] and [Guarded] have permissions.
func create(fsys FS, name string, perm fs.FileMode) (File, error) {
	if system, ok := fsys.(osFS); ok && perm != 0 {
		return system.createWithPerm(name, perm)
	}
	return fsys.Create(name)
}
