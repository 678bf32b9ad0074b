//go:build !linux || (!amd64 && !arm64)

package buserror

// Exit does nothing here. The Go runtime prints the stacks of all goroutines.
func Exit(int, string) error { return nil }
