package vfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"syscall"
)

// ErrLocked is returned by [FS.Lock] if another process has the lock.
var ErrLocked = errors.New("locked by another process")

// NoLock is the result of [FS.Lock] on a file system without locks. It does not prevent others from
// using the file.
type NoLock struct {
	io.Closer
	Err error // the error of the file system
}

// OS is the file system of the operating system.
var OS FS = osFS{}

type osFS struct{}

type osFile struct {
	*os.File
	writebackErr error // a failed write that AwaitWriteback has seen; Sync returns it
}

// New files and directories are accessible only to their owner and group. Existing ones keep their
// permissions.
const (
	fileMode = 0o640
	dirMode  = 0o750
)

func open(name string, flag int) (File, error) {
	f, err := openFile(name, flag, fileMode)
	if err != nil {
		return nil, err
	}
	return &osFile{File: f}, nil
}

func (osFS) Create(name string) (File, error) {
	return open(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC)
}

func (osFS) Open(name string) (File, error)        { return open(name, os.O_RDONLY) }
func (osFS) OpenWrite(name string) (File, error)   { return open(name, os.O_RDWR) }
func (osFS) Rename(oldname, newname string) error  { return os.Rename(oldname, newname) }
func (osFS) Remove(name string) error              { return os.Remove(name) }
func (osFS) MkdirAll(name string) error            { return os.MkdirAll(name, dirMode) }
func (osFS) Stat(name string) (fs.FileInfo, error) { return os.Stat(name) }

func (osFS) ReadDir(name string) ([]string, error) {
	entries, err := os.ReadDir(name)
	if err != nil {
		return nil, err
	}
	names := make([]string, len(entries))
	for i, e := range entries {
		names[i] = e.Name()
	}
	return names, nil
}

// isUnsupported reports whether err means that the file system does not support the operation. That
// is the case for some network and user-space file systems.
func isUnsupported(err error) bool {
	return errors.Is(err, errors.ErrUnsupported) ||
		errors.Is(err, syscall.EINVAL) ||
		errors.Is(err, syscall.ENOLCK)
}

func (osFS) SyncDir(name string) error {
	if err := syncDir(name); !isUnsupported(err) {
		return err
	}
	return nil
}

// CheckSyncDir returns the error that SyncDir ignores, if the file system cannot sync directories.
func (osFS) CheckSyncDir(name string) error {
	if err := syncDir(name); isUnsupported(err) {
		return err
	}
	return nil
}

func (osFS) Lock(name string) (io.Closer, error) {
	f, err := openFile(name, os.O_RDWR|os.O_CREATE, fileMode)
	if err != nil {
		return nil, err
	}
	if err := flock(f); isUnsupported(err) {
		return &NoLock{f, err}, nil
	} else if err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", name, err), f.Close())
	}
	return f, nil
}

func (f *osFile) Size() (int64, error) {
	st, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return st.Size(), nil
}

func (osFS) createWithPerm(name string, perm fs.FileMode) (File, error) {
	f, err := openFile(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, perm)
	if err != nil {
		return nil, err
	}
	if err := f.Chmod(perm); err != nil { // independent of the umask and of an existing file
		return nil, errors.Join(err, f.Close())
	}
	return &osFile{File: f}, nil
}
