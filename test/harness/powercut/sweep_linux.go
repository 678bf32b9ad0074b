//go:build amd64 || arm64

package powercut

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// quickFailures is how many calls fail at most in a quick sweep.
const quickFailures = 8

// Sweep checks the states that a power cut can leave before each call of a command that changes
// Dir, and after its end. Then it makes each of these calls fail in a run of its own, and checks
// what the command leaves. It stops at the first failure of the test.
//
// Afterwards Dir has the result of an undisturbed run. For the rest of the test, fsyncs of its
// goroutine do nothing.
func Sweep(t *testing.T, c Command) {
	t.Helper()
	if err := skipSyncs(); err != nil {
		skip(t, "seccomp", err)
	}
	root, err := filepath.EvalSymlinks(c.Dir)
	require.NoError(t, err)
	c.Dir = root
	s := &sweep{Command: c, t: t, seen: map[outcome]bool{}}
	s.first = s.current()
	whole := s.run(0, true)
	require.NoError(t, whole.err, "an undisturbed run")
	require.NotZero(t, whole.calls, "calls that change %s", c.Dir)
	last := s.current()
	s.check(whole.cuts)
	step := 1
	if c.Quick {
		step += whole.calls / quickFailures
	}
	for n := whole.calls; n > 0; n -= step {
		r := s.run(n, false)
		if r.err == nil { // it has ignored the failure, so a power cut must not undo its work
			r = s.run(n, true)
		}
		cause := fmt.Sprintf("the result %q", fmt.Sprint(r.err))
		s.check(append(r.cuts, s.unseen(r.state, s.current(), r.failure+cause)...))
	}
	require.NoError(t, last.replace(c.Dir))
	t.Logf("%d calls, %d states", whole.calls, len(s.seen))
}

// FailSyncs makes each fsync of a command below dir fail in a run of its own, and requires an
// error. [Sweep] accepts success, if a later fsync does the same work or nothing depends on it.
// tolerated has the path from dir of each fsync that may fail. Afterwards dir has its first state.
func FailSyncs(t *testing.T, dir string, command func() error, tolerated ...string) {
	t.Helper()
	root, err := filepath.EvalSymlinks(dir)
	require.NoError(t, err)
	s := &sweep{Command: Command{Dir: root, Run: func(func(string)) error { return command() }}, t: t}
	s.first = s.current()
	whole := s.run(0, false)
	require.NoError(t, whole.err, "an undisturbed run")
	require.NotEmpty(t, whole.syncs, "fsyncs below %s", dir)
	for _, n := range whole.syncs {
		r := s.run(n, false)
		if r.err != nil || !r.failed.isSync() { // a goroutine can change the numbers
			continue
		}
		path, _ := filepath.Rel(root, r.failed.path)
		i := slices.Index(tolerated, path)
		require.NotEqual(t, -1, i, "%ssuccess", r.failure)
		tolerated = slices.Concat(tolerated[:i], tolerated[i+1:])
	}
	require.NoError(t, s.first.replace(root))
}

type sweep struct {
	Command
	t     *testing.T
	first *image
	seen  map[outcome]bool
}

// outcome is the same for states that need only one check.
type outcome struct {
	State
	files string
}

// cut is a state to check.
type cut struct {
	State
	files *image
	cause string
}

func (s *sweep) current() *image {
	d := newDisk(s.Dir)
	defer d.close()
	require.NoError(s.t, d.err)
	return d.image(func(*change) bool { return true }, true)
}

// unseen returns the state, unless it has been returned before.
func (s *sweep) unseen(state State, files *image, cause string) []cut {
	o := outcome{state, files.list("", s.Scratch)}
	withoutFailure := o
	withoutFailure.HasFailed = false
	if s.seen[o] || s.seen[withoutFailure] {
		return nil
	}
	s.seen[o] = true
	return []cut{{state, files, cause}}
}

func (s *sweep) check(cuts []cut) {
	var c cut
	defer func() {
		if s.t.Failed() {
			s.t.Fatalf("after %s, with %+v and these files:\n%s", c.cause, c.State, c.files.list("", nil))
		}
	}()
	for _, c = range cuts {
		require.NoError(s.t, c.files.replace(s.Dir))
		s.Check(c.State)
		if s.t.Failed() {
			return
		}
	}
}

// run is one run of the command.
type run struct {
	*sweep
	failAt int   // the number of the call that fails, or 0
	disk   *disk // nil if the power stays on
	err    error

	mu      sync.Mutex // guards the following, and disk
	calls   int
	syncs   []int  // the numbers of the calls that are fsyncs
	failure string // describes the call that has failed
	failed  call
	state   State
	cuts    []cut
}

// run runs the command from the first state. After a failed call, only its end is a point for a
// power cut.
func (s *sweep) run(failAt int, cutsPower bool) *run {
	require.NoError(s.t, s.first.replace(s.Dir))
	r := &run{sweep: s, failAt: failAt}
	if cutsPower {
		r.disk = newDisk(s.Dir)
		defer r.disk.close()
	}
	err := intercept(s.Dir, func() { r.err = s.Run(r.note) }, r.before)
	if isUnsupported(err) {
		skip(s.t, "seccomp notifications of Linux 5.19", err)
	}
	require.NoError(s.t, err)
	r.state.Done = r.err == nil
	if cutsPower {
		r.disk.scan()
		r.cutPower("the end")
		require.NoError(s.t, r.disk.err)
	}
	return r
}

func (r *run) note(text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.state.Note = text
}

// before is called while the command waits in a call. It reports whether that succeeds.
func (r *run) before(c call) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	// If a call for this file fails, Badger ends the process. A power cut covers that.
	if filepath.Base(c.path) == "DISCARD" && r.failAt == r.calls+1 {
		r.failAt++
	}
	r.calls++
	if c.isSync() {
		r.syncs = append(r.syncs, r.calls)
	}
	where := fmt.Sprintf("call %d (%s %s)", r.calls, c.name, c.path)
	if r.calls == r.failAt {
		r.failure, r.state.HasFailed = "a failure of "+where+", and ", true
		r.failed = c
	}
	if r.disk != nil {
		r.disk.scan()
		if r.failAt == 0 {
			r.cutPower(where)
		}
		if r.calls != r.failAt {
			r.disk.perform(c)
		}
	}
	return r.calls != r.failAt
}

func (r *run) cutPower(where string) {
	images := r.disk.crashes(r.Quick)
	for _, what := range slices.Sorted(maps.Keys(images)) {
		cause := fmt.Sprintf("%sa power cut at %s that keeps %s", r.failure, where, what)
		r.cuts = append(r.cuts, r.unseen(r.state, images[what], cause)...)
	}
}

// skip ends a test that the kernel cannot run. On CI, that is a failure.
func skip(t *testing.T, needs string, err error) {
	t.Helper()
	if os.Getenv("CI") != "" {
		t.Fatalf("needs %s: %v", needs, err)
	}
	t.Skipf("needs %s: %v", needs, err)
}
