package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

// event is a line of "go test -json"; see "go doc test2json".
type event struct {
	Action, Package, ImportPath, Test, Output string
}

// test identifies a test. Name is "" for output of the whole package.
type test struct{ Package, Name string }

// progressInterval is the time without results after which a reporter prints which test is running.
const progressInterval = 20 * time.Second

// reporter prints the output of packages and of failed tests. It stores the output of a test until
// the test has ended.
type reporter struct {
	out     io.Writer
	start   time.Time
	output  map[test][]string
	running map[test]time.Time // tests that have started, without subtests
	skipped map[string][]test  // by reason
	long    int                // number of tests that short mode skips
	failed  []failure
}

// failure is a failed test with its last messages. The summary repeats them, because the logs of
// servers can follow them for hundreds of lines.
type failure struct {
	test
	messages []string
}

func newReporter(out io.Writer) *reporter {
	return &reporter{
		out: out, start: time.Now(),
		output: map[test][]string{}, running: map[test]time.Time{}, skipped: map[string][]test{},
	}
}

// read processes the output of "go test -json".
func (r *reporter) read(events io.Reader) error {
	lines := make(chan []byte)
	var readErr error
	go func() {
		defer close(lines)
		for buffered := bufio.NewReader(events); ; {
			line, err := buffered.ReadBytes('\n')
			if err != nil {
				if !errors.Is(err, io.EOF) {
					readErr = err
				}
				return
			}
			lines <- line
		}
	}()
	progress := time.NewTicker(progressInterval)
	defer progress.Stop()
	for {
		select {
		case line, ok := <-lines:
			if !ok {
				return readErr
			}
			if r.handleLine(line) {
				progress.Reset(progressInterval)
			}
		case now := <-progress.C:
			r.printProgress(now)
		}
	}
}

// handleLine processes one line and reports whether a package has ended.
func (r *reporter) handleLine(line []byte) bool {
	var e event
	if json.Unmarshal(line, &e) != nil {
		fmt.Fprintf(r.out, "%s", line) // go test prints some errors as plain text
		return false
	}
	r.handleEvent(e)
	return e.Test == "" && (e.Action == "pass" || e.Action == "fail" || e.Action == "skip")
}

// printProgress prints the test that has been running longest.
func (r *reporter) printProgress(now time.Time) {
	var longest test
	since := now
	for t, started := range r.running {
		if started.Before(since) {
			longest, since = t, started
		}
	}
	passed := now.Sub(r.start).Round(time.Second)
	if longest.Name == "" {
		fmt.Fprintf(r.out, "... %v: compiling\n", passed)
		return
	}
	others := ""
	if n := len(r.running) - 1; n > 0 {
		others = fmt.Sprintf(" and %d others", n)
	}
	fmt.Fprintf(r.out, "... %v: running %s of %s%s\n", passed, longest.Name, longest.Package, others)
}

func (r *reporter) handleEvent(e event) {
	t := test{e.Package, e.Test}
	switch e.Action {
	case "run":
		if !strings.Contains(e.Test, "/") {
			r.running[t] = time.Now()
		}
	case "build-output":
		fmt.Fprint(r.out, e.Output)
	case "output":
		if e.Test == "" && e.Output == "PASS\n" {
			return
		}
		r.output[t] = append(r.output[t], e.Output)
	case "pass":
		r.finish(t, e.Test == "")
	case "fail":
		if e.Test == "" {
			r.printUnfinished(e.Package)
		} else {
			r.failed = append(r.failed, failure{t, lastMessages(r.output[t])})
		}
		r.finish(t, true)
	case "skip":
		if e.Test != "" {
			why := skipReason(r.output[t])
			if strings.HasPrefix(why, "not in short mode") {
				r.long++
			} else {
				r.skipped[why] = append(r.skipped[why], t)
			}
		}
		r.finish(t, e.Test == "")
	}
}

// printUnfinished prints the output of tests that were still running when their package failed. One
// of them may have ended the process.
func (r *reporter) printUnfinished(pkg string) {
	var left []test
	for t := range r.output {
		if t.Package == pkg && t.Name != "" {
			left = append(left, t)
		}
	}
	slices.SortFunc(left, func(a, b test) int { return strings.Compare(a.Name, b.Name) })
	for _, t := range left {
		r.finish(t, true)
	}
}

// finish removes a test and its output. If show is set, it prints the output first.
func (r *reporter) finish(t test, show bool) {
	if show {
		fmt.Fprint(r.out, strings.Join(r.output[t], ""))
	}
	delete(r.output, t)
	delete(r.running, t)
}

// skipReason returns the text that a test passed to Skip: the last line that go test did not write
// itself.
func skipReason(output []string) string {
	for _, line := range slices.Backward(output) {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "=== ") || strings.HasPrefix(line, "--- ") {
			continue
		}
		if file, text, ok := strings.Cut(line, ": "); ok && strings.Contains(file, ".go:") {
			return text
		}
		return line
	}
	return "no reason given"
}

// messageStart matches the first line of a message from Log, Error or Fatal.
var messageStart = regexp.MustCompile(`^\s+\S+\.go:\d+: `)

// lastMessages returns the first lines of the last ten messages of a test.
func lastMessages(output []string) (messages []string) {
	for _, line := range output {
		if messageStart.MatchString(line) {
			messages = append(messages, strings.TrimSpace(line))
		}
	}
	return messages[max(0, len(messages)-10):]
}

// printSummary prints the skipped tests by reason, and then the failed tests.
func (r *reporter) printSummary() {
	r.printSkipped()
	if len(r.failed) > 0 {
		fmt.Fprintln(r.out, "\n*** FAILED:")
	}
	for _, f := range r.failed {
		fmt.Fprintf(r.out, "***   %s %s\n", f.Package, f.Name)
		for _, message := range f.messages {
			fmt.Fprintf(r.out, "***       %s\n", message)
		}
	}
}

func (r *reporter) printSkipped() {
	if r.long > 0 {
		fmt.Fprintf(r.out, "\n%d long tests were skipped: make test-all runs them.\n", r.long)
	}
	if len(r.skipped) == 0 {
		return
	}
	fmt.Fprintln(r.out, "\n*** LEFT OUT:")
	for _, why := range slices.Sorted(maps.Keys(r.skipped)) {
		fmt.Fprintf(r.out, "***   %s\n", why)
		for _, t := range r.skipped[why] {
			fmt.Fprintf(r.out, "***       %s %s\n", t.Package, t.Name)
		}
	}
}
