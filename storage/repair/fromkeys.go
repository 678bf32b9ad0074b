package repair

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"go.uber.org/zap"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/storage/filenames"
	"zebu/storage/inuse"
	"zebu/storage/replicastore"
)

// FromKeys creates dataDir for a standalone server, with a copy of the key space in the directory
// from. A key space that a running server uses is refused, because its files change.
func FromKeys(ctx context.Context, from, dataDir string, dryRun bool) error {
	from, errFrom := filepath.Abs(from)
	dataDir, errTo := filepath.Abs(dataDir)
	if err := errors.Join(errFrom, errTo); err != nil {
		return err
	}
	switch {
	case !isPresent(filepath.Join(from, filenames.KeysID)):
		return fmt.Errorf("%s has no etcd keys; name a directory in version-2/etcd", from)
	case isPresent(dataDir):
		return fmt.Errorf("%s: %w; name a directory that does not exist", dataDir, fs.ErrExist)
	case isInside(dataDir, from):
		return fmt.Errorf("%s is inside the keys; name another directory", dataDir)
	}
	if err := inuse.CheckLock(filepath.Join(from, filenames.KeysLock)); err != nil {
		return err
	}
	// The server's open log also shows where the file system has no locks.
	server := filepath.Join(from, "..", "..", "..")
	if current, _ := keysIn(server).CurrentDir(); current == from {
		if err := inuse.Check(server); err != nil {
			return err
		}
	}
	if dryRun {
		return nil
	}
	return adoptKeys(ctx, from, dataDir)
}

// isInside reports whether path, which need not exist, is in dir after links are followed.
func isInside(path, dir string) bool {
	const separator = string(filepath.Separator)
	for !isPresent(path) && path != filepath.Dir(path) {
		path = filepath.Dir(path)
	}
	path, _ = filepath.EvalSymlinks(path)
	dir, err := filepath.EvalSymlinks(dir)
	return err == nil && strings.HasPrefix(path+separator, dir+separator)
}

// adoptKeys gives the directory its name last, so that an incomplete one is never used.
func adoptKeys(ctx context.Context, from, dataDir string) error {
	parent := filepath.Dir(dataDir)
	if err := vfs.MkdirAllDurably(vfs.Guarded, parent, dirMode); err != nil {
		return err
	}
	tmp := filepath.Join(parent, ".from-keys-"+rand.Text())
	err := keysIn(tmp).Adopt(func(to string) error { return copyAll(ctx, from, to) })
	if err == nil {
		err = filepath.WalkDir(tmp, syncEntry)
	}
	if err == nil {
		err = vfs.Guarded.Rename(tmp, dataDir)
	}
	if err != nil {
		return errors.Join(err, vfs.RemoveAll(tmp))
	}
	if err := vfs.SyncParent(dataDir); err != nil {
		// The rename comes first, because a removal can be interrupted.
		return errors.Join(err, vfs.Guarded.Rename(dataDir, tmp), vfs.RemoveAll(tmp))
	}
	return nil
}

func syncEntry(path string, entry fs.DirEntry, err error) error {
	if err != nil {
		return err
	}
	if entry.IsDir() {
		return vfs.OS.SyncDir(path)
	}
	f, err := vfs.Guarded.OpenWrite(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

func keysIn(dataDir string) *replicastore.Keys {
	return replicastore.BadgerKeys(dataDir, mvcc.Options{}, zap.NewNop())
}
