package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestLinesAreNotDense checks that a line has one thought. Otherwise the limit on the length of
// functions would reward dense lines.
func TestLinesAreNotDense(t *testing.T) {
	for _, path := range goFiles(t) {
		for _, problem := range denseLines(t, path, nil) {
			t.Error(problem)
		}
	}
}

func TestDenseLinesAreFound(t *testing.T) {
	for code, want := range map[string]string{
		"_ = T{A: 1, B: 2}":                 "",
		"_ = T{\nA: 1,\nB: 2,\n}":           "",
		"_ = []int{\n1, 2,\n3, 4,\n}":       "",
		"_ = T{\nA: 1, B: 2,\n}":            "one field",
		"_ = T{A: 1,\nB: 2}":                "one field",
		"_ = (a && b) || c":                 "",
		"_ = a && b || c":                   "parentheses",
		"_ = a || b && c":                   "parentheses",
		"if n := f(); n > 0 {}":             "",
		"if n, err = f(); err != nil {}":    "",
		"if n = f(); n > 0 {}":              "line of its own",
		"if n++; n > 0 {}":                  "line of its own",
		"if x.Decode(d); d.Err() != nil {}": "line of its own",
	} {
		got := denseLines(t, "example.go", "package p\nfunc _() {\n"+code+"\n}")
		text := strings.Join(got, "\n")
		if (want == "") != (text == "") || !strings.Contains(text, want) {
			t.Errorf("%q: %q, want %q", code, text, want)
		}
	}
}

// denseLines describes the dense lines of a file. If source is nil, it reads the file.
func denseLines(t *testing.T, path string, source any) (problems []string) {
	t.Helper()
	set := token.NewFileSet()
	file, err := parser.ParseFile(set, path, source, parser.ParseComments|parser.SkipObjectResolution)
	require.NoError(t, err)
	if ast.IsGenerated(file) {
		return nil
	}
	ast.Inspect(file, func(n ast.Node) bool {
		if advice := adviceFor(set, n); advice != "" {
			problems = append(problems, set.Position(n.Pos()).String()+": "+advice)
		}
		return true
	})
	return problems
}

// adviceFor returns how to repair n, or "" if it is not dense.
func adviceFor(set *token.FileSet, n ast.Node) string {
	switch n := n.(type) {
	case *ast.CompositeLit:
		if sharesLines(set, n) {
			return "put one field on each line of a literal that has several lines"
		}
	case *ast.BinaryExpr:
		if n.Op == token.LOR && (isAnd(n.X) || isAnd(n.Y)) {
			return "use parentheses or a named condition where && and || meet"
		}
	case *ast.IfStmt:
		if hasSideEffect(n.Init) {
			return "give the statement in the head of the if a line of its own"
		}
	}
	return ""
}

// sharesLines reports whether a literal with keys has several lines, and an element that does not
// begin a line.
func sharesLines(set *token.FileSet, literal *ast.CompositeLit) bool {
	line := func(p token.Pos) int { return set.Position(p).Line }
	if len(literal.Elts) < 2 || line(literal.Lbrace) == line(literal.Rbrace) {
		return false
	}
	before := literal.Lbrace
	for _, e := range literal.Elts {
		if _, hasKey := e.(*ast.KeyValueExpr); hasKey && line(e.Pos()) == line(before) {
			return true
		}
		before = e.End()
	}
	return false
}

func isAnd(e ast.Expr) bool {
	b, ok := e.(*ast.BinaryExpr)
	return ok && b.Op == token.LAND
}

// hasSideEffect reports whether the statement in the head of an if is more than a declaration, or
// Go's usual assignment to err.
func hasSideEffect(init ast.Stmt) bool {
	assign, ok := init.(*ast.AssignStmt)
	if !ok {
		return init != nil
	}
	last, _ := assign.Lhs[len(assign.Lhs)-1].(*ast.Ident)
	setsErr := assign.Tok == token.ASSIGN && last != nil && last.Name == "err"
	return assign.Tok != token.DEFINE && !setsErr
}
