// Find puts known bugs back, one at a time, and fails if the tests miss one. It runs in the root of
// the module:
//
//	go run ./internal/dev/mutant/find [-search] [BUG...]
//
// Without names it tries all bugs. With -search it runs only the exhaustive search, on the bugs
// that this must find.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"

	"zebu/internal/dev/mutant"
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
	var inSimulation, inServers []string
	for _, name := range names {
		if !mutant.Known(name) {
			return fmt.Errorf("unknown bug %s: see internal/dev/mutant/bugs.go", name)
		}
		if _, ok := mutant.ServerTests[name]; ok {
			inServers = append(inServers, name)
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

	err = runTestMutants(overlay, "zebu/internal/dev/search", names)
	if onlySearch {
		return err
	}
	err = errors.Join(err, runTestMutants(overlay, "zebu/sim", inSimulation))
	for _, name := range inServers {
		err = errors.Join(err, findInServer(overlay, name))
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

// findInServer checks that a test of real servers passes without the bug, and fails with it. The
// test has several attempts, because the bug may have an effect only by chance.
func findInServer(overlay, name string) error {
	const attempts = 3
	test := mutant.ServerTests[name]
	runWith := func(active string) ([]byte, error) {
		return goTest(overlay, "-ldflags=-X zebu/internal/dev/mutant.Active="+active,
			"-timeout=1m", "-run", "^"+test.Name+"$", test.Package).CombinedOutput()
	}
	if out, err := runWith(""); err != nil {
		return fmt.Errorf("%s fails without a bug: %w\n%s", test.Name, err, out)
	}
	for range attempts {
		out, err := runWith(name)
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
