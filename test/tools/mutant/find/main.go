// Find puts known bugs back, one at a time, and fails if the tests miss one. It runs in the root of
// the module:
//
//	go run ./test/tools/mutant/find [-search] [BUG...]
//
// Without names it tries all bugs. With -search it runs only the exhaustive search, on the bugs
// that this must find.
package main

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"zebu/test/tools/mutant"
)

func main() {
	onlySearch := flag.Bool("search", false, "run only the exhaustive search")
	flag.Parse()
	if err := run(flag.Args(), *onlySearch); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(names []string, onlySearch bool) error {
	if len(names) == 0 {
		for _, b := range mutant.Bugs {
			names = append(names, b.Name)
		}
	}
	var inSimulation []string
	inServers := map[string][]string{} // by the package of the test
	for _, name := range names {
		if !mutant.Known(name) {
			return fmt.Errorf("unknown bug %s: see test/tools/mutant", name)
		}
		if test, ok := mutant.ServerTests[name]; ok {
			inServers[test.Package] = append(inServers[test.Package], name)
		} else {
			inSimulation = append(inSimulation, name)
		}
	}

	dir, err := os.MkdirTemp("", "zebu-mutants")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	overlay, err := mutant.WriteOverlay(".", dir)
	if err != nil {
		return err
	}

	err = runTestMutants(overlay, "zebu/test/search", inSimulation)
	if onlySearch {
		return err
	}
	err = errors.Join(err, runTestMutants(overlay, "zebu/lab/sim", inSimulation))
	for _, pkg := range slices.Sorted(maps.Keys(inServers)) {
		err = errors.Join(err, findInPackage(overlay, pkg, inServers[pkg]))
	}
	if err == nil {
		fmt.Printf("Found %d of %d bugs.\n", len(names), len(names))
	}
	return err
}

// goTest returns a command that tests the patched code. It skips vet, which is for code that people
// write.
func goTest(overlay string, args ...string) *exec.Cmd {
	common := []string{"test", "-overlay", overlay, "-vet=off", "-count=1"}
	return exec.Command("go", append(common, args...)...)
}

// runTestMutants runs TestMutants of a package. It has a subtest for each bug that it must find.
func runTestMutants(overlay, pkg string, names []string) error {
	if len(names) == 0 {
		return nil
	}
	tests := "^TestMutants$/^(" + strings.Join(names, "|") + ")$"
	cmd := goTest(overlay, "-tags=mutants", "-timeout=0", "-v", "-run", tests, pkg)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s has not found all bugs: %w", pkg, err)
	}
	return nil
}

// failureLine matches what go test prints if a test fails, or if a server in it panics.
var failureLine = regexp.MustCompile(`(?m)^(--- FAIL|panic|fatal error): .*`)

// findInPackage checks that the tests of a package pass without a bug, and find the given ones.
func findInPackage(overlay, pkg string, names []string) error {
	binary := filepath.Join(filepath.Dir(overlay), "test.exe")
	if out, err := goTest(overlay, "-c", "-o", binary, pkg).CombinedOutput(); err != nil {
		return fmt.Errorf("compile %s: %w\n%s", pkg, err, out)
	}
	passed := map[mutant.ServerTest]bool{}
	for _, name := range names {
		if test := mutant.ServerTests[name]; !passed[test] {
			if out, err := runTest(binary, test, ""); err != nil {
				return fmt.Errorf("%s fails without a bug: %w\n%s", test.Name, err, out)
			}
			passed[test] = true
		}
	}
	errs := make([]error, len(names))
	var group errgroup.Group
	group.SetLimit(4) // many tests fail by waiting for a timeout
	for i, name := range names {
		group.Go(func() error { errs[i] = findInServer(binary, name); return nil })
	}
	_ = group.Wait()
	return errors.Join(errs...)
}

// runTest runs a compiled test with a bug, at the level of CI. Its files go beside the binary,
// because a test that panics does not remove them.
func runTest(binary string, test mutant.ServerTest, bug string) ([]byte, error) {
	cmd := exec.Command(binary, "-test.timeout=1m", "-test.failfast", "-test.run=^"+test.Name+"$")
	cmd.Dir = strings.TrimPrefix(test.Package, "zebu/")
	cmd.Env = append(cmd.Environ(),
		mutant.BugVariable+"="+bug, "ZEBU_TESTS=all", "TMPDIR="+filepath.Dir(binary))
	return cmd.CombinedOutput()
}

// findInServer checks that a test fails with its bug. The test has several attempts, because the
// bug may have an effect only by chance.
func findInServer(binary, name string) error {
	const attempts = 3
	test := mutant.ServerTests[name]
	for range attempts {
		out, err := runTest(binary, test, name)
		if err == nil {
			continue
		}
		line := failureLine.Find(out)
		if line == nil {
			return fmt.Errorf("%s did not run to its end: %w\n%s", test.Name, err, out)
		}
		fmt.Printf("%s finds %s: %s\n", test.Name, name, line)
		return nil
	}
	return fmt.Errorf("%s does not find %s", test.Name, name)
}
