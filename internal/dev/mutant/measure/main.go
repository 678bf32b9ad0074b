// Measure draws mechanical mutations, and reports for each which tests notice it. It runs in the
// root of the module:
//
//	go run ./internal/dev/mutant/measure [FLAGS] [NUMBER...]
//
// With numbers it tries only these mutations of the draw. A mutation that survives is no failure,
// because many change nothing that a user could see.
package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"zebu/internal/dev/mutant"
)

const (
	// mutated are the packages from which mutations are drawn.
	mutated = "zab election replica/internal/* replica storage internal/data/persist " +
		"server/internal/* gateway server"
	// tested are the packages whose tests may notice a mutation.
	tested = mutated + " internal/dev/search internal/data/* admin internal/daemon " +
		"internal/etcd/etcdmember zebutest sim"
)

// options are the flags and arguments.
type options struct {
	seed     uint64
	count    int
	jobs     int
	from     string
	tests    string
	selected []string
}

func main() {
	var o options
	flag.Uint64Var(&o.seed, "seed", 1, "selects the mutations")
	flag.IntVar(&o.count, "n", 100, "number of mutations")
	flag.IntVar(&o.jobs, "j", 4, "number of tests that run at the same time")
	flag.StringVar(&o.from, "from", mutated, "the directories and files to draw from")
	flag.StringVar(&o.tests, "tests", tested, "the directories whose tests run")
	flag.Parse()
	o.selected = flag.Args()
	if err := run(o); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func (o *options) check() error {
	if o.count < 1 || o.count > mutant.MaxMutations {
		return fmt.Errorf("-n is %d, but must be from 1 to %d", o.count, mutant.MaxMutations)
	}
	if o.jobs < 1 {
		return fmt.Errorf("-j is %d, but must be at least 1", o.jobs)
	}
	for _, text := range o.selected {
		if number, err := strconv.Atoi(text); err != nil || number < 0 || number >= o.count {
			return fmt.Errorf("%q is not a number from 0 to %d", text, o.count-1)
		}
	}
	return nil
}

func run(o options) error {
	if err := o.check(); err != nil {
		return err
	}
	mutations, err := mutant.Draw(".", expand(o.from), o.seed, o.count)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "zebu-mutations")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	// The tests have their temporary files here, and some act as another user.
	if err := os.Chmod(dir, 0o755); err != nil {
		return err
	}
	overlay, err := mutant.WriteMutations(".", dir, mutations)
	if err != nil {
		return err
	}
	tests, err := prepare(expand(o.tests), overlay, dir, o.jobs)
	if err != nil {
		return err
	}
	tryAll(o, mutations, tests)
	return nil
}

// expand splits a list of paths. A path that ends in /* stands for the packages with tests in it.
func expand(list string) (paths []string) {
	for path := range strings.FieldsSeq(list) {
		if !strings.HasSuffix(path, "/*") {
			paths = append(paths, path)
			continue
		}
		tests, _ := filepath.Glob(path + "/*_test.go") // a wrong pattern matches nothing
		for _, file := range tests {
			paths = append(paths, filepath.Dir(file))
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// tryAll tries the selected mutations, and prints each result when it is known.
func tryAll(o options, mutations []mutant.Mutation, tests []*test) {
	var tried, found atomic.Int64
	var running errgroup.Group
	running.SetLimit(o.jobs)
	for i, m := range mutations {
		number := strconv.Itoa(i)
		if len(o.selected) > 0 && !slices.Contains(o.selected, number) {
			continue
		}
		running.Go(func() error {
			result, isFound := try(number, tests)
			fmt.Printf("%3d %s:%d: %s: %s\n", i, m.File, m.Line, m.Change, result)
			tried.Add(1)
			if isFound {
				found.Add(1)
			}
			return nil
		})
	}
	_ = running.Wait() // they return no error
	fmt.Printf("Found %d of %d mutations.\n", found.Load(), tried.Load())
}

// try runs the tests that reach a mutation, until one of them fails.
func try(number string, tests []*test) (result string, found bool) {
	tried := 0
	for _, t := range tests {
		if !t.reaches(number) {
			continue
		}
		tried++
		if err := t.runMutated(number); err != nil {
			return fmt.Sprintf("found by %s %s (%v)", t.dir, t.name, err), true
		}
	}
	if tried == 0 {
		return "NOT REACHED", false
	}
	return fmt.Sprintf("SURVIVES %d tests", tried), false
}
