package lint

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

var (
	pathInText  = regexp.MustCompile("`([a-z]+/[a-z_/]+(?:\\.go)?)`")
	stepOfWrite = regexp.MustCompile("(?m)^\\| \\d+ \\| `(\\w+\\.\\w+)` \\| `(.*?)`")
)

// TestArchitectureIsCurrent checks that the files, packages and functions exist to which
// ARCHITECTURE.md sends the reader.
func TestArchitectureIsCurrent(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(root, "ARCHITECTURE.md"))
	if err != nil {
		t.Fatal(err)
	}
	for _, match := range pathInText.FindAllStringSubmatch(string(text), -1) {
		if _, err := os.Stat(filepath.Join(root, match[1])); err != nil {
			t.Error(err)
		}
	}
	steps := stepOfWrite.FindAllStringSubmatch(string(text), -1)
	if len(steps) != 10 {
		t.Fatalf("%d steps of a write found", len(steps))
	}
	for _, step := range steps {
		function, file := step[1], step[2]
		sizes := map[string]int{}
		measure(t, filepath.Join(root, file), sizes)
		if sizes[file+" "+function] == 0 {
			t.Errorf("%s has no function %s", file, function)
		}
	}
}
