//go:build !linux

package backend

// Release does nothing here. The operating system reclaims the memory of mapped tables when it
// needs it.
func (b *Backend) Release() error { return nil }
