// Measure draws mechanical mutations, and reports for each which tests notice it. It runs in the
// root of the module:
//
//	go run ./internal/dev/mutant/measure [FLAGS] [NUMBER...]
//
// With numbers it tries only these mutations of the draw. A mutation that survives is no failure,
// because many change nothing that a user could see.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"zebu/internal/dev/mutant"
)

const (
	// mutated are the packages from which mutations are drawn.
	mutated = "zab election replica/internal/* replica server/internal/clients"
	// tested are the packages whose tests may notice a mutation, the fastest first.
	tested = mutated + " internal/dev/search admin internal/daemon server sim"
)

// options are the flags and arguments.
type options struct {
	seed     uint64
	count    int
	jobs     int
	from     string
	tests    string
	selected []string
}

// suite is the compiled tests of one package.
type suite struct {
	dir     string
	binary  string
	reached string        // see [mutant.ReachedVariable]
	limit   time.Duration // after which the tests seem to hang; see [suite.runMutated]
}

var errHangs = errors.New("the tests hang")

func main() {
	var o options
	flag.Uint64Var(&o.seed, "seed", 1, "selects the mutations")
	flag.IntVar(&o.count, "n", 100, "number of mutations")
	flag.IntVar(&o.jobs, "j", 3, "number of mutations to try at the same time")
	flag.StringVar(&o.from, "from", mutated, "the directories and files to draw from")
	flag.StringVar(&o.tests, "tests", tested, "the directories whose tests run")
	flag.Parse()
	o.selected = flag.Args()
	if err := run(o); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func (o *options) check() error {
	if o.count < 1 || o.count > mutant.MaxMutations {
		return fmt.Errorf("-n is %d, but must be from 1 to %d", o.count, mutant.MaxMutations)
	}
	if o.jobs < 1 {
		return fmt.Errorf("-j is %d, but must be at least 1", o.jobs)
	}
	for _, text := range o.selected {
		if number, err := strconv.Atoi(text); err != nil || number < 0 || number >= o.count {
			return fmt.Errorf("%q is not a number from 0 to %d", text, o.count-1)
		}
	}
	return nil
}

func run(o options) error {
	if err := o.check(); err != nil {
		return err
	}
	mutations, err := mutant.Draw(".", expand(o.from), o.seed, o.count)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "zebu-mutations")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	overlay, err := mutant.WriteMutations(".", dir, mutations)
	if err != nil {
		return err
	}
	var suites []*suite
	for i, pkg := range expand(o.tests) {
		s, err := prepare(pkg, overlay, filepath.Join(dir, strconv.Itoa(i)), o.jobs)
		if err != nil {
			return err
		}
		suites = append(suites, s)
	}
	tryAll(o, mutations, suites)
	return nil
}

// expand splits a list of paths. A path that ends in /* stands for the packages with tests in it.
func expand(list string) (paths []string) {
	for path := range strings.FieldsSeq(list) {
		if !strings.HasSuffix(path, "/*") {
			paths = append(paths, path)
			continue
		}
		tests, _ := filepath.Glob(path + "/*_test.go") // a wrong pattern matches nothing
		for _, file := range tests {
			paths = append(paths, filepath.Dir(file))
		}
	}
	return slices.Compact(paths)
}

// tryAll tries the selected mutations, and prints each result when it is known.
func tryAll(o options, mutations []mutant.Mutation, suites []*suite) {
	var running sync.WaitGroup
	var tried, found atomic.Int64
	slots := make(chan struct{}, o.jobs)
	for i, m := range mutations {
		number := strconv.Itoa(i)
		if len(o.selected) > 0 && !slices.Contains(o.selected, number) {
			continue
		}
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			result, isFound := try(number, suites)
			fmt.Printf("%3d %s:%d: %s: %s\n", i, m.File, m.Line, m.Change, result)
			tried.Add(1)
			if isFound {
				found.Add(1)
			}
		})
	}
	running.Wait()
	fmt.Printf("Found %d of %d mutations.\n", found.Load(), tried.Load())
}

// prepare compiles the tests of a package, and runs them without a mutation. That shows that they
// pass, how long they take, and which mutations they reach.
func prepare(pkg, overlay, dir string, jobs int) (*suite, error) {
	s := &suite{
		dir:     pkg,
		binary:  filepath.Join(dir, "test"),
		reached: filepath.Join(dir, "reached"),
	}
	if err := os.MkdirAll(s.reached, 0o700); err != nil {
		return nil, err
	}
	compile := exec.Command("go", "test", "-c", "-vet=off", "-overlay", overlay, "-o", s.binary)
	compile.Dir = pkg
	if out, err := compile.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("compile %s: %w\n%s", pkg, err, out)
	}
	began := time.Now()
	if out, err := s.run(time.Hour, mutant.ReachedVariable+"="+s.reached); err != nil {
		return nil, fmt.Errorf("%s fails without a mutation: %w\n%s", pkg, err, out)
	}
	// Other mutations are tried at the same time, and slow these tests down.
	s.limit = time.Duration(jobs+1)*time.Since(began) + 10*time.Second
	return s, nil
}

// run runs the tests with a further environment variable, until the first one fails.
func (s *suite) run(limit time.Duration, variable string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, s.binary, "-test.failfast")
	cmd.Dir = s.dir
	cmd.Env = append(os.Environ(), variable, "TMPDIR="+filepath.Dir(s.binary))
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	if ctx.Err() != nil {
		return out, errHangs
	}
	return out, err
}

// runMutated runs the tests with a mutation. Other programs may have slowed the machine down since
// the limit was measured. So a hang counts only if it also exceeds a limit that is measured anew.
func (s *suite) runMutated(number string) ([]byte, error) {
	active := mutant.ActiveVariable + "=" + number
	out, err := s.run(s.limit, active)
	if !errors.Is(err, errHangs) {
		return out, err
	}
	began := time.Now()
	_, _ = s.run(time.Hour, mutant.ActiveVariable+"=") // only its time matters
	return s.run(max(s.limit, 3*time.Since(began)), active)
}

// failureLine matches what a test binary prints if a test fails or panics.
var failureLine = regexp.MustCompile(`(?m)^(--- FAIL: \S+|panic: .{0,60}|fatal error: .*)`)

// try runs the suites that reach a mutation, until one of them fails.
func try(number string, suites []*suite) (result string, found bool) {
	result = "NOT REACHED"
	for _, s := range suites {
		if _, err := os.Stat(filepath.Join(s.reached, number)); err != nil {
			continue
		}
		result = "SURVIVES"
		out, err := s.runMutated(number)
		if err == nil {
			continue
		}
		if line := failureLine.Find(out); line != nil {
			return fmt.Sprintf("found by %s (%s)", s.dir, line), true
		}
		return fmt.Sprintf("found by %s (%v)", s.dir, err), true
	}
	return result, false
}
