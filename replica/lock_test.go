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

	"github.com/stretchr/testify/require"
)

// withLock are the functions whose callers must hold the state lock for writing.
var withLock = []string{
	"AnswerReadyRequests", "Apply", "ApplyTail", "Connect", "Deliver", "Disconnect", "Lead",
	"Sweep", "Tick", "Wrote", "locked",
}

// The compiler checks that only the owner of an exclusive can make output. This test checks who
// makes one, or calls a function that does.
func TestOnlyEntryPointsWithTheLockAreExclusive(t *testing.T) {
	files, err := filepath.Glob("*.go")
	require.NoError(t, err)
	var got []string
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") || name == "deprecated.go" {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		require.NoError(t, err)
		for _, decl := range file.Decls {
			f, ok := decl.(*ast.FuncDecl)
			if ok && makesExclusive(f.Body) {
				got = append(got, f.Name.Name)
			}
		}
	}
	slices.Sort(got)
	got = slices.Compact(got)
	if !slices.Equal(got, withLock) {
		t.Errorf("got the functions %v, want %v, as in the package comment", got, withLock)
	}
}

func makesExclusive(body ast.Node) bool {
	for node := range ast.Preorder(body) {
		switch n := node.(type) {
		case *ast.CompositeLit:
			if name := types.ExprString(n.Type); name == "exclusive" || name == "conns.Exclusive" {
				return true
			}
		case *ast.CallExpr:
			if needsLock(types.ExprString(n.Fun)) {
				return true
			}
		}
	}
	return false
}

// needsLock reports whether a function is an entry point of a member or of its replica.
func needsLock(function string) bool {
	name := strings.TrimPrefix(strings.TrimPrefix(function, "m."), "r.")
	return slices.Contains(withLock, name) || strings.HasSuffix(function, ".locked")
}
