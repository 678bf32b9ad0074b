//go:build !unix

package configcheck

// writable returns nil, because this system offers no check without writing.
func writable(string) error { return nil }
