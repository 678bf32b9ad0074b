package replica

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The compiler checks that only the owner of an exclusive can make output. This test checks who
// makes one.
func TestOnlyEntryPointsWithTheLockAreExclusive(t *testing.T) {
	want := []string{
		"AnswerReadyRequests", "Apply", "Connect", "Deliver", "Disconnect", "Lead", "Sweep", "Tick",
		"Wrote", "locked",
	}
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, decl := range file.Decls {
			f, ok := decl.(*ast.FuncDecl)
			if ok && makesExclusive(f.Body) {
				got = append(got, f.Name.Name)
			}
		}
	}
	slices.Sort(got)
	got = slices.Compact(got)
	if !slices.Equal(got, want) {
		t.Errorf("got the functions %v, want %v, as in the package comment", got, want)
	}
}

func makesExclusive(body ast.Node) bool {
	for node := range ast.Preorder(body) {
		e, ok := node.(ast.Expr)
		if !ok {
			continue
		}
		text := types.ExprString(e)
		if text == "locked" || text == "exclusive" || text == "conns.Exclusive" {
			return true
		}
	}
	return false
}
