// Measure draws mechanical mutations, and reports for each which tests notice it. It runs in the
// root of the module:
//
//	go run ./internal/dev/mutant/measure [-seed N] [-n COUNT] [NUMBER...]
//
// With numbers it tries only these mutations of the draw. A mutation that survives is no failure,
// because many change nothing that a user could see.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"time"

	"zebu/internal/dev/mutant"
)

// mutated are the packages from which mutations are drawn.
var mutated = []string{"zab", "election", "replica", "server/internal/clients"}

// tested are the packages whose tests may notice a mutation, the fastest first.
var tested = slices.Concat(mutated, []string{"internal/dev/search", "sim", "server"})

// suite is the compiled tests of one package.
type suite struct {
	dir     string
	binary  string
	reached string        // see [mutant.ReachedVariable]
	limit   time.Duration // after which the tests count as hanging
}

func main() {
	seed := flag.Uint64("seed", 1, "selects the mutations")
	count := flag.Int("n", 100, "number of mutations")
	flag.Parse()
	if err := run(*seed, *count, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(seed uint64, count int, selected []string) error {
	if count < 1 || count > mutant.MaxMutations {
		return fmt.Errorf("-n is %d, but must be from 1 to %d", count, mutant.MaxMutations)
	}
	for _, text := range selected {
		if number, err := strconv.Atoi(text); err != nil || number < 0 || number >= count {
			return fmt.Errorf("%q is not a number from 0 to %d", text, count-1)
		}
	}
	mutations, err := mutant.Draw(".", mutated, seed, count)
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
	for i, pkg := range tested {
		s, err := prepare(pkg, overlay, filepath.Join(dir, strconv.Itoa(i)))
		if err != nil {
			return err
		}
		suites = append(suites, s)
	}
	tried, found := 0, 0
	for i, m := range mutations {
		number := strconv.Itoa(i)
		if len(selected) > 0 && !slices.Contains(selected, number) {
			continue
		}
		result, isFound := try(number, suites)
		fmt.Printf("%3d %s:%d: %s: %s\n", i, m.File, m.Line, m.Change, result)
		tried++
		if isFound {
			found++
		}
	}
	fmt.Printf("Found %d of %d mutations.\n", found, tried)
	return nil
}

// prepare compiles the tests of a package, and runs them without a mutation. That shows that they
// pass, how long they take, and which mutations they reach.
func prepare(pkg, overlay, dir string) (*suite, error) {
	s := &suite{
		dir:     pkg,
		binary:  filepath.Join(dir, "test"),
		reached: filepath.Join(dir, "reached"),
		limit:   time.Hour,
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
	if out, err := s.run(mutant.ReachedVariable + "=" + s.reached); err != nil {
		return nil, fmt.Errorf("%s fails without a mutation: %w\n%s", pkg, err, out)
	}
	s.limit = 3*time.Since(began) + 30*time.Second
	return s, nil
}

// run runs the tests with a further environment variable, until the first one fails.
func (s *suite) run(variable string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), s.limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, s.binary, "-test.failfast")
	cmd.Dir = s.dir
	cmd.Env = append(os.Environ(), variable, "TMPDIR="+filepath.Dir(s.binary))
	cmd.WaitDelay = time.Second
	return cmd.CombinedOutput()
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
		out, err := s.run(mutant.ActiveVariable + "=" + number)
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
