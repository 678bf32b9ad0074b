//go:build !linux

package vfs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// checksLinks is false, so the functions below it are never called.
func checksLinks() bool { return false }

func openChecked(string, int, fs.FileMode, linkChecks) (*os.File, error) {
	return nil, errors.ErrUnsupported
}

func mkdirAllChecked(string, fs.FileMode) error { return errors.ErrUnsupported }
func removeChecked(string) error                { return errors.ErrUnsupported }
func removeAllChecked(string) error             { return errors.ErrUnsupported }
func renameChecked(string, string) error        { return errors.ErrUnsupported }
func checkDir(string) error                     { return errors.ErrUnsupported }
func checkRead(string) error                    { return errors.ErrUnsupported }
func checkFile(string, linkChecks) error        { return errors.ErrUnsupported }

// Chown is [os.Lchown].
func Chown(name string, uid, gid int) error { return os.Lchown(name, uid, gid) }

// ChownAll is [Chown] for a directory and all that it contains.
func ChownAll(name string, uid, gid int) error {
	return filepath.WalkDir(name, func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return Chown(path, uid, gid)
	})
}
