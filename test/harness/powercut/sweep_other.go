//go:build !linux || !(amd64 || arm64)

package powercut

import "testing"

// Sweep skips the test.
func Sweep(t *testing.T, _ Command) { t.Skip("needs Linux on amd64 or arm64") }

// FailSyncs skips the test.
func FailSyncs(t *testing.T, _ string, _ func() error, _ ...string) {
	t.Skip("needs Linux on amd64 or arm64")
}
