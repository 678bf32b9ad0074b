// Package story runs tests that are text files with commands and their expected output.
//
// A line that starts with "> " is a command. Its output follows, up to an empty line, a comment (#)
// or the next command. With the test flag -update, the files are rewritten with the actual output.
package story

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "rewrite the expected output of stories and golden files")

// Run runs each file that matches pattern in its own subtest. For each file it calls begin, which
// returns a function that runs one command, split into words, and returns its output.
func Run(t *testing.T, pattern string, begin func(t *testing.T) func(words []string) string) {
	t.Helper()
	files, err := filepath.Glob(pattern)
	if err != nil || len(files) == 0 {
		t.Fatalf("no stories %s: %v", pattern, err)
	}
	for _, f := range files {
		base := filepath.Base(f)
		t.Run(strings.TrimSuffix(base, filepath.Ext(base)), func(t *testing.T) {
			runFile(t, f, begin(t))
		})
	}
}

func runFile(t *testing.T, file string, run func(words []string) string) {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	got := runCommands(t, string(text), run)
	if *update {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	want, have := strings.Split(string(text), "\n"), strings.Split(got, "\n")
	for i := range max(len(want), len(have)) {
		if i >= len(want) || i >= len(have) || want[i] != have[i] {
			t.Fatalf("%s:%d:\n got %q\nwant %q\n\nwhole output:\n%s", file, i+1,
				have[min(i, len(have)-1)], want[min(i, len(want)-1)], got)
		}
	}
}

// runCommands runs the commands of a story and returns the story with the actual output.
func runCommands(t *testing.T, text string, run func(words []string) string) string {
	var out strings.Builder
	command := false
	for line := range strings.Lines(text) {
		c, ok := strings.CutPrefix(strings.TrimSpace(line), "> ")
		switch {
		case ok:
			command = true
			out.WriteString(line)
			out.WriteString(run(strings.Fields(c)))
		case strings.TrimSpace(line) == "" || strings.HasPrefix(line, "#"):
			command = false
			out.WriteString(line)
		case !command:
			t.Fatalf("output without a command: %q", line)
		}
	}
	return out.String()
}
