package suites

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// goSuite describes the tests of a package of another project.
type goSuite struct {
	versions    string // the directory of a module that requires the project
	module, pkg string
	tags        string
	edits       []sourceEdit
}

// sourceEdit replaces a regular expression in some files of a copy of the project.
type sourceEdit struct{ files, pattern, replacement string }

// compile returns the test program, and the directory in which it must run. It keeps the program in
// the cache, under a name that depends on the versions and the edits.
func (s goSuite) compile(t *testing.T) (program, dir string) {
	t.Helper()
	s.goCommand(t, "mod", "download", s.module)
	source := s.goCommand(t, "list", "-m", "-f={{.Dir}}", s.module)
	cache, err := peers.CacheDir()
	require.NoError(t, err)
	mod := readSource(t, filepath.Join(s.versions, "go.mod"))
	sum := sha256.Sum256(fmt.Append(nil, mod, runtime.Version(), s))
	program, dir = filepath.Join(cache, fmt.Sprintf("%s-%x", filepath.Base(s.pkg), sum[:6])), filepath.Join(source, s.pkg)
	if _, err := os.Stat(program); err == nil {
		return program, dir
	}
	tmp, built := t.TempDir(), fmt.Sprintf("%s-%d", program, os.Getpid())
	modfile := filepath.Join(tmp, "go.mod")
	writeSource(t, modfile, fmt.Sprintf("%s\nreplace %s => %q\n", mod, s.module, s.editedCopy(t, source)))
	writeSource(t, filepath.Join(tmp, "go.sum"), readSource(t, filepath.Join(s.versions, "go.sum")))
	s.goCommand(t, "test", "-c", "-vet=off", "-tags="+s.tags, "-ldflags=-s -w", "-modfile="+modfile,
		"-o", built, s.module+"/"+s.pkg)
	require.NoError(t, os.Rename(built, program))
	return program, dir
}

func (s goSuite) editedCopy(t *testing.T, source string) string {
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS(source)))
	for _, edit := range s.edits {
		files, err := filepath.Glob(filepath.Join(dir, edit.files))
		require.NotEmpty(t, files, "no files %s: %v", edit.files, err)
		for _, f := range files {
			writeSource(t, f, regexp.MustCompile(edit.pattern).ReplaceAllString(readSource(t, f), edit.replacement))
		}
	}
	return dir
}

func (s goSuite) goCommand(t *testing.T, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", args...)
	var stderr strings.Builder
	cmd.Dir, cmd.Stderr = s.versions, &stderr
	out, err := cmd.Output()
	if err != nil {
		peertest.RequirePeer(t, &peers.Missing{What: "the tests of " + s.module, Why: fmt.Sprintf("%v\n%s", err, &stderr)})
	}
	return strings.TrimSpace(string(out))
}

func readSource(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(text)
}

func writeSource(t *testing.T, path, text string) {
	t.Helper()
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
}

// goFailures returns the lines of a test program's output that describe failures.
func goFailures(out string) string {
	const pattern = `(?m)^\s*--- (FAIL|SKIP).*|^panic.*|^\s+Error(:| Trace:).*|^\s+(expected|actual) *:.*` +
		`|^.*(desc = |have leaked|TempDir ).*`
	lines := regexp.MustCompile(pattern).FindAllString(out, -1)
	return strings.Join(lines[max(0, len(lines)-80):], "\n")
}
