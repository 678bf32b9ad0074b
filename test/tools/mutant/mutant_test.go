package mutant

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const root = "../../.."

func TestTableIsComplete(t *testing.T) {
	seen := map[string]bool{}
	for _, b := range Bugs {
		if seen[b.Name] {
			t.Errorf("two bugs are named %s", b.Name)
		}
		seen[b.Name] = true
		if b.Description == "" || len(b.Edits) == 0 {
			t.Errorf("%s needs a description and an edit", b.Name)
		}
		for _, e := range b.Edits {
			if strings.Count(e.Replacement, "$0") != 1 || !strings.Contains(e.Replacement, "$bug") {
				t.Errorf("%s: `%s` must contain $bug, and $0 once", b.Name, e.Replacement)
			}
		}
	}
	for name, test := range ServerTests {
		assert.True(t, Known(name), "ServerTests has the unknown bug %s", name)
		dir := filepath.Join(root, strings.TrimPrefix(test.Package, "zebu/"))
		files, _ := filepath.Glob(filepath.Join(dir, "*_test.go"))
		assert.True(t, slices.ContainsFunc(files, func(file string) bool {
			source, _ := os.ReadFile(file)
			return bytes.Contains(source, []byte("func "+test.Name+"("))
		}), "%s needs the test %v", name, test)
	}
}

// TestBugsFitTheSource checks that each pattern occurs once, and that the patched packages have no
// type errors.
func TestBugsFitTheSource(t *testing.T) {
	patched, err := patchFiles(root, Bugs)
	require.NoError(t, err,
		"adapt these edits in test/tools/mutant to the changed source")
	var changed []string
	for file := range patched {
		changed = append(changed, "zebu/"+path.Dir(file))
	}
	slices.Sort(changed)
	changed = slices.Compact(changed)

	packages := listPackages(t, append([]string{importPath}, changed...))
	files := token.NewFileSet()
	config := types.Config{
		Importer: importer.ForCompiler(files, "gc", func(name string) (io.ReadCloser, error) {
			return os.Open(packages[name].Export)
		}),
		Error: func(err error) { t.Errorf("with the bugs: %v", err) },
	}
	for _, name := range changed {
		var syntax []*ast.File
		for _, base := range packages[name].GoFiles {
			file := path.Join(strings.TrimPrefix(name, "zebu/"), base)
			var source any // nil makes the parser read the file
			if s, ok := patched[file]; ok {
				source = s
			}
			f, err := parser.ParseFile(files, filepath.Join(root, file), source, parser.SkipObjectResolution)
			require.NoError(t, err, "with the bugs")
			syntax = append(syntax, f)
		}
		_, _ = config.Check(name, files, syntax, nil) // config.Error gets the errors
	}
}

type listedPackage struct {
	ImportPath, Export string
	GoFiles            []string
}

// listPackages describes the packages and all that they import. Export is the compiled package,
// which is in the build cache if other tests have run.
func listPackages(t *testing.T, names []string) map[string]listedPackage {
	args := append([]string{"list", "-export", "-deps", "-json=ImportPath,Export,GoFiles"}, names...)
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	require.NoError(t, err, "go list")
	packages := map[string]listedPackage{}
	for d := json.NewDecoder(bytes.NewReader(out)); d.More(); {
		var p listedPackage
		require.NoError(t, d.Decode(&p))
		packages[p.ImportPath] = p
	}
	return packages
}

func TestPatch(t *testing.T) {
	const (
		source = "package p\n\nvar x = a &&\n\tb && c || b\n"
		head   = "package p; import \"zebu/test/tools/mutant\"\n\nvar x = "
	)
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "p.go"), []byte(source), 0o600))
	edit := func(pattern, replacement string) Edit { return Edit{"p.go", pattern, replacement} }
	for _, c := range []struct {
		name      string
		edits     []Edit
		want, err string
	}{
		{"white space", []Edit{edit("a && b", "f($0)")}, "f(a &&\n\tb) && c || b\n", ""},
		{"context", []Edit{edit("|| «b»", "$0 && $bug")}, "a &&\n\tb && c || b && (mutant.Active == \"B\")\n", ""},
		{"the same text", []Edit{edit("«c» ||", "f($0)"), edit("&& «c»", "g($0)")}, "a &&\n\tb && f(g(c)) || b\n", ""},
		{"a part", []Edit{edit("«b» &&", "g($0)"), edit("b && c", "f($0)")}, "a &&\n\tf(g(b) && c) || b\n", ""},
		{"no match", []Edit{edit("d", "$0")}, "", "B: p.go: `d` occurs 0 times"},
		{"two matches", []Edit{edit("b", "$0")}, "", "B: p.go: `b` occurs 2 times"},
		{"overlap", []Edit{edit("a && b", "$0"), edit("b && c", "$0")}, "", "overlaps"},
		{"no file", []Edit{always("q.go", "a")}, "", "q.go"},
	} {
		t.Run(c.name, func(t *testing.T) {
			patched, err := patchFiles(dir, []Bug{bug("B", "", c.edits...)})
			if c.err != "" {
				if err == nil || !strings.Contains(err.Error(), c.err) {
					t.Errorf("got %v, want an error with %q", err, c.err)
				}
			} else if err != nil || patched["p.go"] != head+c.want {
				t.Errorf("got %q and %v, want %q", patched["p.go"], err, head+c.want)
			}
		})
	}
}
