//go:build !unix

package status

// descriptors returns -1 twice, because the numbers of file descriptors are not available on this
// system.
func descriptors() (open, maximum int64) { return -1, -1 }
