package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

// benchmark describes one section of results: what is measured, and how it is shown.
type benchmark struct {
	title  string
	limit  time.Duration // for all trials together; 0 for none
	trials []runnable
	body   []block
	// summary writes [section.summary].
	summary []block
	// mustComplete makes the benchmark fail if a trial has gone on after a failure.
	mustComplete bool
}

// runnable is a [trial] with any type of servers.
type runnable interface {
	run(context.Context, *runner) error
}

// runner runs the benchmarks of one command.
type runner struct {
	sharedFlags
	only     []string // the parts to run; all if empty
	profiles string   // the directory for CPU profiles of zebu; "" for none

	command          string
	tempDir          string // has the data of all servers
	stdout, progress io.Writer
	results          *results // of the current benchmark
}

// newCommand returns a command whose function measure calls [runner.run].
func (r *runner) newCommand(
	name, short string, measure func(context.Context) error,
) *cobra.Command {
	run := func(cmd *cobra.Command, _ []string) (err error) {
		r.command, r.stdout, r.progress = name, cmd.OutOrStdout(), cmd.ErrOrStderr()
		if r.profiles != "" {
			if err := os.MkdirAll(r.profiles, 0o755); err != nil {
				return err
			}
		}
		if r.tempDir, err = os.MkdirTemp(r.dir, "zebu-bench-"); err != nil {
			return err
		}
		defer os.RemoveAll(r.tempDir)
		return measure(cmd.Context())
	}
	return &cobra.Command{Use: name, Short: short, Args: cobra.NoArgs, RunE: run}
}

// run runs the trials of a benchmark, and publishes its section.
func (r *runner) run(ctx context.Context, b benchmark) error {
	ctx, cancel := withLimit(ctx, b.limit)
	defer cancel()
	r.results = newResults()
	begin := time.Now()
	for _, t := range b.trials {
		if err := t.run(ctx, r); err != nil {
			return err
		}
	}
	fmt.Fprintf(r.progress, "took %v\n", time.Since(begin).Round(time.Second))
	failures := r.results.failures
	if len(failures) > 0 && r.results.isEmpty() {
		return fmt.Errorf("nothing was measured: %s", strings.Join(failures, "; "))
	}
	s, page := section{text: r.section(b), summary: r.summary(b)}, r.out
	// The pages take only rows, so they would not name a failure.
	withheld := len(failures) > 0 && isCopyOfPages(page)
	if withheld {
		page = ""
	}
	if err := s.publish(r.stdout, page); err != nil {
		return err
	}
	if len(failures) > 0 && (b.mustComplete || withheld) {
		return fmt.Errorf("not measured: %s", strings.Join(failures, "; "))
	}
	return nil
}

func (r *runner) section(b benchmark) string {
	out := newSection(b.title, r.command, r.tempDir)
	for _, write := range b.body {
		write(out, r.results)
	}
	for _, failure := range r.results.failures {
		fmt.Fprintf(out, "\nIncomplete: %s.\n", failure)
	}
	return out.String()
}

func (r *runner) summary(b benchmark) string {
	var out strings.Builder
	for _, write := range b.summary {
		write(&out, r.results)
	}
	return out.String()
}

// wants reports whether --only selects a part.
func (r *runner) wants(part string) bool {
	return len(r.only) == 0 || slices.Contains(r.only, part)
}

// checkOnly returns an error if --only has a name that is not one of parts.
func (r *runner) checkOnly(parts []string) error {
	for _, name := range r.only {
		if !slices.Contains(parts, name) {
			return fmt.Errorf("--only: unknown part %q, expected one of %q", name, parts)
		}
	}
	return nil
}

// withLimit is like [context.WithTimeout], but 0 means no limit.
func withLimit(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	if limit == 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, limit)
}
