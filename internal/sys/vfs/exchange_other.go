//go:build !linux && !darwin

package vfs

import "errors"

// Exchange would swap two names atomically, which this system cannot do.
func Exchange(_, _ string) error { return errors.ErrUnsupported }
