package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var errBroken = errors.New("broken\nthe server's log")

// fakeServers logs what a trial does with the systems a and b. The event failAt fails.
type fakeServers struct {
	events []string
	failAt string
}

func (f *fakeServers) log(event string) error {
	f.events = append(f.events, event)
	if event == f.failAt {
		return errBroken
	}
	return nil
}

func (f *fakeServers) String() string { return strings.Join(f.events, " ") }

// trial returns a trial of two rounds with the steps x and y. The events are "+a" for a start, "-a"
// for a stop, and "ax0" for step x of system a in round 0.
func (f *fakeServers) trial(s schedule) *trial[*instance] {
	t := &trial[*instance]{
		name:     "fake",
		systems:  []system{{name: "a"}, {name: "b"}},
		schedule: s,
		rounds:   2,
		start: func(_ context.Context, in *instance) (*instance, error) {
			in.onStop(func() { f.log("-" + in.name) })
			return in, f.log("+" + in.name)
		},
	}
	for _, name := range []string{"x", "y"} {
		run := func(in *instance, _ context.Context) error {
			return f.log(fmt.Sprint(in.name, name, in.round))
		}
		t.steps = append(t.steps, step[*instance]{name: name, run: run})
	}
	return t
}

func newTestRunner(t *testing.T) *runner {
	return &runner{tempDir: t.TempDir(), progress: io.Discard, results: newResults()}
}

func assertEmptyDir(t *testing.T, dir string) {
	t.Helper()
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	assert.Empty(t, left, "data directories are left")
}

func TestOrderOfTurns(t *testing.T) {
	for _, test := range []struct {
		name      string
		schedule  schedule
		alternate bool
		roundsOfY int
		want      string
	}{
		{
			name:     "one by one",
			schedule: oneByOne,
			want:     "+a ax0 ay0 -a +b bx0 by0 -b +a ax1 ay1 -a +b bx1 by1 -b",
		},
		{
			name:      "one by one, alternating",
			schedule:  oneByOne,
			alternate: true,
			want:      "+a ax0 ay0 -a +b bx0 by0 -b +b bx1 by1 -b +a ax1 ay1 -a",
		},
		{
			name:     "round by round",
			schedule: roundByRound,
			want:     "+a +b ax0 bx0 ay0 by0 ax1 bx1 ay1 by1 -b -a",
		},
		{
			name:      "round by round, alternating",
			schedule:  roundByRound,
			alternate: true,
			want:      "+a +b ax0 bx0 ay0 by0 bx1 ax1 by1 ay1 -b -a",
		},
		{
			name:      "step by step, with more rounds of one step",
			schedule:  stepByStep,
			alternate: true,
			roundsOfY: 3,
			want:      "+a +b ax0 bx0 bx1 ax1 ay0 by0 by1 ay1 ay2 by2 -b -a",
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			f, r := new(fakeServers), newTestRunner(t)
			fake := f.trial(test.schedule)
			fake.alternate = test.alternate
			fake.steps[1].rounds = test.roundsOfY
			require.NoError(t, fake.run(t.Context(), r))
			assert.Equal(t, test.want, f.String())
			assertEmptyDir(t, r.tempDir)
		})
	}
}

func TestFailureStopsAllSystems(t *testing.T) {
	for _, test := range []struct {
		schedule              schedule
		failAt, want, message string
	}{
		{oneByOne, "+a", "+a -a", "a, fake: broken"},
		{oneByOne, "bx0", "+a ax0 ay0 -a +b bx0 -b", "b, x: broken"},
		{roundByRound, "+b", "+a +b -b -a", "b, fake: broken"},
		{roundByRound, "ay0", "+a +b ax0 bx0 ay0 -b -a", "a, y: broken"},
		{stepByStep, "ax1", "+a +b ax0 bx0 ax1 -b -a", "a, x: broken"},
	} {
		t.Run(test.failAt, func(t *testing.T) {
			f, r := &fakeServers{failAt: test.failAt}, newTestRunner(t)
			err := f.trial(test.schedule).run(t.Context(), r)
			assert.ErrorIs(t, err, errBroken)
			assert.ErrorContains(t, err, test.message)
			assert.Equal(t, test.want, f.String())
			assertEmptyDir(t, r.tempDir)
		})
	}
}

func TestKeepGoingDropsOnlyTheFailedSystem(t *testing.T) {
	for _, test := range []struct {
		schedule              schedule
		failAt, want, failure string
	}{
		{oneByOne, "ax0", "+a ax0 -a +b bx0 by0 -b", "a, x: broken"},
		{roundByRound, "+a", "+a -a +b bx0 by0 -b", "a, fake: broken"},
		{roundByRound, "bx0", "+a +b ax0 bx0 -b ay0 -a", "b, x: broken"},
	} {
		t.Run(test.failAt, func(t *testing.T) {
			f, r := &fakeServers{failAt: test.failAt}, newTestRunner(t)
			fake := f.trial(test.schedule)
			fake.rounds, fake.keepGoing = 1, true
			require.NoError(t, fake.run(t.Context(), r))
			assert.Equal(t, test.want, f.String())
			assert.Equal(t, []string{test.failure}, r.results.failures)
		})
	}
}

func TestKeepGoingSurvivesItsLimitButNoInterrupt(t *testing.T) {
	stalled := func(stall func(context.Context)) *trial[*instance] {
		fake := new(fakeServers).trial(roundByRound)
		fake.keepGoing = true
		fake.steps[0].run = func(_ *instance, ctx context.Context) error {
			stall(ctx)
			return nil
		}
		return fake
	}
	r := newTestRunner(t)
	limited := stalled(func(ctx context.Context) { <-ctx.Done() })
	limited.limit = time.Millisecond
	require.NoError(t, limited.run(t.Context(), r))
	assert.Equal(t, []string{"fake: context deadline exceeded"}, r.results.failures)

	ctx, interrupt := context.WithCancel(t.Context())
	interrupted := stalled(func(context.Context) { interrupt() })
	assert.ErrorIs(t, interrupted.run(ctx, r), context.Canceled)
	assertEmptyDir(t, r.tempDir)
}

func TestCleanupsRunInReverseWhileTheDirectoryExists(t *testing.T) {
	var order []string
	start := func(_ context.Context, in *instance) error {
		in.onStop(func() {
			assert.DirExists(t, in.dir)
			order = append(order, "servers")
		})
		in.onStop(func() { order = append(order, "clients") })
		return os.WriteFile(filepath.Join(in.dir, "data"), nil, 0o644)
	}
	r := newTestRunner(t)
	require.NoError(t, eachAlone("", []system{{name: "a"}}, start).run(t.Context(), r))
	assert.Equal(t, []string{"clients", "servers"}, order)
	assertEmptyDir(t, r.tempDir)
}
