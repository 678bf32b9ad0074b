// Package level says how much the tests do. The variable ZEBU_TESTS selects the level:
//
//   - short, the default: the quick tests, each with its first case
//   - all: all tests, with their most important cases
//   - long: all tests, with all cases and rounds
//   - rest: like all, but without the first cases, for a run that follows a short one
//
// Only test functions may call this package, because "make test-rest" looks there for the tests
// that it must run.
package level

import (
	"fmt"
	"os"
	"testing"
)

const (
	short = "short"
	all   = "all"
	long  = "long"
	rest  = "rest"
)

// current reads the variable at each call. The cache of go test notices it only while tests run.
func current() string {
	switch name := os.Getenv("ZEBU_TESTS"); {
	case name == "" || testing.Short():
		return short
	case name == short || name == all || name == long || name == rest:
		return name
	default:
		panic(fmt.Sprintf("ZEBU_TESTS=%s: expected short, all, long or rest", name))
	}
}

// Short reports whether tests leave out what takes long.
func Short() bool { return current() == short }

// Long reports whether tests run all their cases and rounds.
func Long() bool { return current() == long }

// Cases returns the cases that a test runs. The short level has the first case, and the level
// "all" has n more.
func Cases[T any](cases []T, n int) []T {
	switch current() {
	case short:
		return cases[:1]
	case all:
		return cases[:1+n]
	case rest:
		return cases[1 : 1+n]
	}
	return cases
}

// Rounds returns how often a test repeats a fault: n times at the long level, otherwise once.
func Rounds(n int) int {
	if Long() {
		return n
	}
	return 1
}
