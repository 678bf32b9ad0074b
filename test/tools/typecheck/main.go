// Command typecheck checks that the packages and tests of the module in the working directory
// compile for other systems:
//
//	go run ./test/tools/typecheck darwin windows
//
// "GOOS=darwin go vet ./..." would compile all libraries first, which takes minutes. This program
// only reads their declarations.
package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

func main() {
	c, code := newChecker("."), 0
	for _, system := range os.Args[1:] {
		problems, err := c.check(system)
		if err != nil {
			problems = []string{err.Error()}
		}
		for _, problem := range problems {
			fmt.Fprintf(os.Stderr, "GOOS=%s: %s\n", system, problem)
			code = 1
		}
	}
	os.Exit(code)
}

// listed is a package as "go list" describes it.
type listed struct {
	ImportPath string // the variant for a test has a suffix, as in "zebu/conf [zebu/conf.test]"
	Dir        string
	GoFiles    []string
	ImportMap  map[string]string
	DepOnly    bool
	Error      *struct{ Err string }
}

// checker checks the module in a directory.
type checker struct {
	dir    string
	fset   *token.FileSet
	parsed map[string]*ast.File // by path; most files are the same for all systems
}

func newChecker(dir string) *checker {
	return &checker{dir: dir, fset: token.NewFileSet(), parsed: map[string]*ast.File{}}
}

// check returns the compiler's errors for a system.
func (c *checker) check(system string) (problems []string, err error) {
	packages, err := c.list(system)
	if err != nil {
		return nil, err
	}
	checked := map[string]*types.Package{"unsafe": types.Unsafe}
	for _, p := range packages {
		if p.Error != nil {
			problems = append(problems, p.Error.Err)
		}
		isGenerated := strings.HasSuffix(p.ImportPath, ".test")
		if isGenerated || checked[p.ImportPath] != nil {
			continue
		}
		files, err := c.parse(p)
		if err != nil {
			return nil, err
		}
		config := types.Config{
			IgnoreFuncBodies: p.DepOnly,
			Importer:         importer{checked, p.ImportMap},
			Error:            func(err error) { problems = append(problems, err.Error()) },
		}
		path, _, _ := strings.Cut(p.ImportPath, " ")
		checked[p.ImportPath], _ = config.Check(path, c.fset, files, nil) // see config.Error
	}
	slices.Sort(problems)
	return slices.Compact(problems), nil // the variants of a package repeat its errors
}

// list returns all packages, each after those that it imports.
func (c *checker) list(system string) (packages []listed, err error) {
	cmd := exec.Command("go", "list", "-e", "-deps", "-test",
		"-json=ImportPath,Dir,GoFiles,ImportMap,DepOnly,Error", "./...")
	cmd.Dir, cmd.Stderr = c.dir, os.Stderr
	cmd.Env = append(os.Environ(), "GOOS="+system, "CGO_ENABLED=0")
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	for in := json.NewDecoder(bytes.NewReader(out)); in.More(); {
		var p listed
		if err := in.Decode(&p); err != nil {
			return nil, fmt.Errorf("go list: %w", err)
		}
		packages = append(packages, p)
	}
	return packages, nil
}

func (c *checker) parse(p listed) (files []*ast.File, err error) {
	for _, name := range p.GoFiles {
		path := filepath.Join(p.Dir, name)
		if c.parsed[path] == nil {
			c.parsed[path], err = parser.ParseFile(c.fset, path, nil, parser.SkipObjectResolution)
			if err != nil {
				return nil, err
			}
		}
		files = append(files, c.parsed[path])
	}
	return files, nil
}

// importer finds the imports of one package.
type importer struct {
	checked  map[string]*types.Package
	variants map[string]string
}

// Import implements [types.Importer].
func (i importer) Import(path string) (*types.Package, error) {
	if p := i.checked[cmp.Or(i.variants[path], path)]; p != nil {
		return p, nil
	}
	return nil, fmt.Errorf("go list has not named %s", path)
}
