// Package level says how much the tests do. The variable ZEBU_TESTS selects the level:
//
//   - short, the default: the quick tests that need only Go
//   - all: also tests with a JVM, a browser or another project's server, and more cases. CI runs
//     it, but under interop only for the tests in ../../tools/runtests/ci.txt
//   - long: also the suites of other projects, and all cases and rounds. A release needs it
//
// Only test functions may call this package, because ../../tools/runtests/run.sh looks there for
// the tests that do more at a higher level.
package level

import (
	"flag"
	"fmt"
	"os"
	"testing"
)

const (
	short = "short"
	all   = "all"
	long  = "long"
)

// SkipPrefix begins the message of a test that is skipped because of its level. The summary of a
// run leaves such tests out, and lists those that lack something on the machine.
const SkipPrefix = "runs with ZEBU_TESTS="

// current reads the variable at each call. The cache of go test notices it only while tests run.
func current() string {
	switch name := os.Getenv("ZEBU_TESTS"); {
	case name == "" || testing.Short():
		return short
	case name == short || name == all || name == long:
		return name
	default:
		panic(fmt.Sprintf("ZEBU_TESTS=%s: expected short, all or long", name))
	}
}

// Short reports whether tests leave out what takes long.
func Short() bool { return current() == short }

// Long reports whether tests run all their cases and rounds.
func Long() bool { return current() == long }

// NeedAll skips a test at the short level.
func NeedAll(tb testing.TB) {
	tb.Helper()
	if Short() {
		tb.Skip(SkipPrefix + all)
	}
}

// NeedLong skips a test below the long level.
func NeedLong(tb testing.TB) {
	tb.Helper()
	if !Long() {
		tb.Skip(SkipPrefix + long)
	}
}

// PackageNeedsAll is for the TestMain of a package that has no short tests. At the short level it
// ends the process, unless the flag -run selects tests. These then run at the level all.
func PackageNeedsAll() {
	flag.Parse()
	if !Short() {
		return
	}
	if flag.Lookup("test.run").Value.String() != "" {
		_ = os.Setenv("ZEBU_TESTS", all) // it fails only for an invalid name
		return
	}
	// With the first line, go test reports "no tests to run". It caches no result of a process that
	// ends before its tests, so a later run at another level takes place.
	fmt.Println("testing: warning: no tests to run")
	fmt.Println("This package " + SkipPrefix + all + ", or with -run.")
	os.Exit(0)
}

// Cases returns the cases that a test runs. The short level has the first case, and the level
// "all" has n more.
func Cases[T any](cases []T, n int) []T {
	switch current() {
	case short:
		return cases[:1]
	case all:
		return cases[:1+n]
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
