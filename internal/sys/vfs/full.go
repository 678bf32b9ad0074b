package vfs

import (
	"errors"
	"slices"
)

// IsDiskFull reports whether err says that a disk has no space, or that a quota is used up.
func IsDiskFull(err error) bool {
	return slices.ContainsFunc(diskFullErrors, func(e error) bool { return errors.Is(err, e) })
}
