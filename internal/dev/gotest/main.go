// Command gotest runs the project's tests and prints the output of "go test". It also prints how
// long the tests take, which of them are running, and at the end which were skipped or have
// failed, and why.
//
//	gotest test             all tests in short mode
//	gotest rest             the tests that short mode skips, and further cases of others
//	gotest long             the tests that short mode skips or shortens, with all cases and rounds
//	gotest race PACKAGES    the packages in short mode with the race detector
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "gotest:", err)
		os.Exit(1)
	}
}

var errFailed = errors.New("tests failed")

func run(ctx context.Context, args []string, out io.Writer) error {
	if len(args) == 0 {
		return errors.New("expected test, rest, long or race")
	}
	var steps []step
	var err error
	var about time.Duration
	switch args[0] {
	case "test":
		steps, err = shortSteps(ctx)
		about = 8 * time.Minute
	case "rest":
		steps, err = longSteps(ctx, restLevel)
		about = 10 * time.Minute
	case "long":
		steps, err = longSteps(ctx, longLevel)
		about = 18 * time.Minute
	case "race":
		steps = []step{{packages: args[1:], args: []string{"-race", "-short"}, timeout: 15 * time.Minute}}
		about = 4 * time.Minute
	default:
		return fmt.Errorf("%q: expected test, rest, long or race", args[0])
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "%s: about %d minutes on two cores, and a few more the first time, to compile.\n",
		describe(steps), int(about.Minutes()))
	binary := ""
	if slices.ContainsFunc(steps, func(s step) bool { return s.startsServers }) {
		var cleanup func()
		if binary, cleanup, err = buildServer(ctx); err != nil {
			return err
		}
		defer cleanup()
	}
	r := newReporter(out)
	failed := false
	for _, s := range steps {
		ok, err := s.run(ctx, r, binary)
		if err != nil {
			return err
		}
		failed = failed || !ok
	}
	r.printSummary()
	if failed {
		return errFailed
	}
	return nil
}

// describe returns how many tests or packages the steps run.
func describe(steps []step) string {
	packages, tests := 0, 0
	for _, s := range steps {
		packages += len(s.packages)
		tests += len(s.tests)
	}
	if tests > 0 {
		return fmt.Sprintf("Running %d long tests", tests)
	}
	return fmt.Sprintf("Running the tests of %d packages", packages)
}

// buildServer builds the zebu binary that the tests start. Without it, each package would build its
// own.
func buildServer(ctx context.Context) (binary string, cleanup func(), err error) {
	dir, err := os.MkdirTemp("", "zebu-test-")
	if err != nil {
		return "", nil, err
	}
	binary = filepath.Join(dir, "zebu")
	cmd := exec.CommandContext(ctx, "go", "build", "-trimpath", "-o", binary, "./cmd/zebu")
	cmd.Env = append(cmd.Environ(), "CGO_ENABLED=0") // as "make build" does
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", nil, errors.Join(fmt.Errorf("build zebu: %w\n%s", err, out), os.RemoveAll(dir))
	}
	return binary, func() { _ = os.RemoveAll(dir) }, nil
}

// run runs a step and reports whether all tests passed.
func (s *step) run(ctx context.Context, r *reporter, binary string) (bool, error) {
	timeout := "-timeout=" + (s.timeout + setupTimeout).String()
	args := []string{"test", "-json", timeout}
	if s.module != "" {
		args = []string{"test", "-C=" + s.module, "-json", "-mod=mod", timeout}
	}
	args = append(args, s.args...)
	if len(s.tests) > 0 {
		args = append(args, "-run=^("+strings.Join(s.tests, "|")+")$")
	}
	cmd := exec.CommandContext(ctx, "go", slices.Concat(args, s.packages, s.testFlags)...)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.Stderr = os.Stderr
	if s.startsServers {
		cmd.Env = append(os.Environ(), "ZEBU_BINARY="+binary, "INTEROP_LEVEL="+s.level)
	}
	events, err := cmd.StdoutPipe()
	if err != nil {
		return false, err
	}
	if err := cmd.Start(); err != nil {
		return false, err
	}
	if err := r.read(events); err != nil {
		return false, errors.Join(err, cmd.Wait())
	}
	err = cmd.Wait()
	var exit *exec.ExitError
	if errors.As(err, &exit) && ctx.Err() == nil {
		return false, nil
	}
	return err == nil, err
}
