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

// The limits, in lines. For a function, only the lines with code count.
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

func goFiles(t *testing.T) []string { return filesWithSuffix(t, ".go") }

// filesWithSuffix returns the paths of such files, except in testdata, bin and hidden directories.
func filesWithSuffix(t *testing.T, suffix string) []string {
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
		if !d.IsDir() && strings.HasSuffix(name, suffix) {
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
			sizes[rel+" "+functionName(f)] = codeLines(set, f)
		}
	}
}

func TestCodeLines(t *testing.T) {
	const source = `package p
// f has a comment.
func f() {
	// This line and the next are free.

	g( // This one counts.
		1,
	)
	_ = ` + "`a\nb\nc`\n}"
	set := token.NewFileSet()
	file, err := parser.ParseFile(set, "", source, parser.ParseComments)
	require.NoError(t, err)
	require.Equal(t, 8, codeLines(set, file.Decls[0].(*ast.FuncDecl)))
}

// codeLines counts the lines of a function that have code. Comments and blank lines are free, so
// that the limit does not discourage them.
func codeLines(set *token.FileSet, f *ast.FuncDecl) int {
	lines := map[int]bool{}
	ast.Inspect(f, func(n ast.Node) bool {
		_, isComment := n.(*ast.CommentGroup)
		if n == nil || isComment {
			return false
		}
		first, last := set.Position(n.Pos()).Line, set.Position(n.End()).Line
		lines[first], lines[last] = true, true
		if _, isLiteral := n.(*ast.BasicLit); isLiteral {
			for line := first; line < last; line++ {
				lines[line] = true
			}
		}
		return true
	})
	return len(lines)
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
