//go:build !linux

package env

// LowerPriority does nothing, because threads have no priority of their own here.
func LowerPriority() {}
