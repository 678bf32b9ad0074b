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

type osFS struct{ isGuarded bool }

type osFile struct {
	*os.File
	writebackErr error // a failed write that AwaitWriteback has seen; Sync returns it
}

// New files and directories are accessible only to their owner and group.
const (
	fileMode = 0o640
	dirMode  = 0o750
)

func asFile(f *os.File, err error) (File, error) {
	if err != nil {
		return nil, err
	}
	return &osFile{File: f}, nil
}

func openToWrite(name string, flag int, perm fs.FileMode, checks linkChecks) (*os.File, error) {
	if checksLinks() {
		return openChecked(name, os.O_RDWR|flag, perm, checks)
	}
	return openFile(name, os.O_RDWR|flag, perm)
}

// createNew never opens an existing file, because that may be a link, or open in another process.
func (s osFS) createNew(name string, perm fs.FileMode) (*os.File, error) {
	f, err := openToWrite(name, os.O_CREATE|os.O_EXCL, perm, s.checks())
	if !errors.Is(err, fs.ErrExist) {
		return f, err
	}
	if info, err := os.Lstat(name); err == nil && info.IsDir() {
		return nil, &fs.PathError{Op: "open", Path: name, Err: syscall.EISDIR}
	}
	if err := s.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return openToWrite(name, os.O_CREATE|os.O_EXCL, perm, s.checks())
}

func (s osFS) Create(name string) (File, error)    { return asFile(s.createNew(name, fileMode)) }
func (osFS) Open(name string) (File, error)        { return asFile(openFile(name, os.O_RDONLY, 0)) }
func (osFS) Stat(name string) (fs.FileInfo, error) { return os.Stat(name) }

func (s osFS) OpenWrite(name string) (File, error) {
	return asFile(openToWrite(name, 0, 0, s.checks()))
}

func (s osFS) Rename(oldname, newname string) error {
	if s.isGuarded && checksLinks() {
		return renameChecked(oldname, newname)
	}
	return os.Rename(oldname, newname)
}

func (s osFS) Remove(name string) error {
	if s.isGuarded && checksLinks() {
		return removeChecked(name)
	}
	return os.Remove(name)
}

func (s osFS) MkdirAll(name string) error {
	if s.isGuarded {
		return MkdirAll(name, dirMode)
	}
	return os.MkdirAll(name, dirMode)
}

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

func (s osFS) Lock(name string) (io.Closer, error) {
	// A hard link does no harm, because nothing is written.
	f, err := openToWrite(name, os.O_CREATE, fileMode, linkChecks{dirs: s.isGuarded})
	if err != nil {
		return nil, err
	}
	if err := flock(f, exclusiveLock); isUnsupported(err) {
		return &NoLock{f, err}, nil
	} else if err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", name, err), f.Close())
	}
	return f, nil
}

// CheckUnlocked returns an error that wraps [ErrLocked] if a file is known to be locked. It needs
// only read access, and the file need not exist.
func CheckUnlocked(name string) error {
	if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() {
		return nil // opening a named pipe would block
	}
	f, err := openFile(name, os.O_RDONLY, 0)
	if err != nil {
		return nil
	}
	defer f.Close()
	// NFS grants an exclusive lock only to a writer.
	if err := flock(f, sharedLock); errors.Is(err, ErrLocked) {
		return fmt.Errorf("lock %s: %w", name, err)
	}
	return nil
}

func (f *osFile) Size() (int64, error) {
	st, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return st.Size(), nil
}

func (s osFS) createWithPerm(name string, perm fs.FileMode) (File, error) {
	f, err := s.createNew(name, perm)
	if err != nil {
		return nil, err
	}
	if err := unlessModeIsFixed(f.Chmod(perm)); err != nil { // adds what the umask has removed
		return nil, errors.Join(err, f.Close())
	}
	return &osFile{File: f}, nil
}

// unlessModeIsFixed returns the error of a chmod that only adds permissions, unless the file system
// refuses to change modes, as SMB shares do. The refusal leaves nothing more readable than the file
// system makes it anyway.
func unlessModeIsFixed(err error) error {
	if errors.Is(err, fs.ErrPermission) || isUnsupported(err) {
		return nil
	}
	return err
}

// SameFile reports whether two paths lead to the same existing file or directory.
func SameFile(a, b string) bool {
	x, errX := os.Stat(a)
	y, errY := os.Stat(b)
	return errX == nil && errY == nil && os.SameFile(x, y)
}
