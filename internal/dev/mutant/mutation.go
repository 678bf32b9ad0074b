package mutant

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Mutation is a mechanical change that nobody has chosen. Like a [Bug], it is compiled in behind a
// switch; see [On].
type Mutation struct {
	File   string // the path from the root of the module
	Line   int
	Change string // for the report

	start, end  int    // the offsets of the replaced text
	replacement string // as in [Edit]
}

// Draw returns n of all possible mutations of some directories and files, or all if there are
// fewer. Each has the same chance. The same source and seed give the same result.
func Draw(root string, paths []string, seed uint64, n int) ([]Mutation, error) {
	var all []Mutation
	for _, path := range paths {
		files, err := sourceFiles(root, path)
		if err != nil {
			return nil, err
		}
		for _, file := range files {
			found, err := mutationsOf(root, file)
			if err != nil {
				return nil, err
			}
			all = append(all, found...)
		}
	}
	random := rand.New(rand.NewPCG(seed, 0))
	random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all[:min(n, len(all))], nil
}

// sourceFiles returns the files to mutate in a directory, or the path itself if it is a Go file.
func sourceFiles(root, path string) (files []string, err error) {
	if strings.HasSuffix(path, ".go") {
		return []string{path}, nil
	}
	entries, err := os.ReadDir(filepath.Join(root, path))
	for _, e := range entries {
		name := e.Name()
		isCode := strings.HasSuffix(name, ".go") && !strings.HasSuffix(name, "_test.go")
		// A changed check would only measure whether the tests notice a false alarm.
		if isCode && name != "deprecated.go" && !strings.HasPrefix(name, "invariants") {
			files = append(files, path+"/"+name)
		}
	}
	return files, err
}

// WriteMutations is [WriteOverlay] for drawn mutations. Each has its index as its number.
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
		source, err := p.patch()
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
	found  []Mutation
}

func mutationsOf(root, file string) ([]Mutation, error) {
	source, err := os.ReadFile(filepath.Join(root, file))
	if err != nil {
		return nil, err
	}
	f := &mutationFinder{file: file, source: source, fset: token.NewFileSet()}
	syntax, err := parser.ParseFile(f.fset, file, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	for _, declaration := range syntax.Decls {
		if function, ok := declaration.(*ast.FuncDecl); ok {
			ast.Inspect(function, f.visit)
		}
	}
	return f.found, nil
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
		f.add(n.Cond, "is false", "(($0) && !$bug)")
	case *ast.BinaryExpr:
		f.changeCondition(n)
	case *ast.CallExpr:
		if function, ok := n.Fun.(*ast.SelectorExpr); ok && isClone(function) {
			// Only the function and its parenthesis are replaced, so the argument is evaluated once.
			f.add(n, "does not copy", "mutant.Copy($bug, "+f.text(function)+", ")
			f.found[len(f.found)-1].end = f.fset.Position(n.Lparen).Offset + 1
		}
	}
	return true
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
		switch s := statement.(type) {
		case *ast.IncDecStmt:
			canDrop = true
		case *ast.AssignStmt:
			canDrop = s.Tok != token.DEFINE
		case *ast.ExprStmt:
			canDrop = !strings.HasPrefix(f.text(s), "panic(")
		}
		if canDrop {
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
	case e.Op == token.LAND:
		f.add(e.X, "is true", "(($0) || $bug)")
		f.add(e.Y, "is true", "(($0) || $bug)")
	case e.Op == token.LOR:
		f.add(e.X, "is false", "(($0) && !$bug)")
		f.add(e.Y, "is false", "(($0) && !$bug)")
	}
}

func (f *mutationFinder) add(n ast.Node, change, replacement string) {
	start := f.fset.Position(n.Pos())
	f.found = append(f.found, Mutation{
		File:        f.file,
		Line:        start.Line,
		Change:      fmt.Sprintf("`%.70s` %s", whiteSpace.ReplaceAllString(f.text(n), " "), change),
		start:       start.Offset,
		end:         f.fset.Position(n.End()).Offset,
		replacement: replacement,
	})
}

func (f *mutationFinder) text(n ast.Node) string {
	return string(f.source[f.fset.Position(n.Pos()).Offset:f.fset.Position(n.End()).Offset])
}
