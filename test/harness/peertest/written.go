package peertest

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"zebu/test/harness/wait"
)

// AwaitWritten waits until a file that matches the pattern contains the text. A member responds to
// a write as soon as any quorum has logged it, and even a clean stop drops its own queued writes.
// So a test that relies on one member's files must wait for them.
func AwaitWritten(t testing.TB, pattern, text string) {
	t.Helper()
	wait.Until(t, text+" in "+pattern, func() bool {
		names, _ := filepath.Glob(pattern)
		return slices.ContainsFunc(names, func(name string) bool {
			file, err := os.Open(name)
			if err != nil {
				return false
			}
			defer file.Close()
			start, _ := io.ReadAll(io.LimitReader(file, 16<<20)) // the rest of a log is preallocated
			return bytes.Contains(start, []byte(text))
		})
	})
}
