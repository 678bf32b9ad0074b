//go:build !linux

package main

// configureScheduler does nothing on this system.
func configureScheduler() {}
