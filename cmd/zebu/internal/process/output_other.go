//go:build !unix

package process

import "os"

// isOverwritten returns false, because this system does not show how a file has been opened.
func isOverwritten(*os.File) bool { return false }
