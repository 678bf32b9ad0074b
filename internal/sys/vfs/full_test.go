package vfs

import (
	"io/fs"
	"runtime"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestIsDiskFull(t *testing.T) {
	isWindows := runtime.GOOS == "windows"
	cases := map[syscall.Errno]bool{syscall.ENOSPC: true, syscall.EDQUOT: true, syscall.EIO: false}
	for _, code := range []syscall.Errno{39, 112, 1295} { // they mean other things elsewhere
		cases[code] = isWindows
	}
	for code, want := range cases {
		got := IsDiskFull(&fs.PathError{Op: "write", Err: code})
		assert.Equal(t, want, got, "error %d", code)
	}
}
