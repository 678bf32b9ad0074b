package replica

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// withLock are the functions whose callers must hold the state lock for writing.
var withLock = []string{
	"AnswerReadyRequests", "Apply", "ApplyTail", "Connect", "Deliver", "Disconnect",
	"DiskWriteDone", "DropHeldEvents", "Finish", "Lead", "RemoveClosedWatches", "Tick",
}

// The compiler checks that only the owner of an exclusive can change the state or make output. This
// test checks who makes one, or calls a function that does. The package comment has the same lists.
func TestOnlyEntryPointsAreExclusive(t *testing.T) {
	buildsOne := functionsWith(t, func(n ast.Node) bool {
		literal, ok := n.(*ast.CompositeLit)
		return ok && strings.HasSuffix(strings.ToLower(types.ExprString(literal.Type)), "exclusive")
	})
	assert.Equal(t, []string{"locked"}, buildsOne, "functions that build an exclusive")

	needLock := functionsWith(t, calls(func(function string) bool {
		name := strings.TrimPrefix(strings.TrimPrefix(function, "m."), "r.")
		return slices.Contains(withLock, name) || strings.HasSuffix(function, ".locked")
	}))
	assert.ElementsMatch(t, append(withLock, "loading"), needLock, "functions that need the lock")

	load := functionsWith(t, calls(func(function string) bool {
		return strings.HasSuffix(function, ".loading")
	}))
	assert.Equal(t, []string{"AttachEtcd", "ConfirmEtcd", "NewMember", "Replay"}, load,
		"functions that load a state")

	changes := regexp.MustCompile(`(Tree|state\.Sessions|[sS]tore|Etcd)(\(\))?\.` +
		`(Apply|Advance|Add|Remove|KillSession|SetConfig)$`)
	assert.Empty(t, functionsWith(t, calls(changes.MatchString)), "functions that bypass the parts")
}

func calls(matches func(function string) bool) func(ast.Node) bool {
	return func(n ast.Node) bool {
		call, ok := n.(*ast.CallExpr)
		return ok && matches(types.ExprString(call.Fun))
	}
}

// functionsWith returns the sorted names of the package's functions that contain a matching node.
func functionsWith(t *testing.T, matches func(ast.Node) bool) (names []string) {
	files, err := filepath.Glob("*.go")
	require.NoError(t, err)
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		require.NoError(t, err)
		for _, decl := range file.Decls {
			f, ok := decl.(*ast.FuncDecl)
			if ok && slices.ContainsFunc(slices.Collect(ast.Preorder(f.Body)), matches) {
				names = append(names, f.Name.Name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
