package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"zebu/internal/dev/mutant"
)

// test is one test function. Each runs in a process of its own, which shows which mutations it
// reaches. So a mutation costs only the time of the tests that can notice it.
type test struct {
	dir, name string
	binary    string
	reached   string        // see [mutant.ReachedVariable]
	took      time.Duration // without a mutation; 0 if it fails
}

var errHangs = errors.New("it hangs")

// prepare compiles the tests of the packages into dir, and runs them without a mutation. That shows
// how long they take, and what they reach. It returns those that pass, the quickest first.
func prepare(packages []string, overlay, dir string, jobs int) ([]*test, error) {
	var tests []*test
	for i, pkg := range packages {
		more, err := compile(pkg, overlay, filepath.Join(dir, strconv.Itoa(i)))
		if err != nil {
			return nil, err
		}
		tests = append(tests, more...)
	}
	var running errgroup.Group
	running.SetLimit(jobs)
	for _, t := range tests {
		running.Go(t.measure)
	}
	if err := running.Wait(); err != nil {
		return nil, err
	}
	tests = slices.DeleteFunc(tests, func(t *test) bool { return t.took == 0 })
	slices.SortFunc(tests, func(a, b *test) int { return cmp.Compare(a.took, b.took) })
	return tests, nil
}

func compile(pkg, overlay, dir string) ([]*test, error) {
	binary := filepath.Join(dir, "test")
	build := exec.Command("go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-overlay", overlay,
		"-o", binary)
	build.Dir = pkg
	if out, err := build.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("compile %s: %w\n%s", pkg, err, out)
	}
	list := exec.Command(binary, "-test.list=^(Test|Example|Fuzz)")
	list.Dir = pkg
	names, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("list the tests of %s: %w", pkg, err)
	}
	var tests []*test
	for name := range strings.FieldsSeq(string(names)) {
		tests = append(tests, &test{
			dir:     pkg,
			name:    name,
			binary:  binary,
			reached: filepath.Join(dir, name),
		})
	}
	return tests, nil
}

func (t *test) measure() error {
	if err := os.MkdirAll(t.reached, 0o700); err != nil {
		return err
	}
	began := time.Now()
	if out, err := t.run(10*time.Minute, mutant.ReachedVariable+"="+t.reached); err != nil {
		fmt.Printf("%s %s fails without a mutation, and is left out: %v\n%s",
			t.dir, t.name, err, out)
		return nil
	}
	t.took = time.Since(began)
	return nil
}

func (t *test) reaches(number string) bool {
	_, err := os.Stat(filepath.Join(t.reached, number))
	return err == nil
}

// run runs the test with a further environment variable.
func (t *test) run(limit time.Duration, variable string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, t.binary, "-test.failfast", "-test.run=^"+t.name+"$")
	cmd.Dir = t.dir
	cmd.Env = append(os.Environ(), variable, "TMPDIR="+filepath.Dir(t.binary))
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	if ctx.Err() != nil {
		return out, errHangs
	}
	return out, err
}

// runMutated runs the test with a mutation. A failure counts only if it happens twice, because a
// busy machine can make a test fail or seem to hang.
func (t *test) runMutated(number string) (err error) {
	for range 2 {
		_, err = t.run(4*t.took+10*time.Second, mutant.ActiveVariable+"="+number)
		if err == nil {
			return nil
		}
	}
	return err
}
