package main

import (
	"cmp"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"zebu/test/tools/mutant"
)

// notTested matches the packages whose tests run only if -tests names them. The exhaustive search
// and the simulator are exceptions, because they test the product.
var notTested = regexp.MustCompile(`^(test|bench|dist|lab|examples)(/|$)`)

// suite is the tests of one package.
type suite struct {
	dir  string
	uses []string // the directories that they import, also indirectly
}

// startsZebu reports whether the tests can run the binary, and so reach every package.
func (s suite) startsZebu() bool { return slices.Contains(s.uses, "test/harness/peers") }

// listSuites returns the selected packages that have tests, the lower layers first.
func listSuites(patterns string) (suites []suite, err error) {
	const format = `{{if eq .Name "main"}}{{.ImportPath}} {{join .Deps " "}}{{end}}`
	out, err := output("go", "list", "-test", "-f", format, "./...")
	for line := range strings.Lines(out) {
		name, imports, _ := strings.Cut(line, " ")
		dir, isTest := strings.CutSuffix(strings.TrimPrefix(name, "zebu/"), ".test")
		isDefault := !notTested.MatchString(dir) || dir == "test/search" || dir == "lab/sim"
		if !isTest || !matches(patterns, dir) || (patterns == "" && !isDefault) {
			continue
		}
		s := suite{dir: dir}
		for imported := range strings.FieldsSeq(imports) {
			if used, ok := strings.CutPrefix(imported, "zebu/"); ok {
				s.uses = append(s.uses, used)
			}
		}
		suites = append(suites, s)
	}
	if err == nil && len(suites) == 0 {
		err = fmt.Errorf("-tests %q selects no package with tests", patterns)
	}
	slices.SortStableFunc(suites, func(a, b suite) int { return len(a.uses) - len(b.uses) })
	return suites, err
}

// runPackages runs the tests of one package after the other, until all mutations are found.
func (t *trial) runPackages(patterns string, jobs int) error {
	suites, err := listSuites(patterns)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "zebu-mut")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	// The tests have their temporary files here, and some act as another user.
	if err := os.Chmod(dir, 0o755); err != nil {
		return err
	}
	overlay, err := mutant.WriteMutations(".", dir, t.mutations)
	if err != nil {
		return err
	}
	b := &builder{dir: dir, overlay: overlay, mutations: len(t.mutations)}
	for s, ok := t.next(&suites); ok; s, ok = t.next(&suites) {
		tests, err := b.compile(s)
		if err != nil {
			return err
		}
		if err := t.runTests(tests, jobs); err != nil {
			return err
		}
		if err := os.RemoveAll(filepath.Join(dir, "t")); err != nil {
			return err
		}
	}
	return nil
}

// next takes the package that is most likely to find an open mutation: one that has it, or else one
// that can reach it.
func (t *trial) next(suites *[]suite) (suite, bool) {
	mutated := map[string]bool{}
	for _, i := range t.open(t.tried) {
		mutated[path.Dir(t.mutations[i].File)] = true
	}
	i := slices.IndexFunc(*suites, func(s suite) bool { return mutated[s.dir] })
	if i < 0 && len(mutated) > 0 {
		i = slices.IndexFunc(*suites, func(s suite) bool {
			return s.startsZebu() || slices.ContainsFunc(s.uses, func(d string) bool { return mutated[d] })
		})
	}
	if i < 0 {
		return suite{}, false
	}
	s := (*suites)[i]
	*suites = slices.Delete(*suites, i, i+1)
	return s, true
}

// runTests runs each test without a mutation, and then against those that it has reached, the
// quickest test first.
func (t *trial) runTests(tests []*test, jobs int) error {
	var running errgroup.Group
	running.SetLimit(jobs)
	for _, test := range tests {
		running.Go(test.measure)
	}
	if err := running.Wait(); err != nil {
		return err
	}
	slices.SortFunc(tests, func(a, b *test) int { return cmp.Compare(a.took, b.took) })
	for _, test := range tests {
		if test.took == 0 {
			t.leftOut = append(t.leftOut, test.dir+" "+test.name)
		}
		group := slices.DeleteFunc(t.open(t.tried), func(i int) bool { return !test.reaches[i] })
		running.Go(func() error {
			t.try(test.dir+" "+test.name, test.runMutated, group)
			return nil
		})
	}
	return running.Wait()
}
