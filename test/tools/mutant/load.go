package mutant

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// listed is a package as "go list" describes it.
type listed struct {
	ImportPath, Dir, Export string
	GoFiles                 []string
	Module                  *struct {
		Main bool
		Path string
	}
}

// Mutations returns all possible mutations of a program of the module at root. It mutates the files
// that wanted accepts, by their path from root.
func Mutations(root, program string, wanted func(file string) bool) ([]Mutation, error) {
	list := exec.Command("go", "list", "-deps", "-export",
		"-json=ImportPath,Dir,Export,GoFiles,Module", program)
	list.Dir, list.Stderr = root, os.Stderr
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	exports := map[string]string{}
	fset := token.NewFileSet()
	imports := importer.ForCompiler(fset, "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(exports[path])
	})
	var all []Mutation
	for in := json.NewDecoder(bytes.NewReader(out)); in.More(); { // imports come first
		var p listed
		if err := in.Decode(&p); err != nil {
			return nil, fmt.Errorf("go list: %w", err)
		}
		exports[p.ImportPath] = p.Export
		if p.Module == nil || !p.Module.Main {
			continue
		}
		found, err := p.mutations(fset, imports, wanted)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", p.ImportPath, err)
		}
		all = append(all, found...)
	}
	return all, nil
}

// fromRoot returns the path of one of the package's files.
func (p *listed) fromRoot(name string) string {
	return strings.TrimPrefix(path.Join(p.ImportPath, name), p.Module.Path+"/")
}

func (p *listed) mutations(
	fset *token.FileSet, imports types.Importer, wanted func(file string) bool,
) (found []Mutation, err error) {
	if !slices.ContainsFunc(p.GoFiles, func(name string) bool { return wanted(p.fromRoot(name)) }) {
		return nil, nil
	}
	sources, files := make([][]byte, len(p.GoFiles)), make([]*ast.File, len(p.GoFiles))
	for i, name := range p.GoFiles {
		if sources[i], err = os.ReadFile(filepath.Join(p.Dir, name)); err != nil {
			return nil, err
		}
		const mode = parser.SkipObjectResolution | parser.ParseComments
		if files[i], err = parser.ParseFile(fset, name, sources[i], mode); err != nil {
			return nil, err
		}
	}
	info := &types.Info{
		Types:     map[ast.Expr]types.TypeAndValue{},
		Defs:      map[*ast.Ident]types.Object{},
		Uses:      map[*ast.Ident]types.Object{},
		Instances: map[*ast.Ident]types.Instance{},
	}
	config := types.Config{Importer: imports}
	if _, err := config.Check(p.ImportPath, fset, files, info); err != nil {
		return nil, err
	}
	for i, name := range p.GoFiles {
		if file := p.fromRoot(name); wanted(file) && !ast.IsGenerated(files[i]) {
			f := &mutationFinder{file: file, source: sources[i], fset: fset, info: info}
			found = append(found, f.find(files[i])...)
		}
	}
	return found, nil
}
