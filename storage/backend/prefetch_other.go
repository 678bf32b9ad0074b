//go:build !linux

package backend

import "zebu/internal/sys/vfs"

// readCached reads nothing here. Each value is fetched from the disk when it is needed.
func readCached(vfs.File, []byte, int64) (n int, wait bool) { return 0, false }

// startReading does nothing here. Each value is fetched from the disk when it is read.
func startReading(vfs.File, int64, int64) {}
