//go:build !unix

package peertest

import (
	"os/exec"
	"testing"
)

// RunSuite skips the test.
func RunSuite(t *testing.T, _ *exec.Cmd) (string, error) {
	t.Helper()
	t.Skip("needs process groups, which this system lacks")
	return "", nil
}
