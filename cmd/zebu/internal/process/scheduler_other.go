//go:build !linux

package process

// configureScheduler does nothing on this system.
func configureScheduler() {}
