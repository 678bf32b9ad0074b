package tooltest

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// Golden compares output with a file in testdata.
func Golden(t *testing.T, name, got string) {
	t.Helper()
	GoldenFile(t, filepath.Join("testdata", name), got)
}

// GoldenFile compares output with a file. If they differ, it shows only the part that does.
func GoldenFile(t *testing.T, path, got string) {
	t.Helper()
	if *update {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("%s is out of date; rewrite it with go test -run '%s' -update in this package\n%s",
			path, t.Name(), difference(string(want), got))
	}
}

// difference shows the lines between the common beginning and the common end of two texts.
func difference(want, got string) string {
	const maxLines = 20
	a, b := strings.Split(want, "\n"), strings.Split(got, "\n")
	first := 1
	for ; len(a) > 0 && len(b) > 0 && a[0] == b[0]; first++ {
		a, b = a[1:], b[1:]
	}
	for len(a) > 0 && len(b) > 0 && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	text := fmt.Sprintf("from line %d:\n", first)
	for i, lines := range [][]string{a, b} {
		for _, line := range lines[:min(len(lines), maxLines)] {
			text += fmt.Sprintf("%c %s\n", "-+"[i], line)
		}
		if len(lines) > maxLines {
			text += fmt.Sprintf("and %d more lines\n", len(lines)-maxLines)
		}
	}
	return text
}
