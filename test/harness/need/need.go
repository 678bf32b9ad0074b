// Package need skips a test that cannot run on this system, and says why.
package need

import (
	"net"
	"runtime"
	"testing"
)

// Loopbacks skips a test that uses 127.0.0.2 and further addresses. macOS has only 127.0.0.1.
func Loopbacks(tb testing.TB) {
	tb.Helper()
	l, err := net.Listen("tcp", "127.0.0.2:0")
	if err != nil {
		tb.Skipf("needs the addresses from 127.0.0.2 on: %v", err)
	}
	_ = l.Close() // it has had no connection
}

// Unix skips a test on Windows. what says what the test needs, such as "signals".
func Unix(tb testing.TB, what string) {
	tb.Helper()
	if runtime.GOOS == "windows" {
		tb.Skipf("needs %s, which Windows lacks", what)
	}
}

// OpenFiles skips a test that has n files or sockets open at once, unless the limit allows that.
func OpenFiles(tb testing.TB, n int) {
	tb.Helper()
	const others = 200 // of the process, and of tests that run in parallel
	if limit := openFileLimit(); limit < uint64(n+others) {
		tb.Skipf("needs %d open files, but the limit is %d", n+others, limit)
	}
}
