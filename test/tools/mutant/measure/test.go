package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"zebu/test/tools/mutant/switches"
)

// builder compiles the mutated source. The directory t in dir has the current package's files.
type builder struct {
	dir, overlay string
	mutations    int
	zebu         string // the mutated binary, once it is built
}

// test is one test function. Each runs in a process of its own, which shows which mutations it
// reaches. So a mutation costs only the time of the tests that can notice it.
type test struct {
	dir, name string
	build     *builder
	took      time.Duration // without a mutation; 0 if it fails
	reaches   map[int]bool  // nothing, if it fails without a mutation
}

var errHangs = errors.New("it hangs")

func (b *builder) binary() string { return filepath.Join(b.dir, "t", "test") }

func (b *builder) compile(s suite) (tests []*test, err error) {
	const strip = "-ldflags=-s -w"
	if s.startsZebu() && b.zebu == "" {
		b.zebu = filepath.Join(b.dir, "zebu")
		_, err := output("go", "build", strip, "-overlay", b.overlay, "-o", b.zebu, "./cmd/zebu")
		if err != nil {
			return nil, err
		}
	}
	_, err = output("go", "test", "-c", "-vet=off", strip, "-overlay", b.overlay,
		"-o", b.binary(), "./"+s.dir)
	if err != nil {
		return nil, err
	}
	list := exec.Command(b.binary(), "-test.list=^(Test|Example|Fuzz)")
	list.Dir = s.dir
	names, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("list the tests of %s: %w", s.dir, err)
	}
	for name := range strings.FieldsSeq(string(names)) {
		tests = append(tests, &test{dir: s.dir, name: name, build: b})
	}
	return tests, nil
}

func (t *test) reachedFile() string { return filepath.Join(t.build.dir, "t", t.name+".reached") }

func (t *test) measure() error {
	// A process of another user appends to it too.
	err := errors.Join(os.WriteFile(t.reachedFile(), nil, 0o600), os.Chmod(t.reachedFile(), 0o666))
	if err != nil {
		return err
	}
	began := time.Now()
	reached, out, err := t.run(10*time.Minute, nil)
	if err != nil {
		fmt.Printf("%s %s fails without a mutation, and is left out: %v\n%s", t.dir, t.name, err, out)
		return nil
	}
	t.took, t.reaches = time.Since(began), reached
	return nil
}

// runMutated is a [runner].
func (t *test) runMutated(active []int) (map[int]bool, error) {
	reached, _, err := t.run(4*t.took+10*time.Second, active)
	return reached, err
}

func (t *test) run(limit time.Duration, active []int) (map[int]bool, []byte, error) {
	digits := bytes.Repeat([]byte("0"), t.build.mutations)
	for _, i := range active {
		digits[i] = '1'
	}
	if err := os.Truncate(t.reachedFile(), 0); err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, t.build.binary(), "-test.failfast", "-test.run=^"+t.name+"$")
	cmd.Dir = t.dir
	cmd.Env = append(os.Environ(),
		switches.ActiveVariable+"="+string(digits),
		switches.ReachedVariable+"="+t.reachedFile(),
		"ZEBU_BINARY="+t.build.zebu,
		"TMPDIR="+filepath.Dir(t.build.binary()))
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	if ctx.Err() != nil {
		err = errHangs
	}
	numbers, _ := os.ReadFile(t.reachedFile()) // if this fails, nothing counts as found
	reached := map[int]bool{}
	for text := range strings.FieldsSeq(string(numbers)) {
		if number, err := strconv.Atoi(text); err == nil {
			reached[number] = true
		}
	}
	return reached, out, err
}
