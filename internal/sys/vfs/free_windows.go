package vfs

import (
	"io/fs"

	"golang.org/x/sys/windows"
)

// FreeBytes returns how many bytes this process can still write to the file system of a directory.
// It returns -1 if that is unknown.
func FreeBytes(dir string) int64 {
	var free, total uint64
	path, err := windows.UTF16PtrFromString(dir)
	if err != nil || windows.GetDiskFreeSpaceEx(path, &free, &total, nil) != nil || free+total == 0 {
		return -1
	}
	return int64(free)
}

// allocated returns the length, because files on Windows are sparse only on request.
func allocated(info fs.FileInfo) int64 { return info.Size() }
