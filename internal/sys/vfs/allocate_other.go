//go:build !linux

package vfs

import (
	"errors"
	"os"
)

// Allocate does nothing here. Disk space is allocated when the data is written.
func Allocate(*os.File, int64) error { return nil }

func allocateRange(*os.File, int64, int64) error { return nil }

func createUnnamed(string) (*os.File, error) { return nil, errors.ErrUnsupported }
