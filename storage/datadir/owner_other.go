//go:build !unix

package datadir

import "io/fs"

// SetOwner does nothing on this system.
func SetOwner(string, fs.FileInfo) error { return nil }

func inheritOwner(_, _ string) error { return nil }

// IsOwn is always true on this system.
func IsOwn(string) bool { return true }
