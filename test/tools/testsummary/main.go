// Command testsummary ends a run of the tests. From a file with the events of "go test -json", it
// prints the slowest tests, what skipped tests lack on this machine, and what ran at a timeout.
package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"zebu/test/harness/level"
)

const slowestShown = 5

func main() {
	log.SetFlags(0)
	if len(os.Args) != 2 {
		log.Fatal("usage: testsummary FILE")
	}
	file, err := os.Open(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	s, err := read(file)
	if err != nil {
		log.Fatal(err)
	}
	s.print(os.Stdout)
}

// event is a line of "go test -json".
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64 // in seconds
}

type summary struct {
	seconds  map[string]float64  // by test; of a test with subtests, the longest part
	lastLog  map[string]string   // by test and subtest
	lacking  map[string][]string // the skipped tests, by reason
	timedOut []string
}

func read(r io.Reader) (*summary, error) {
	s := &summary{
		seconds: map[string]float64{},
		lastLog: map[string]string{},
		lacking: map[string][]string{},
	}
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, 1<<20) // go test splits longer output into several events
	for lines.Scan() {
		var e event
		if json.Unmarshal(lines.Bytes(), &e) == nil { // a killed run may leave half a line
			s.add(e)
		}
	}
	return s, lines.Err()
}

var (
	logLine = regexp.MustCompile(`^\s+\S+\.go:\d+: (.*)`)
	// At a timeout, Go names the running tests only above the stacks of all goroutines.
	runningLine = regexp.MustCompile(`^\t\t(Test\S* \([0-9][0-9hms.]*\))\n`)
)

func (s *summary) add(e event) {
	pkg := strings.TrimPrefix(e.Package, "zebu/")
	name := pkg + " " + e.Test
	switch {
	case e.Action == "output":
		if found := logLine.FindStringSubmatch(e.Output); found != nil {
			s.lastLog[name] = found[1]
		} else if found := runningLine.FindStringSubmatch(e.Output); found != nil {
			s.timedOut = append(s.timedOut, pkg+" "+found[1])
		}
	case e.Test == "":
	case e.Action == "skip":
		// A test that lacks something says what. A case that does not apply has no message.
		reason := s.lastLog[name]
		if reason != "" && !strings.HasPrefix(reason, level.SkipPrefix) {
			s.lacking[reason] = append(s.lacking[reason], name)
		}
	case e.Action == "pass", e.Action == "fail":
		// The time of a test does not include that of its parallel subtests.
		test, _, _ := strings.Cut(e.Test, "/")
		s.seconds[pkg+" "+test] = max(s.seconds[pkg+" "+test], e.Elapsed)
	}
}

func (s *summary) print(w io.Writer) {
	tests := slices.SortedFunc(maps.Keys(s.seconds), func(a, b string) int {
		return cmp.Or(cmp.Compare(s.seconds[b], s.seconds[a]), cmp.Compare(a, b))
	})
	if len(tests) > 0 {
		fmt.Fprintln(w, "\nThe slowest tests:")
	}
	for _, test := range tests[:min(len(tests), slowestShown)] {
		fmt.Fprintf(w, "%7.1f s  %s\n", s.seconds[test], test)
	}
	if len(s.lacking) > 0 {
		fmt.Fprintln(w, "\nSkipped on this machine:")
	}
	for _, reason := range slices.Sorted(maps.Keys(s.lacking)) {
		skipped, more := s.lacking[reason], ""
		if len(skipped) > 1 {
			more = fmt.Sprintf(" and %d more", len(skipped)-1)
		}
		fmt.Fprintf(w, "  %s%s: %s\n", slices.Min(skipped), more, reason)
	}
	for _, test := range s.timedOut {
		fmt.Fprintln(w, "=== TIMEOUT:", test)
	}
}
