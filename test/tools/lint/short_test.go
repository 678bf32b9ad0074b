package lint

import (
	"go/ast"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// TestLevelIsVisible checks that only test functions ask for the level of the tests. The script
// run.sh looks there for the tests that a lower level skips or shortens.
func TestLevelIsVisible(t *testing.T) {
	for _, path := range goFiles(t) {
		if strings.Contains(filepath.ToSlash(path), "test/harness/level/") {
			continue
		}
		for _, d := range parse(t, path).Decls {
			fn, isFunc := d.(*ast.FuncDecl)
			isTest := isFunc && fn.Recv == nil && strings.HasPrefix(fn.Name.Name, "Test")
			ast.Inspect(d, func(n ast.Node) bool {
				switch name := qualifiedName(n); name {
				case "testing.Short":
					t.Errorf("%s calls testing.Short: call level.Short", path)
				case "level.Short", "level.Long", "level.Cases", "level.Rounds",
					"level.NeedAll", "level.NeedLong":
					assert.True(t, isTest, "%s uses %s outside a test function", path, name)
				}
				return true
			})
		}
	}
}

// qualifiedName returns the text of a node such as "level.Short", and "" for other nodes.
func qualifiedName(n ast.Node) string {
	if s, ok := n.(*ast.SelectorExpr); ok {
		if x, ok := s.X.(*ast.Ident); ok {
			return x.Name + "." + s.Sel.Name
		}
	}
	return ""
}
