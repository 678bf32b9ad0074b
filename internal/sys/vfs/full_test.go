package vfs

import (
	"io/fs"
	"runtime"
	"syscall"
	"testing"
)

func TestIsDiskFull(t *testing.T) {
	isWindows := runtime.GOOS == "windows"
	cases := map[syscall.Errno]bool{syscall.ENOSPC: true, syscall.EDQUOT: true, syscall.EIO: false}
	for _, code := range []syscall.Errno{39, 112, 1295} { // they mean other things elsewhere
		cases[code] = isWindows
	}
	for code, want := range cases {
		if got := IsDiskFull(&fs.PathError{Op: "write", Err: code}); got != want {
			t.Errorf("error %d: got %t, want %t", code, got, want)
		}
	}
}
