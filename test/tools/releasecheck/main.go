//go:build unix

// Command releasecheck runs targets of the Makefile, and ends with a table.
//
//	releasecheck [-dir DIRECTORY] [-make PROGRAM] [-jobs N] [-computing LIST] TARGET...
//
// The targets start in the given order, N at a time. Those that only compute run beside them, one
// at a time and with a low priority, and get the CPU time that the others leave while they wait.
//
// The directory gets the log of each target, and a record of each that has passed. A later run on
// the same source, with the same settings, runs only the others.
package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"text/tabwriter"
	"time"
)

func main() {
	log.SetFlags(0)
	r := runner{out: os.Stdout}
	flag.StringVar(&r.dir, "dir", "bin/release-check", "directory for the logs and records")
	flag.StringVar(&r.make, "make", "make", "program that runs a target")
	flag.StringVar(&r.computing, "computing", "", "those of the targets that only compute")
	flag.IntVar(&r.jobs, "jobs", 1, "how many of the other targets run at once")
	flag.Parse()
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // nohup must keep its effect
		signals = append(signals, syscall.SIGHUP)
	}
	ctx, stop := signal.NotifyContext(context.Background(), signals...)
	err := r.run(ctx, flag.Args())
	stop()
	if err != nil {
		log.Fatal(err)
	}
}

type runner struct {
	out       io.Writer
	dir, make string
	root      string // of the source; "" for the current directory

	computing string // a list of targets, separated by spaces
	jobs      int

	outMu sync.Mutex // guards out while targets run
}

func (r *runner) computes(target string) bool {
	return slices.Contains(strings.Fields(r.computing), target)
}

type outcome string

const (
	passed      outcome = "passed"
	failed      outcome = "FAILED"
	incomplete  outcome = "INCOMPLETE" // the target says that it has left something out
	interrupted outcome = "INTERRUPTED"
	notRun      outcome = "NOT RUN"
)

// leftOut begins the line in which a target says what it could not do on this machine.
const leftOut = "*** LEFT OUT: "

type result struct {
	Source  string
	Recipe  string
	Outcome outcome
	Took    time.Duration
	note    string
}

func (r *runner) run(ctx context.Context, targets []string) error {
	if len(targets) == 0 {
		return errors.New("no targets")
	}
	if err := os.MkdirAll(r.dir, 0o755); err != nil {
		return err
	}
	source, err := r.source()
	if err != nil {
		return err
	}
	start := time.Now()
	results := r.checkAll(ctx, targets, source)
	var rows bytes.Buffer
	open := 0
	for i, target := range targets {
		got := results[i]
		if got.Outcome != passed {
			open++
		}
		took := got.Took.Round(time.Second)
		fmt.Fprintf(&rows, "%s\t%s\t%v\t%s\n", target, got.Outcome, took, got.note)
	}
	table := tabwriter.NewWriter(r.out, 0, 0, 2, ' ', 0)
	fmt.Fprintf(table, "\nSource: %s\n\nTARGET\tRESULT\tTIME\tNOTE\n%s", source, &rows)
	if err := table.Flush(); err != nil {
		return err
	}
	fmt.Fprintf(r.out, "\nThis run took %v.\n", time.Since(start).Round(time.Second))
	if open > 0 {
		return fmt.Errorf("%d of %d targets have not passed; the next run continues with them",
			open, len(targets))
	}
	return nil
}

// checkAll returns the result of each target.
func (r *runner) checkAll(ctx context.Context, targets []string, source string) []result {
	results := make([]result, len(targets))
	computing, waiting := make(chan int, len(targets)), make(chan int, len(targets))
	for i, target := range targets {
		if r.computes(target) {
			computing <- i
		} else {
			waiting <- i
		}
	}
	close(computing)
	close(waiting)
	inTurn := func(indexes <-chan int) {
		for i := range indexes {
			results[i] = r.check(ctx, targets[i], source)
		}
	}
	var workers sync.WaitGroup
	workers.Go(func() { inTurn(computing) })
	for range max(r.jobs, 1) {
		workers.Go(func() { inTurn(waiting) })
	}
	workers.Wait()
	return results
}

