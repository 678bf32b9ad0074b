package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"time"
)

// trial runs the same steps on several systems. S is the type of a system's running servers.
type trial[S any] struct {
	name    string // for errors that belong to no step; "" for "start"
	systems []system
	// start starts the servers of a system and prepares them for the steps.
	start func(context.Context, *instance) (S, error)
	steps []step[S]

	schedule schedule
	rounds   int // 0 means one
	// alternate reverses the order of the systems in every second round, so that each is first
	// equally often.
	alternate bool
	// syncDisk waits for the disk between the systems of oneByOne, or the steps of stepByStep.
	syncDisk bool

	limit time.Duration // 0 for none
	// keepGoing drops a system that fails and goes on with the others. The section names the
	// failure.
	keepGoing bool
}

// eachAlone returns a trial in which one function starts and measures each system.
func eachAlone(
	name string, systems []system, measure func(context.Context, *instance) error,
) *trial[*instance] {
	start := func(ctx context.Context, in *instance) (*instance, error) {
		return in, measure(ctx, in)
	}
	return &trial[*instance]{name: name, systems: systems, start: start}
}

// step is what a system does in one turn. It records its figures in the system's [instance].
type step[S any] struct {
	name   string
	run    func(S, context.Context) error
	rounds int // only for stepByStep; 0 means those of the trial
}

// schedule is the order of a trial's turns.
type schedule int

const (
	// oneByOne starts a system, runs all steps and stops it. Each round has new servers.
	oneByOne schedule = iota
	// roundByRound starts all systems first. In each round they take turns at each step, so that
	// other activity on the machine affects all alike.
	roundByRound
	// stepByStep is like roundByRound, but finishes all rounds of a step before the next step.
	stepByStep
)

// system is a server or an ensemble to measure.
type system struct {
	name  string
	kinds []*serverKind // one for each member
}

// systemsOf returns a system with n members for each kind.
func systemsOf(n int, kinds ...*serverKind) (systems []system) {
	for _, k := range kinds {
		systems = append(systems, system{k.name, slices.Repeat([]*serverKind{k}, n)})
	}
	return systems
}

// instance is a system between its start and its stop.
type instance struct {
	system
	runner   *runner
	dir      string // for the servers' data; it is removed at the stop
	round    int    // the current one, from 0
	cleanups []func()
}

// onStop registers a function for the stop. The last one is called first, also after an error.
func (in *instance) onStop(cleanup func()) { in.cleanups = append(in.cleanups, cleanup) }

func (in *instance) stop() {
	for _, cleanup := range slices.Backward(in.cleanups) {
		cleanup()
	}
	in.cleanups = nil
	_ = os.RemoveAll(in.dir) // the runner removes its parent too
}

// record adds a sample of a figure, and prints it.
func (in *instance) record(key string, value float64) {
	in.runner.results.addSample(in.name, key, value)
	fmt.Fprintf(in.runner.progress, "%-7s %-28s %.4g\n", in.name, key, value)
}

// participant is an instance with its servers.
type participant[S any] struct {
	*instance
	servers S
	failed  bool
}

func (t *trial[S]) run(ctx context.Context, r *runner) error {
	limited, cancel := withLimit(ctx, t.limit)
	defer cancel()
	run := t.runSideBySide
	if t.schedule == oneByOne {
		run = t.runOneByOne
	}
	err := run(limited, r)
	if err != nil && t.keepGoing && ctx.Err() == nil {
		r.results.addFailure(fmt.Errorf("%s: %w", t.name, err))
		return nil
	}
	return err
}

func (t *trial[S]) runOneByOne(ctx context.Context, r *runner) error {
	for round := range max(t.rounds, 1) {
		for _, sys := range inOrder(t.systems, t.reverses(round)) {
			if err := t.runAlone(ctx, r, sys, round); err != nil {
				return err
			}
			if err := t.awaitDisk(r); err != nil {
				return err
			}
		}
	}
	return nil
}

func (t *trial[S]) runAlone(ctx context.Context, r *runner, sys system, round int) error {
	p := &participant[S]{instance: &instance{system: sys, runner: r, round: round}}
	defer p.stop()
	if err := t.startParticipant(ctx, p); err != nil {
		return err
	}
	for _, s := range t.steps {
		if err := t.takeTurns(ctx, []*participant[S]{p}, s, round); err != nil {
			return err
		}
	}
	return nil
}

func (t *trial[S]) runSideBySide(ctx context.Context, r *runner) error {
	var all []*participant[S]
	for _, sys := range t.systems {
		p := &participant[S]{instance: &instance{system: sys, runner: r}}
		defer p.stop()
		if err := t.startParticipant(ctx, p); err != nil {
			return err
		}
		all = append(all, p)
	}
	if t.schedule == stepByStep {
		return t.runStepByStep(ctx, r, all)
	}
	for round := range max(t.rounds, 1) {
		for _, s := range t.steps {
			if err := t.takeTurns(ctx, all, s, round); err != nil {
				return err
			}
		}
	}
	return nil
}

func (t *trial[S]) runStepByStep(ctx context.Context, r *runner, all []*participant[S]) error {
	for _, s := range t.steps {
		if err := t.awaitDisk(r); err != nil {
			return err
		}
		for round := range cmp.Or(s.rounds, t.rounds, 1) {
			if err := t.takeTurns(ctx, all, s, round); err != nil {
				return err
			}
		}
	}
	return nil
}

func (t *trial[S]) startParticipant(ctx context.Context, p *participant[S]) (err error) {
	if err := ctx.Err(); err != nil {
		return err
	}
	if p.dir, err = os.MkdirTemp(p.runner.tempDir, ""); err != nil {
		return err
	}
	if p.servers, err = t.start(ctx, p.instance); err != nil {
		return t.fail(ctx, p, cmp.Or(t.name, "start"), err)
	}
	return nil
}

// takeTurns runs one round of a step.
func (t *trial[S]) takeTurns(
	ctx context.Context, all []*participant[S], s step[S], round int,
) error {
	for _, p := range inOrder(all, t.reverses(round)) {
		if p.failed {
			continue
		}
		p.round = round
		if err := s.run(p.servers, ctx); err != nil {
			if err := t.fail(ctx, p, s.name, err); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

// fail handles the error of a system. It returns nil if the trial goes on.
func (t *trial[S]) fail(ctx context.Context, p *participant[S], what string, err error) error {
	err = fmt.Errorf("%s, %s: %w", p.name, what, err)
	if !t.keepGoing {
		return err
	}
	fmt.Fprintln(p.runner.progress, err)
	p.runner.results.addFailure(err)
	p.failed = true
	p.stop()
	return ctx.Err()
}

func (t *trial[S]) reverses(round int) bool { return t.alternate && round%2 == 1 }

func inOrder[T any](list []T, reversed bool) []T {
	list = slices.Clone(list)
	if reversed {
		slices.Reverse(list)
	}
	return list
}

func (t *trial[S]) awaitDisk(r *runner) error {
	if !t.syncDisk {
		return nil
	}
	return syncDisk(r.tempDir)
}

// syncDisk waits until the file system of a directory has written everything. Otherwise the next
// measurement would wait for the writes of the previous one.
func syncDisk(dir string) error { return exec.Command("sync", "-f", dir).Run() }
