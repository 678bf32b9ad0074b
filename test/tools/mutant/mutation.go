package mutant

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Mutation is a mechanical change that nobody has chosen. Like a [Bug], it is compiled in behind a
// switch; see package switches.
type Mutation struct {
	File           string // the path from the root of the module
	Line, LastLine int
	Kind           Kind
	// Change names the function and the change. It is unique in the file, and has no line number.
	Change string

	start, end  int    // the offsets of the replaced text
	replacement string // as in [Edit]
}

// Kind is a class of mutations that can be selected. Most mutations have none.
type Kind string

// The kinds of mutations.
const (
	Fsync      Kind = "fsync"       // an fsync is dropped
	FsyncError Kind = "fsync-error" // the error of an fsync is ignored
	Permission Kind = "permission"  // a check or one of its conditions is changed
)

// WriteMutations is [WriteOverlay] for mutations. Each has its index as its number.
func WriteMutations(root, dir string, mutations []Mutation) (string, error) {
	patchers := map[string]*patcher{}
	for i, m := range mutations {
		if patchers[m.File] == nil {
			source, err := os.ReadFile(filepath.Join(root, m.File))
			if err != nil {
				return "", err
			}
			patchers[m.File] = &patcher{source: string(source)}
		}
		p := patchers[m.File]
		p.sites = append(p.sites, site{
			start:       m.start,
			end:         m.end,
			replacement: strings.ReplaceAll(m.replacement, "$bug", fmt.Sprintf("mutant.On(%d)", i)),
		})
	}
	patched := map[string]string{}
	for file, p := range patchers {
		source, err := p.patch(mutationImport)
		if err != nil {
			return "", fmt.Errorf("%s: %w", file, err)
		}
		patched[file] = source
	}
	return writeCopies(root, dir, patched)
}

// mutationFinder collects the possible mutations of one file.
type mutationFinder struct {
	file   string
	source []byte
	fset   *token.FileSet
	info   *types.Info

	function string            // the one being visited
	isCheck  bool              // its conditions decide about access
	dropped  map[ast.Expr]bool // expressions that are dropped with their statement
	repeats  map[string]int    // how often each change has occurred
	found    []Mutation

	unchecked map[ast.Expr]bool // expressions whose last result is assigned to _
}

func (f *mutationFinder) find(syntax *ast.File) []Mutation {
	f.dropped, f.repeats = map[ast.Expr]bool{}, map[string]int{}
	f.unchecked = map[ast.Expr]bool{}
	for _, declaration := range syntax.Decls {
		if function, ok := declaration.(*ast.FuncDecl); ok {
			f.function, f.isCheck = function.Name.Name, f.decidesAccess(function)
			ast.Inspect(function, f.visit)
		}
	}
	return f.found
}

func (f *mutationFinder) visit(node ast.Node) bool {
	switch n := node.(type) {
	case *ast.GenDecl:
		return n.Tok != token.CONST // a constant cannot depend on a switch
	case *ast.BlockStmt:
		f.dropStatements(n.List)
	case *ast.CaseClause:
		f.dropStatements(n.Body)
	case *ast.CommClause:
		f.dropStatements(n.Body)
	case *ast.IfStmt:
		f.force(n.Cond, n.Cond, false)
	case *ast.SwitchStmt:
		f.changeCases(n)
	case *ast.AssignStmt:
		f.unchecked[n.Rhs[len(n.Rhs)-1]] = f.text(n.Lhs[len(n.Lhs)-1]) == "_"
		if f.text(n.Lhs[0]) == "perms" {
			f.changePermissions(n, n.Rhs[0], needsAll)
		}
	case *ast.BinaryExpr:
		f.changeCondition(n)
	case *ast.CallExpr:
		f.changeCall(n)
	}
	return true
}

func (f *mutationFinder) changeCall(call *ast.CallExpr) {
	const drop = "mutant.Drop($bug, $0)"
	callee, signature := f.callee(call)
	switch function, _ := call.Fun.(*ast.SelectorExpr); {
	case function != nil && isClone(function):
		// Only the function and its parenthesis are replaced, so the argument is evaluated once.
		f.add(call, "does not copy", "mutant.Copy($bug, "+f.text(function)+", ")
		f.found[len(f.found)-1].end = f.fset.Position(call.Lparen).Offset + 1
	case callee == nil:
	case f.isFsync(call):
		f.addPart(Fsync, call, call.Fun, "is dropped", drop)
		if !f.unchecked[call] {
			f.addPart(FsyncError, call, call.Fun, "has its error ignored",
				"mutant.IgnoreError(func() bool { return $bug }, $0)")
		}
	case refusalName.MatchString(callee.Name()):
		f.addPart(Permission, call, call.Fun, "never refuses", drop)
	case isPermissionCheck(callee):
		f.weakenCheck(call, callee.Name())
	case signature.Results().Len() == 1 && returnsError(signature) && !f.dropped[call]:
		if from := packageOf(callee); from != "errors" && from != "fmt" {
			f.addPart("", call, call.Fun, "is dropped", drop)
		}
	}
}

