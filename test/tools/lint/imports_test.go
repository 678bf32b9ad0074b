package lint

import (
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// cores are the packages without I/O, clock, goroutines, locks or randomness, with the packages of
// this module that each may import.
var cores = map[string][]string{
	"quorum":   {"zebu/proto"},
	"election": {"zebu/proto", "zebu/quorum"},
	"zab":      {"zebu/proto", "zebu/quorum"},
	"znode":    {"zebu/proto", "zebu/quorum", "zebu/proto/adminaction"},
	"session":  {"zebu/proto"},
	"watch":    {"zebu/proto"},
	"mvcc":     {"zebu/proto"},
	"replica": {
		"zebu/proto", "zebu/proto/adminaction", "zebu/quorum", "zebu/quorum/recovery",
		"zebu/election", "zebu/zab", "zebu/znode", "zebu/session", "zebu/watch", "zebu/mvcc",
	},

	"proto/adminaction": {"zebu/proto"},
	"quorum/recovery":   {"zebu/proto", "zebu/quorum"},

	"lab/internal/paxos": {},
	"lab/internal/pbft":  {},
}

// libraries are the other modules that a core may import. They contain only data structures and
// messages.
var libraries = map[string][]string{
	"mvcc":    {"github.com/tidwall/btree", "go.etcd.io/etcd/api/v3/", "google.golang.org/grpc/codes", "google.golang.org/grpc/status"},
	"replica": {"go.etcd.io/etcd/api/v3/"},
}

// forbiddenInCores are the packages of the standard library that a core must not import.
var forbiddenInCores = []string{"net", "os", "time", "sync", "sync/atomic", "math/rand", "math/rand/v2", "crypto/rand", "io/fs", "log", "log/slog", "context", "syscall"}

// TestCoresArePure checks the imports of the cores and of their parts, except in tests.
func TestCoresArePure(t *testing.T) {
	for name, allowed := range cores {
		files, err := filepath.Glob(filepath.Join(root, name, "*.go"))
		require.NoError(t, err, "the core %s has no files", name)
		require.NotEmpty(t, files, "the core %s has no files", name)
		parts, _ := filepath.Glob(filepath.Join(root, name, "internal", "*", "*.go"))
		for _, path := range append(files, parts...) {
			if strings.HasSuffix(path, "_test.go") {
				continue
			}
			for _, imported := range importsOf(t, path) {
				ours := strings.HasPrefix(imported, "zebu/")
				switch {
				case strings.HasPrefix(imported, "zebu/"+name+"/internal/"):
					continue
				case slices.Contains(forbiddenInCores, imported):
					t.Errorf("%s imports %s: a pure core must not", path, imported)
				case ours && !slices.Contains(allowed, imported):
					t.Errorf("%s imports %s: %s may import only %v of this module", path, imported, name, allowed)
				case slices.ContainsFunc(libraries[name], func(l string) bool { return strings.HasPrefix(imported, l) }):
				case !ours && strings.Contains(strings.Split(imported, "/")[0], "."):
					t.Errorf("%s imports %s: a pure core may import only the standard library and the modules listed in libraries", path, imported)
				}
			}
		}
	}
}

// layers has the top-level directories from the bottom up. ARCHITECTURE.md shows the same.
var layers = [][]string{
	{"proto", "recipes"},
	{"quorum", "zab", "election", "znode", "session", "watch", "mvcc"},
	{"replica", "internal"},
	{"transport", "conf", "zktls"},
	{"storage"},
	{"server", "lab"},
	{"cmd", "zebutest"},
	{"test", "bench", "dist", "examples"},
}

// frontEnds are the packages below server that use it. It imports none of them.
var frontEnds = []string{
	"server/admin", "server/console", "server/daemon", "server/discovery", "server/gateway",
}

// TestImportsPointDown checks that every package has a layer, and that its imports are allowed.
// Tests, and the packages whose names end in "test" and that help them, may import anything.
func TestImportsPointDown(t *testing.T) {
	for _, path := range goFiles(t) {
		rel, err := filepath.Rel(root, path)
		require.NoError(t, err)
		dir := filepath.ToSlash(filepath.Dir(rel))
		if layerOf(dir) < 0 {
			t.Errorf("%s is in no layer: move it into one of the top-level directories", dir)
			continue
		}
		helpsTests := strings.HasSuffix(dir, "test") && dir != "zebutest"
		if helpsTests || strings.HasSuffix(path, "_test.go") {
			continue
		}
		for _, imported := range importsOf(t, path) {
			local, isOurs := strings.CutPrefix(imported, "zebu/")
			if problem := importProblem(dir, local); isOurs && problem != "" {
				t.Errorf("%s imports %s: %s", rel, imported, problem)
			}
		}
	}
}

func TestWrongImportsAreFound(t *testing.T) {
	for _, wrong := range [][2]string{
		{"storage/backup", "server/httpaccess"},
		{"internal/sys/vfs", "conf"},
		{"zebutest", "test/harness/wait"},
		{"server", "server/gateway"},
		{"server/internal/clients", "server/admin"},
		{"recipes", "proto"},
	} {
		assert.NotEmpty(t, importProblem(wrong[0], wrong[1]), "%s imports %s", wrong[0], wrong[1])
	}
}

// importProblem returns why the package in dir must not import another, or "".
func importProblem(dir, imported string) string {
	isServer := dir == "server" || isIn(dir, "server/internal")
	isImported := func(parent string) bool { return isIn(imported, parent) }
	switch {
	case layerOf(imported) > layerOf(dir):
		return "that is a higher layer"
	case isServer && slices.ContainsFunc(frontEnds, isImported):
		return "a server must not know its front ends"
	case isIn(dir, "recipes") && !isIn(imported, "recipes"):
		return "recipes is for other programs, and imports nothing from this module"
	}
	return ""
}

func isIn(dir, parent string) bool { return strings.HasPrefix(dir+"/", parent+"/") }

// layerOf returns the index in layers of the top-level directory that contains dir, or -1.
func layerOf(dir string) int {
	top, _, _ := strings.Cut(dir, "/")
	return slices.IndexFunc(layers, func(l []string) bool { return slices.Contains(l, top) })
}

func importsOf(t *testing.T, path string) []string {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ImportsOnly)
	if err != nil {
		t.Errorf("cannot parse the file: %v", err)
		return nil
	}
	var paths []string
	for _, spec := range file.Imports {
		p, err := strconv.Unquote(spec.Path.Value)
		if err != nil {
			t.Errorf("%s: cannot read an import: %v", path, err)
			continue
		}
		paths = append(paths, p)
	}
	return paths
}
