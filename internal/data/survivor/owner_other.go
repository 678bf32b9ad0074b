//go:build !unix

package survivor

import "io/fs"

func setOwner(string, fs.FileInfo) error { return nil }
