//go:build mutants

package sim

import (
	"flag"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"zebu/internal/dev/mutant"
)

var (
	mutantFlag = flag.String("sim.mutants", "", "comma-separated names of the bugs to test; empty for all")
	boundFlag  = flag.Uint64("sim.bound", 60, "maximum number of seeds for each bug")
	fromMutant = flag.Uint64("sim.mutantfrom", 1, "the first seed")
)

// recorder is a testing.TB that records failures.
type recorder struct {
	testing.TB
	why      string
	cleanups []func()
}

func (r *recorder) Helper()                   {}
func (r *recorder) Log(...any)                {}
func (r *recorder) Logf(string, ...any)       {}
func (r *recorder) Cleanup(f func())          { r.cleanups = append(r.cleanups, f) }
func (r *recorder) Failed() bool              { return r.why != "" }
func (r *recorder) Error(args ...any)         { r.fail(fmt.Sprint(args...)) }
func (r *recorder) Errorf(f string, a ...any) { r.fail(fmt.Sprintf(f, a...)) }
func (r *recorder) Fatal(args ...any)         { r.Error(args...); runtime.Goexit() }
func (r *recorder) Fatalf(f string, a ...any) { r.Errorf(f, a...); runtime.Goexit() }

func (r *recorder) fail(why string) {
	if r.why == "" {
		r.why = why
	}
}

// fails returns the failure of a scenario, or "" if it passes.
func fails(run func(testing.TB)) string {
	r := &recorder{}
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer func() {
			if p := recover(); p != nil {
				r.fail(fmt.Sprint("panic: ", p))
			}
		}()
		run(r)
	}()
	<-done
	return r.why
}

// TestScenariosSeeTheirBugs puts back the bugs of each scenario, one at a time. The scenario must
// then fail.
func TestScenariosSeeTheirBugs(t *testing.T) {
	defer func() { mutant.Active = mutant.None }()
	for _, d := range scenarios {
		for _, b := range d.bugs {
			mutant.Active = b
			if why := fails(d.run); why == "" {
				t.Errorf("%s does not see %v", d.id, b)
			} else {
				t.Logf("%s sees %v: %.120s", d.id, b, why)
			}
		}
	}
}

// runSeed runs a seed. It returns a panic as an error, because a bug may cause one.
func runSeed(seed uint64) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	return Run(seed, nil).Err
}

// TestMutants puts back each bug, and looks for a seed that fails. If there is none, it looks for a
// scenario.
func TestMutants(t *testing.T) {
	defer func() { mutant.Active = mutant.None }()
	wanted := strings.Split(*mutantFlag, ",")
	var bySeed, byScenario, unseen []string
	for b := mutant.None + 1; b < mutant.Count; b++ {
		if *mutantFlag != "" && !slices.Contains(wanted, b.String()) || mutant.InServers[b] != "" {
			continue
		}
		mutant.Active = b
		if seed, err := firstSeed(); err != nil {
			bySeed = append(bySeed, b.String())
			t.Logf("%v: seed %d: %.150v", b, seed, err)
		} else if id, why := firstScenario(); why != "" {
			byScenario = append(byScenario, fmt.Sprintf("%v (%s)", b, id))
			t.Logf("%v: %s: %.150s", b, id, why)
		} else {
			unseen = append(unseen, b.String())
			t.Errorf("%v: not seen by %d seeds and the scenarios", b, *boundFlag)
		}
	}
	t.Logf("%d by seeds\n%d by scenarios only: %s\n%d not at all: %s", len(bySeed),
		len(byScenario), strings.Join(byScenario, ", "), len(unseen), strings.Join(unseen, ", "))
}

// firstSeed returns the first seed that fails, and its error.
func firstSeed() (seed uint64, err error) {
	for seed = *fromMutant; seed < *fromMutant+*boundFlag; seed++ {
		if err = runSeed(seed); err != nil {
			break
		}
	}
	return seed, err
}

// firstScenario returns the first scenario that fails, and its failure.
func firstScenario() (id, why string) {
	for _, d := range scenarios {
		if why = fails(d.run); why != "" {
			return d.id, why
		}
	}
	return "", ""
}
