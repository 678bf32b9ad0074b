// Measure makes mechanical mutations, and reports for each which test notices it. It runs in the
// root of the module:
//
//	go run ./test/tools/mutant/measure [FLAGS] [NUMBER...]
//
// With numbers it tries only these mutations of the selection. Without -check, a mutation that
// survives is no failure, because many change nothing that a user could see.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"

	"zebu/test/tools/mutant"
)

// options are the flags and arguments.
type options struct {
	seed        uint64
	count, jobs int
	kinds       string
	since       string
	from, tests string
	list, check bool
	numbers     []string
}

func main() {
	var o options
	flag.Uint64Var(&o.seed, "seed", 1, "selects the mutations of a draw")
	flag.IntVar(&o.count, "n", 0, "draw this many mutations; 100, or all with -select or -since")
	flag.IntVar(&o.jobs, "j", 4, "number of tests that run at the same time")
	flag.StringVar(&o.kinds, "select", "", "only these mutations: fsync, fsync-error, permission")
	flag.StringVar(&o.since, "since", "", "mutate only the lines changed since this `commit`")
	flag.StringVar(&o.from, "from", "", "the files and directories to mutate, as in 'zab server/...'")
	flag.StringVar(&o.tests, "tests", "", "the directories whose tests run")
	flag.BoolVar(&o.list, "list", false, "print the mutations, and run no test")
	flag.BoolVar(&o.check, "check", false, "fail if a mutation survives; skip those in survivors.txt")
	flag.Parse()
	o.numbers = flag.Args()
	if err := run(o); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(o options) error {
	if o.count < 0 || o.jobs < 1 {
		return errors.New("-n and -j must be positive")
	}
	mutations, err := o.selectMutations()
	if err != nil {
		return err
	}
	open, err := o.toTry(mutations)
	if err != nil {
		return err
	}
	if o.list {
		for _, i := range open {
			fmt.Println(describe(i, mutations[i]))
		}
		return nil
	}
	t := newTrial(mutations, open, os.Stdout)
	err = t.runPackages(o.tests, o.jobs)
	if err == nil && o.check && len(t.open(open)) > 0 {
		fmt.Println("Trying the survivors again, because other mutations may have cancelled them.")
		t.survived, t.leftOut = map[int]int{}, nil
		err = t.runPackages(o.tests, o.jobs)
	}
	if err != nil {
		return err
	}
	if survivors := t.report(); survivors > 0 && o.check {
		return fmt.Errorf("%d mutations survive: add tests, or give the reasons in %s",
			survivors, survivorsFile)
	}
	return nil
}

// toTry returns the numbers of the mutations that the tests must run against.
func (o *options) toTry(mutations []mutant.Mutation) (open []int, err error) {
	for _, text := range o.numbers {
		number, err := strconv.Atoi(text)
		if err != nil || number < 0 || number >= len(mutations) {
			return nil, fmt.Errorf("%q is not a number from 0 to %d", text, len(mutations)-1)
		}
		open = append(open, number)
	}
	if len(open) == 0 {
		for i := range mutations {
			open = append(open, i)
		}
	}
	if !o.check {
		return open, nil
	}
	listed, err := parseSurvivors(survivors)
	if err != nil {
		return nil, err
	}
	all := len(open)
	open = slices.DeleteFunc(open, func(i int) bool { return listed[keyOf(mutations[i])] })
	fmt.Printf("Skipping %d of %d mutations, which are in %s.\n", all-len(open), all, survivorsFile)
	return open, nil
}

func describe(number int, m mutant.Mutation) string {
	return fmt.Sprintf("%3d %s:%d: %s", number, m.File, m.Line, m.Change)
}
