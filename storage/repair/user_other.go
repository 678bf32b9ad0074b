//go:build !unix

package repair

import "io/fs"

func belongsToRoot(fs.FileInfo) bool { return false }
