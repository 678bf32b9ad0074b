package zebutest

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"zebu/internal/dev/level"
)

const page = "../docs/zebutest.md"

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// codeBlocks returns the blocks of the page that begin with prefix.
func codeBlocks(t *testing.T, prefix string) (blocks []string) {
	t.Helper()
	pattern := regexp.MustCompile("(?s)```[a-z]*\n(.*?)```")
	for _, match := range pattern.FindAllStringSubmatch(read(t, page), -1) {
		if strings.HasPrefix(match[1], prefix) {
			blocks = append(blocks, match[1])
		}
	}
	if len(blocks) == 0 {
		t.Fatalf("%s has no code that begins with %q", page, prefix)
	}
	return blocks
}

func TestPageShowsTheExamples(t *testing.T) {
	text := read(t, page)
	examples := regexp.MustCompile(`(?ms)^func .*?^}`).FindAllString(read(t, "example_test.go"), -1)
	if n := strings.Count(text, "\nfunc "); n != len(examples) {
		t.Errorf("the page has %d functions, and example_test.go has %d", n, len(examples))
	}
	for _, example := range examples {
		if !strings.Contains(text, example) {
			t.Errorf("the page lacks:\n%s", example)
		}
	}
	for key, value := range defaults {
		if !strings.Contains(text, "`"+key+"="+value+"`") {
			t.Errorf("the page lacks the default %s=%s", key, value)
		}
	}
	if regexp.MustCompile(`(?m)^replace\b`).MatchString(read(t, "../go.mod")) {
		t.Error("go.mod has a replace line, which other modules must repeat: say so on the page")
	}
}

// TestFromAnotherModule makes a module of the page's lines for go.mod and its first example.
func TestFromAnotherModule(t *testing.T) {
	level.NeedLong(t) // it compiles zebu again
	root, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	lines := strings.Replace(codeBlocks(t, "require")[0], "../zebu", `"`+root+`"`, 1)
	for name, text := range map[string]string{
		"go.mod":      "module example.com/app\n\ngo 1.26.0\n\n" + lines,
		"go.sum":      read(t, "../go.sum"),
		"app_test.go": codeBlocks(t, "package")[0],
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	// -mod=mod completes go.mod like 'go mod tidy', but needs only the modules that zebu needs.
	test := exec.CommandContext(t.Context(), "go", "test", "-mod=mod", "-v", ".")
	test.Dir = dir
	test.Env = append(os.Environ(), "GOWORK=off")
	if out, err := test.CombinedOutput(); err != nil || !strings.Contains(string(out), "--- PASS") {
		t.Errorf("%v\n%s", err, out)
	}
}
