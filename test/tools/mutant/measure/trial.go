package main

import (
	"fmt"
	"io"
	"slices"
	"sync"

	"zebu/test/tools/mutant"
)

// trial records what the tests have made of the mutations. A mutation's number is its index.
type trial struct {
	mutations []mutant.Mutation
	tried     []int
	out       io.Writer
	leftOut   []string // the tests that fail without a mutation

	mu       sync.Mutex
	found    map[int]bool
	survived map[int]int // the number of tests
}

func newTrial(mutations []mutant.Mutation, tried []int, out io.Writer) *trial {
	return &trial{
		mutations: mutations,
		tried:     tried,
		out:       out,
		found:     map[int]bool{},
		survived:  map[int]int{},
	}
}

// open returns the mutations of a group that no test has found yet.
func (t *trial) open(group []int) []int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(group), func(i int) bool { return t.found[i] })
}

// runner runs one test with some mutations active. It returns all mutations whose code has run, and
// the test's failure.
type runner func(active []int) (reached map[int]bool, err error)

// try runs a test against a group of mutations. Most pass most tests, so they are all active at
// once, and only a group that fails is halved.
func (t *trial) try(name string, run runner, group []int) {
	group = t.open(group)
	if len(group) == 0 {
		return
	}
	reached, err := run(group)
	// One mutation can keep the test from reaching another.
	var hit, hidden []int
	for _, i := range group {
		if reached[i] {
			hit = append(hit, i)
		} else {
			hidden = append(hidden, i)
		}
	}
	switch {
	case len(hit) == 0: // what this test reaches depends on timing
		return
	case err == nil:
		t.record(hit, "")
	case len(hit) == 1:
		t.record(hit, confirm(name, run, hit))
	default:
		t.try(name, run, hit[:len(hit)/2])
		t.try(name, run, hit[len(hit)/2:])
	}
	t.try(name, run, hidden)
}

// confirm describes how a test fails with one mutation. A busy machine can make a test fail or seem
// to hang, so it returns "" unless the test passes without the mutation, and then fails again.
func confirm(name string, run runner, one []int) string {
	if _, err := run(nil); err != nil {
		return ""
	}
	if _, err := run(one); err != nil {
		return fmt.Sprintf("%s (%v)", name, err)
	}
	return ""
}

// record notes the result of one test, and prints it if the test has failed.
func (t *trial) record(group []int, failure string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, i := range group {
		if failure == "" {
			t.survived[i]++
		} else if !t.found[i] {
			t.found[i] = true
			fmt.Fprintf(t.out, "%s: found by %s\n", describe(i, t.mutations[i]), failure)
		}
	}
}

// report prints the mutations that no test has found, and returns their number.
func (t *trial) report() int {
	open := t.open(t.tried)
	for _, i := range open {
		result := "NOT REACHED"
		if t.survived[i] > 0 {
			result = fmt.Sprintf("SURVIVES %d tests", t.survived[i])
		}
		fmt.Fprintf(t.out, "%s: %s\n", describe(i, t.mutations[i]), result)
	}
	for _, name := range t.leftOut {
		fmt.Fprintf(t.out, "Left out, because it fails without a mutation: %s\n", name)
	}
	fmt.Fprintf(t.out, "Found %d of %d mutations.\n", len(t.tried)-len(open), len(t.tried))
	return len(open)
}
