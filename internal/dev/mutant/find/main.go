// Find puts known bugs back, one at a time, and fails if the tests miss one. It runs in the root of
// the module:
//
//	go run ./internal/dev/mutant/find [BUG...]
//
// Without arguments it tries all bugs.
package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"zebu/internal/dev/mutant"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(names []string) error {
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

	err = findInSimulation(overlay, inSimulation)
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

// findInSimulation runs TestMutants of package sim, which has a subtest for each bug.
func findInSimulation(overlay string, names []string) error {
	if len(names) == 0 {
		return nil
	}
	tests := "^TestMutants$/^(" + strings.Join(names, "|") + ")$"
	cmd := goTest(overlay, "-tags=mutants", "-timeout=0", "-v", "-run", tests, "zebu/sim")
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("the simulation has not found all bugs: %w", err)
	}
	return nil
}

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
		if !bytes.Contains(out, []byte(test.Name)) {
			return fmt.Errorf("%s did not run: %w\n%s", test.Name, err, out)
		}
		fmt.Printf("%s finds %s.\n", test.Name, name)
		return nil
	}
	return fmt.Errorf("%s does not find %s", test.Name, name)
}