// source names the commit, and the changes to it.
func (r *runner) source() (string, error) {
	git := func(args ...string) ([]byte, error) {
		cmd := exec.Command("git", args...)
		cmd.Dir, cmd.Stderr = r.root, os.Stderr
		return cmd.Output()
	}
	commit, err1 := git("rev-parse", "--short=12", "HEAD")
	changes, err2 := git("diff", "--binary", "HEAD")
	untracked, err3 := git("ls-files", "-z", "--others", "--exclude-standard")
	if err := errors.Join(err1, err2, err3); err != nil {
		return "", fmt.Errorf("ask git for the source: %w", err)
	}
	isNUL := func(c rune) bool { return c == 0 }
	for name := range strings.FieldsFuncSeq(string(untracked), isNUL) {
		text, _ := os.ReadFile(filepath.Join(r.root, name)) // of a link, the name is enough
		changes = fmt.Appendf(changes, "%q %x\n", name, sha256.Sum256(text))
	}
	if len(changes) == 0 {
		return string(bytes.TrimSpace(commit)), nil
	}
	return fmt.Sprintf("%s with changes %.4x", bytes.TrimSpace(commit), sha256.Sum256(changes)), nil
}

// recipe returns the commands of a target. They contain each variable that has an effect on it,
// such as SEEDS or MINUTES, and no other.
func (r *runner) recipe(target string) (string, error) {
	cmd := exec.Command(r.make, "--dry-run", "--no-print-directory", target)
	cmd.Dir, cmd.Stderr = r.root, os.Stderr
	commands, err := cmd.Output()
	return string(commands), err
}

// check runs a target, unless it has passed on this source with the same commands.
func (r *runner) check(ctx context.Context, target, source string) result {
	recipe, err := r.recipe(target)
	if err != nil {
		return result{Outcome: failed, note: fmt.Sprintf("ask make for the commands: %v", err)}
	}
	record := filepath.Join(r.dir, target+".json")
	var got result
	text, _ := os.ReadFile(record) // without a whole record, the target runs again
	err = json.Unmarshal(text, &got)
	if err == nil && got.Source == source && got.Recipe == recipe && got.Outcome == passed {
		got.note = "in an earlier run"
		return got
	}
	if ctx.Err() != nil {
		return result{Outcome: notRun}
	}
	start := time.Now()
	got = result{Source: source, Recipe: recipe}
	got.Outcome, got.note = r.makeTarget(ctx, target)
	got.Took = time.Since(start)
	if now, err := r.source(); got.Outcome == passed && (err != nil || now != source) {
		got.Outcome, got.note = incomplete, "the source has changed meanwhile"
	}
	text, _ = json.Marshal(got) // strings and numbers
	if err := os.WriteFile(record, text, 0o644); err != nil {
		got.Outcome, got.note = failed, err.Error()
	}
	return got
}

func (r *runner) makeTarget(ctx context.Context, target string) (_ outcome, note string) {
	name := filepath.Join(r.dir, target+".log")
	r.outMu.Lock()
	fmt.Fprintf(r.out, "%s make %s > %s\n", time.Now().Format(time.TimeOnly), target, name)
	r.outMu.Unlock()
	file, err := os.Create(name)
	if err != nil {
		return failed, err.Error()
	}
	defer file.Close()
	cmd := exec.CommandContext(ctx, r.make, target)
	if r.computes(target) {
		cmd = exec.CommandContext(ctx, "nice", "-n", "10", r.make, target)
	}
	cmd.Dir, cmd.Stdout, cmd.Stderr = r.root, file, file
	cmd.Env = append(os.Environ(), "CI=true") // a test whose peer is missing must not be skipped
	// make passes a signal only to its own children, so tests would outlive an interruption.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	if err := cmd.Run(); ctx.Err() != nil {
		return interrupted, name
	} else if err != nil {
		return failed, fmt.Sprintf("%v; see %s", err, name)
	}
	text, err := os.ReadFile(name)
	if err != nil {
		return failed, err.Error()
	}
	for line := range strings.Lines(string(text)) {
		if what, ok := strings.CutPrefix(line, leftOut); ok {
			return incomplete, strings.TrimSpace(what)
		}
	}
	return passed, ""
}
