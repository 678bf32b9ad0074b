package lint

import (
	"go/ast"
	"slices"
	"strings"
	"testing"
)

// TestShortModeIsVisible checks that only test functions check for short mode. "make test-all"
// looks there for the tests that "make test" skips or shortens.
func TestShortModeIsVisible(t *testing.T) {
	for _, path := range goFiles(t) {
		if strings.Contains(path, "internal/dev/peertest") || strings.Contains(path, "internal/dev/lint") {
			continue
		}
		for _, d := range parse(t, path).Decls {
			fn, ok := d.(*ast.FuncDecl)
			if !ok || strings.HasPrefix(fn.Name.Name, "Test") {
				continue
			}
			ast.Inspect(fn, func(n ast.Node) bool {
				s, ok := n.(*ast.SelectorExpr)
				if !ok {
					return true
				}
				x, ok := s.X.(*ast.Ident)
				if ok && (x.Name == "level" && s.Sel.Name == "Short" || x.Name == "peertest" && slices.Contains([]string{"Cases", "Rounds", "Long", "RequireLong"}, s.Sel.Name)) {
					t.Errorf("%s: %s asks for short mode: let the test function do so", path, fn.Name.Name)
				}
				return true
			})
		}
	}
}