// callee returns the function, method or variable that e calls. It returns nil if e is no such
// call, or if the callee is generic and so cannot be passed as a value.
func (f *mutationFinder) callee(e ast.Expr) (types.Object, *types.Signature) {
	call, isCall := e.(*ast.CallExpr)
	if !isCall || !f.info.Types[call.Fun].IsValue() {
		return nil, nil
	}
	name, _ := call.Fun.(*ast.Ident)
	if selector, ok := call.Fun.(*ast.SelectorExpr); ok {
		name = selector.Sel
	}
	signature, ok := f.info.TypeOf(call.Fun).Underlying().(*types.Signature)
	if _, isGeneric := f.info.Instances[name]; name == nil || isGeneric || !ok {
		return nil, nil
	}
	return f.info.Uses[name], signature
}

func packageOf(o types.Object) string {
	if o.Pkg() == nil {
		return ""
	}
	return o.Pkg().Path()
}

func returnsError(s *types.Signature) bool {
	n := s.Results().Len()
	return n > 0 && s.Results().At(n-1).Type().String() == "error"
}

func isClone(function *ast.SelectorExpr) bool {
	packages := []string{"bytes", "maps", "slices", "strings"}
	name, ok := function.X.(*ast.Ident)
	return ok && function.Sel.Name == "Clone" && slices.Contains(packages, name.Name)
}

// dropStatements adds the statements without which the function still compiles.
func (f *mutationFinder) dropStatements(statements []ast.Stmt) {
	for _, statement := range statements {
		canDrop := false
		var whole ast.Expr // what the statement evaluates
		switch s := statement.(type) {
		case *ast.IncDecStmt:
			canDrop = true
		case *ast.DeferStmt:
			canDrop, whole = true, s.Call
		case *ast.AssignStmt:
			canDrop, whole = s.Tok != token.DEFINE, s.Rhs[0]
		case *ast.ExprStmt:
			canDrop, whole = !strings.HasPrefix(f.text(s), "panic("), s.X
		}
		if canDrop && !f.isFsync(whole) { // see changeCall
			f.dropped[whole] = true
			f.add(statement, "is dropped", "if !$bug { $0 }")
		}
	}
}

// offByOne has the operator that differs from a comparison only for equal operands.
var offByOne = map[token.Token]token.Token{
	token.LSS: token.LEQ,
	token.LEQ: token.LSS,
	token.GTR: token.GEQ,
	token.GEQ: token.GTR,
}

func (f *mutationFinder) changeCondition(e *ast.BinaryExpr) {
	switch other, isComparison := offByOne[e.Op]; {
	case isComparison:
		wrong := f.text(e.X) + " " + other.String() + " " + f.text(e.Y)
		f.add(e, "has "+other.String(), "(!$bug && $0 || $bug && "+wrong+")")
	case e.Op == token.LAND, e.Op == token.LOR:
		f.force(e, e.X, e.Op == token.LAND)
		f.force(e, e.Y, e.Op == token.LAND)
	}
}

// changeCases treats the cases of a switch without a tag like a chain of if statements.
func (f *mutationFinder) changeCases(s *ast.SwitchStmt) {
	if s.Tag != nil {
		return
	}
	for _, clause := range s.Body.List {
		for _, condition := range clause.(*ast.CaseClause).List {
			f.force(condition, condition, false)
		}
	}
}

// force adds the mutation that gives a part of a condition a fixed value.
func (f *mutationFinder) force(condition, part ast.Expr, value bool) {
	change, replacement := "is false", "(($0) && !$bug)"
	if value {
		change, replacement = "is true", "(($0) || $bug)"
	}
	var kind Kind
	if f.isCheck || accessSetting.MatchString(f.text(condition)) {
		kind = Permission
	}
	f.addPart(kind, part, part, change, replacement)
}

func (f *mutationFinder) add(n ast.Node, change, replacement string) {
	f.addPart("", n, n, change, replacement)
}

// addPart adds a mutation of n that replaces only a part of it.
func (f *mutationFinder) addPart(kind Kind, n, part ast.Node, change, replacement string) {
	text := whiteSpace.ReplaceAllString(f.text(n), " ")
	change = fmt.Sprintf("%s: `%.70s` %s", f.function, text, change)
	f.repeats[change]++
	if f.repeats[change] > 1 {
		change += fmt.Sprintf(" (%d)", f.repeats[change])
	}
	f.found = append(f.found, Mutation{
		File:        f.file,
		Line:        f.fset.Position(n.Pos()).Line,
		LastLine:    f.fset.Position(n.End()).Line,
		Kind:        kind,
		Change:      change,
		start:       f.fset.Position(part.Pos()).Offset,
		end:         f.fset.Position(part.End()).Offset,
		replacement: replacement,
	})
}

func (f *mutationFinder) text(n ast.Node) string {
	return string(f.source[f.fset.Position(n.Pos()).Offset:f.fset.Position(n.End()).Offset])
}
