package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The limits, in lines.
const (
	maxFile     = 800
	maxFunction = 70
)

const root = "../../.."

// TestSize checks that no file or function is longer than its limit.
func TestSize(t *testing.T) {
	sizes := map[string]int{}
	for _, path := range goFiles(t) {
		measure(t, path, sizes)
	}
	for _, what := range slices.Sorted(maps.Keys(sizes)) {
		lines, limit := sizes[what], maxFile
		if strings.Contains(what, " ") {
			limit = maxFunction
		}
		if lines > limit {
			t.Errorf("%s has %d lines, the limit is %d: split it", what, lines, limit)
		}
	}
}

// goFiles returns the paths of all Go files, except those in testdata, bin and hidden directories.
func goFiles(t *testing.T) []string {
	t.Helper()
	var files []string
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name := d.Name()
		if d.IsDir() && path != root && (strings.HasPrefix(name, ".") || name == "testdata" || name == "bin") {
			return filepath.SkipDir
		}
		if !d.IsDir() && strings.HasSuffix(name, ".go") {
			files = append(files, path)
		}
		return nil
	})
	require.NoError(t, err)
	return files
}

// measure adds the length of a file to sizes under its path, and the length of each function under
// "path name". It skips generated files, and the functions of tests, because those may contain long
// tables.
func measure(t *testing.T, path string, sizes map[string]int) {
	t.Helper()
	set := token.NewFileSet()
	file, err := parser.ParseFile(set, path, nil, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		t.Errorf("cannot parse the file: %v", err)
		return
	}
	if ast.IsGenerated(file) {
		return
	}
	rel, err := filepath.Rel(root, path)
	require.NoError(t, err)
	rel = filepath.ToSlash(rel)
	sizes[rel] = set.File(file.Pos()).LineCount()
	if strings.HasSuffix(rel, "_test.go") {
		return
	}
	for _, decl := range file.Decls {
		if f, ok := decl.(*ast.FuncDecl); ok {
			sizes[rel+" "+functionName(f)] = set.Position(f.End()).Line - set.Position(f.Pos()).Line + 1
		}
	}
}

func functionName(f *ast.FuncDecl) string {
	if f.Recv == nil || len(f.Recv.List) == 0 {
		return f.Name.Name
	}
	receiver := f.Recv.List[0].Type
	if star, ok := receiver.(*ast.StarExpr); ok {
		receiver = star.X
	}
	if index, ok := receiver.(*ast.IndexExpr); ok {
		receiver = index.X
	}
	if id, ok := receiver.(*ast.Ident); ok {
		return id.Name + "." + f.Name.Name
	}
	return f.Name.Name
}
