package main

import (
	"context"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// step is one call of go test.
type step struct {
	module        string // directory of a nested module; "" for the main one
	packages      []string
	tests         []string // run only these tests; nil for all
	args          []string
	testFlags     []string      // flags that the tests define
	level         string        // name of the level; "" in short mode
	timeout       time.Duration // for each package
	startsServers bool          // the tests start the zebu binary that gotest has built
}

// Packages whose tests take longer than others or start servers. gotest runs them one at a time,
// because tests that start servers have deadlines. All other packages have defaultTimeout.
var special = []struct {
	module, name  string
	timeout       time.Duration // in short mode
	longTimeout   time.Duration
	startsServers bool
}{
	{name: "sim", timeout: 5 * time.Minute, longTimeout: 10 * time.Minute},
	{name: "interop/backup", timeout: 4 * time.Minute, longTimeout: 6 * time.Minute, startsServers: true},
	{name: "interop/clients", timeout: 5 * time.Minute, longTimeout: 5 * time.Minute, startsServers: true},
	{name: "interop/datadir", timeout: 4 * time.Minute, longTimeout: 4 * time.Minute, startsServers: true},
	{name: "interop/ensemble", timeout: 6 * time.Minute, longTimeout: 10 * time.Minute, startsServers: true},
	{name: "interop/etcd", timeout: 5 * time.Minute, longTimeout: 5 * time.Minute, startsServers: true},
	{name: "interop/recipes", timeout: 4 * time.Minute, longTimeout: 8 * time.Minute, startsServers: true},
	{name: "interop/fault", timeout: 4 * time.Minute, longTimeout: 10 * time.Minute, startsServers: true},
	{name: "interop/suites", timeout: time.Minute, longTimeout: 25 * time.Minute, startsServers: true},
	{module: "mvcc/etcdtest", timeout: 4 * time.Minute, longTimeout: 8 * time.Minute},
	{module: "mirror/etcdtest", timeout: 4 * time.Minute, longTimeout: 8 * time.Minute},
	{module: "gateway/etcdtest", timeout: 4 * time.Minute, longTimeout: 8 * time.Minute},
	{module: "interop/discovery", timeout: 4 * time.Minute, longTimeout: 4 * time.Minute, startsServers: true},
	{module: "interop/etcdrobustness", timeout: 4 * time.Minute, longTimeout: 10 * time.Minute, startsServers: true},
}

const defaultTimeout = 5 * time.Minute

// setupTimeout is added to each timeout. With empty caches, tests first download and compile the
// programs that they start.
const setupTimeout = 10 * time.Minute

// shortSteps returns the steps that run all tests in short mode.
func shortSteps(ctx context.Context) ([]step, error) {
	all, err := packages(ctx, "")
	if err != nil {
		return nil, err
	}
	isSpecial := func(pkg string) bool {
		for _, s := range special {
			if s.module == "" && pkg == "zebu/"+s.name {
				return true
			}
		}
		return false
	}
	steps := []step{{packages: slices.DeleteFunc(all, isSpecial), args: []string{"-short"}, timeout: defaultTimeout}}
	for _, s := range special {
		next := step{module: s.module, args: []string{"-short"}, timeout: s.timeout, startsServers: s.startsServers}
		if s.module == "" {
			next.packages = []string{"zebu/" + s.name}
		} else if next.packages, err = packages(ctx, s.module); err != nil {
			return nil, err
		}
		next.args = append(next.args, withoutCache(s.module, s.startsServers)...)
		steps = append(steps, next)
	}
	return steps, nil
}

// withoutCache returns the flag that disables the cache of test results. The cache does not notice
// changes of the servers that tests start, or of the main module's packages that nested modules
// use.
func withoutCache(module string, startsServers bool) []string {
	if module != "" || startsServers {
		return []string{"-count=1"}
	}
	return nil
}

// level selects the tests that run without short mode. See internal/dev/peertest/level.go.
type level struct {
	name      string
	calls     []string            // a test runs if it calls one of these functions
	testFlags map[string][]string // by package
}

var (
	restLevel = level{
		name: "rest", calls: []string{"testing.Short", "peertest.Cases"},
		// Short mode runs the first 100 seeds.
		testFlags: map[string][]string{"zebu/sim": {"-sim.from=101", "-sim.seeds=200"}},
	}
	longLevel = level{name: "long", calls: []string{
		"testing.Short", "peertest.Cases", "peertest.Rounds", "peertest.Long", "peertest.RequireLong",
	}}
)

// longSteps returns the steps that run the tests of a level.
func longSteps(ctx context.Context, l level) ([]step, error) {
	var steps []step
	for _, module := range append([]string{""}, nestedModules()...) {
		dirs, err := packageDirs(ctx, module)
		if err != nil {
			return nil, err
		}
		for _, p := range dirs {
			tests, err := longTests(p.dir, l)
			if err != nil {
				return nil, err
			}
			if len(tests) == 0 {
				continue
			}
			next := step{module: module, packages: []string{p.path}, tests: tests, timeout: defaultTimeout}
			for _, s := range special {
				if s.module == module && (module != "" || p.path == "zebu/"+s.name) {
					next.timeout, next.startsServers = s.longTimeout, s.startsServers
				}
			}
			next.level, next.testFlags = l.name, l.testFlags[p.path]
			next.args = withoutCache(module, next.startsServers)
			if p.path == "zebu/interop/suites" { // these mostly wait
				next.args = append(next.args, "-parallel=4")
			}
			steps = append(steps, next)
		}
	}
	return steps, nil
}

func nestedModules() (modules []string) {
	for _, s := range special {
		if s.module != "" {
			modules = append(modules, s.module)
		}
	}
	return modules
}

type packageDir struct{ path, dir string }

func packageDirs(ctx context.Context, module string) ([]packageDir, error) {
	args := []string{"list", "-f", "{{.ImportPath}} {{.Dir}}", "./..."}
	if module != "" {
		args = []string{"list", "-C=" + module, "-mod=mod", "-f", "{{.ImportPath}} {{.Dir}}", "./..."}
	}
	out, err := exec.CommandContext(ctx, "go", args...).Output()
	if err != nil {
		var exit *exec.ExitError
		if errors.As(err, &exit) {
			err = fmt.Errorf("%w\n%s", err, exit.Stderr)
		}
		return nil, fmt.Errorf("list the packages: %w", err)
	}
	var all []packageDir
	for line := range strings.Lines(string(out)) {
		path, dir, _ := strings.Cut(strings.TrimSpace(line), " ")
		all = append(all, packageDir{path, dir})
	}
	return all, nil
}

func packages(ctx context.Context, module string) ([]string, error) {
	dirs, err := packageDirs(ctx, module)
	var paths []string
	for _, d := range dirs {
		paths = append(paths, d.path)
	}
	return paths, err
}

// longTests returns the tests in a directory that belong to a level.
func longTests(dir string, l level) ([]string, error) {
	files, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
	if err != nil {
		return nil, err
	}
	var tests []string
	for _, name := range files {
		f, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		for _, d := range f.Decls {
			fn, ok := d.(*ast.FuncDecl)
			if ok && strings.HasPrefix(fn.Name.Name, "Test") && callsAny(fn, l.calls) {
				tests = append(tests, fn.Name.Name)
			}
		}
	}
	return tests, nil
}

// callsAny reports whether fn calls one of the named functions directly.
func callsAny(fn *ast.FuncDecl, names []string) (found bool) {
	ast.Inspect(fn, func(n ast.Node) bool {
		if s, ok := n.(*ast.SelectorExpr); ok {
			if x, ok := s.X.(*ast.Ident); ok {
				found = found || slices.Contains(names, x.Name+"."+s.Sel.Name)
			}
		}
		return !found
	})
	return found
}
