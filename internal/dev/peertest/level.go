package peertest

import (
	"os"
	"testing"

	"zebu/internal/dev/level"
)

// Tests have three levels. "make test" uses short mode. "make test-all" sets INTEROP_LEVEL=rest and
// adds the most important other cases. "make test-long" and a plain "go test" run all cases.

// Long reports whether tests run all their cases and rounds.
func Long() bool { return !level.Short() && os.Getenv("INTEROP_LEVEL") != "rest" }

// RequireLong skips the test unless [Long] is true.
func RequireLong(t *testing.T) {
	t.Helper()
	if !Long() {
		t.Skip("make test-long runs it")
	}
}

// Cases returns the cases that a test runs: the first one for "make test", the next n for "make
// test-all", and otherwise all.
func Cases[T any](all []T, n int) []T {
	switch {
	case level.Short():
		return all[:1]
	case Long():
		return all
	}
	return all[1 : 1+n]
}

// Rounds returns how often a test repeats a fault: once in short mode, otherwise n times. "make
// test-all" does not run a test only for its further rounds.
func Rounds(n int) int {
	if level.Short() {
		return 1
	}
	return n
}
