package vfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"golang.org/x/sys/windows"
)

// openFile is like [os.OpenFile], but the file can be removed and renamed while it is open. A purge
// may remove a log that a learner still gets, for example. The directory determines who has access.
func openFile(name string, flag int, _ fs.FileMode) (*os.File, error) {
	access, ifMissing := uint32(windows.GENERIC_READ), uint32(windows.OPEN_EXISTING)
	if flag&os.O_RDWR != 0 {
		access |= windows.GENERIC_WRITE
	}
	if flag&os.O_CREATE != 0 {
		ifMissing = windows.OPEN_ALWAYS
	}
	if flag&os.O_EXCL != 0 {
		ifMissing = windows.CREATE_NEW
	}
	return createFile(name, access, ifMissing, windows.FILE_ATTRIBUTE_NORMAL)
}

// syncDir needs the right to write to the directory, as FlushFileBuffers does for every handle.
// Users often lack it for a directory in which they may create others, such as C:\.
func syncDir(name string) error {
	d, err := createFile(name, windows.GENERIC_WRITE, windows.OPEN_EXISTING,
		windows.FILE_FLAG_BACKUP_SEMANTICS) // only this flag opens a directory
	if err == nil {
		err = errors.Join(d.Sync(), d.Close())
	}
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, windows.ERROR_INVALID_FUNCTION) {
		return fmt.Errorf("%w: %w", errors.ErrUnsupported, err)
	}
	return err
}

func createFile(name string, access, ifMissing, flags uint32) (*os.File, error) {
	const share = windows.FILE_SHARE_READ | windows.FILE_SHARE_WRITE | windows.FILE_SHARE_DELETE
	path, err := windows.UTF16PtrFromString(name)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	handle, err := windows.CreateFile(path, access, share, nil, ifMissing, flags, 0)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	return os.NewFile(uintptr(handle), name), nil
}
