//go:build !linux && !darwin && !freebsd && !windows

package vfs

import "io/fs"

// FreeBytes returns -1, because the free space cannot be determined here.
func FreeBytes(string) int64 { return -1 }

func allocated(info fs.FileInfo) int64 { return info.Size() }
