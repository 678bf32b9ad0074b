//go:build mutants

package sim

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"zebu/test/tools/mutant"
)

// seedsForEachBug is how many seeds TestMutants tries for a bug that no scenario lists.
const seedsForEachBug = 60

// setCrashRounds changes crashRounds until the test ends.
func setCrashRounds(t *testing.T, n uint64) {
	before := crashRounds
	crashRounds = n
	t.Cleanup(func() { crashRounds = before })
}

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
func (r *recorder) Name() string              { return "" }
func (r *recorder) FailNow()                  { runtime.Goexit() }
func (r *recorder) SkipNow()                  { runtime.Goexit() }
func (r *recorder) Failed() bool              { return r.why != "" }
func (r *recorder) Error(args ...any)         { r.fail(fmt.Sprint(args...)) }
func (r *recorder) Errorf(f string, a ...any) { r.fail(fmt.Sprintf(f, a...)) }
func (r *recorder) Fatal(args ...any)         { r.Error(args...); runtime.Goexit() }
func (r *recorder) Fatalf(f string, a ...any) { r.Errorf(f, a...); runtime.Goexit() }

func (r *recorder) fail(why string) {
	if r.why == "" {
		r.why, _, _ = strings.Cut(strings.TrimSpace(why), "\n") // testify begins with a line break
	}
}

// fails returns the failure of a test, or "" if it passes. A bug may also cause a panic.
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

// TestMutants puts back each bug, and fails if the simulation does not find it. It needs the
// patched source, with which "make mutants" runs it.
func TestMutants(t *testing.T) {
	if why := firstFailingSeed(); why != "" {
		t.Fatalf("without a bug: %s", why)
	}
	if why := firstFailingScenario(); why != "" {
		t.Fatalf("without a bug: %s", why)
	}
	for _, b := range mutant.Bugs {
		if _, ok := mutant.ServerTests[b.Name]; ok {
			continue
		}
		t.Run(b.Name, func(t *testing.T) {
			mutant.Active = b.Name
			defer func() { mutant.Active = "" }()
			if b.Name == "SnapshotDirNotSynced" {
				setCrashRounds(t, 20) // only a few crashes show this bug
			}
			find(t, b)
		})
	}
}

// find looks for the active bug. Every scenario that lists it must fail from some starting state.
// If there is none, a seed or another scenario must fail.
func find(t *testing.T, b mutant.Bug) {
	listed := false
	for _, s := range scenarios {
		if !slices.Contains(s.bugs, b.Name) {
			continue
		}
		listed = true
		if why := failsFromAnyStart(s); why != "" {
			t.Logf("scenario %q: %.150s", s.id, why)
		} else {
			t.Errorf("scenario %q does not notice that %s", s.id, b.Description)
		}
	}
	if listed {
		return
	}
	why := firstFailingSeed()
	if why == "" {
		why = firstFailingScenario()
	}
	if why == "" {
		t.Fatalf("no seed and no scenario notices that %s", b.Description)
	}
	t.Logf("%.150s", why)
}

// failsFromAnyStart returns the first failure of a scenario from one of the starting states, or "".
func failsFromAnyStart(s scenario) string {
	for n, start := range starts {
		if why := fails(func(t testing.TB) { s.run(trial{t, n, 1}) }); why != "" {
			return start.name + ": " + why
		}
	}
	return ""
}

// firstFailingSeed describes the first seed that fails. It returns "" if all pass.
func firstFailingSeed() string {
	for seed := uint64(1); seed <= seedsForEachBug; seed++ {
		why := fails(func(t testing.TB) {
			if err := Run(seed, nil).Err; err != nil {
				t.Error(err)
			}
		})
		if why != "" {
			return fmt.Sprintf("seed %d: %s", seed, why)
		}
	}
	return ""
}

// firstFailingScenario describes the first scenario that fails. It returns "" if all pass.
func firstFailingScenario() string {
	for _, s := range scenarios {
		if why := fails(s.run); why != "" {
			return fmt.Sprintf("scenario %q: %s", s.id, why)
		}
	}
	return ""
}
