//go:build unix

package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/wait"
)

// stubs notes each target that runs. A file in bin changes what a target does.
const stubs = `
RAN = echo $@ >>bin/ran
good:
	$(RAN)
bad:
	$(RAN); test -e bin/repaired
partial:
	@$(RAN); echo '*** LEFT OUT: no database'
slow:
	$(RAN); (trap 'touch bin/ended; exit 1' TERM; touch bin/waiting; \
		while test -e bin/hang; do sleep 0.05; done); true
measure:
	$(RAN); echo figures $(STUB_ROUNDS)
edit:
	$(RAN); echo text >new.go
compute:
	$(RAN); touch bin/computes; until test -e bin/waits; do sleep 0.05; done; nice >bin/niceness
wait:
	until test -e bin/computes; do sleep 0.05; done; $(RAN); nice >bin/waits
`

type fixture struct {
	*testing.T
	root string
}

func newFixture(t *testing.T) fixture {
	for _, program := range []string{"git", "make"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}
	f := fixture{t, t.TempDir()}
	f.write("Makefile", stubs)
	f.write(".gitignore", "/bin/\n")
	for _, args := range []string{
		"init -q", "add .",
		"-c user.name=a -c user.email=a@example.test -c commit.gpgsign=false commit -qm stubs",
	} {
		cmd := exec.Command("git", strings.Fields(args)...)
		cmd.Dir = f.root
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "git %s, out: %s", args, out)
	}
	return f
}

func (f fixture) write(name, text string) {
	path := filepath.Join(f.root, name)
	os.MkdirAll(filepath.Dir(path), 0o755)
	require.NoError(f, os.WriteFile(path, []byte(text), 0o644))
}

var row = regexp.MustCompile(`(?m)^([a-z]+) +(passed|[A-Z]+(?: RUN)?) `)

// expect runs the targets, and compares which of them ran, and the results in the table.
func (f fixture) expect(ctx context.Context, targets, wantRan, wantTable string) {
	f.Helper()
	f.write("bin/ran", "")
	var out strings.Builder
	r := runner{out: &out, dir: filepath.Join(f.root, "bin", "check"), make: "make", root: f.root}
	r.computing = "compute"
	err := r.run(ctx, strings.Fields(targets))
	var results []string
	for _, found := range row.FindAllStringSubmatch(out.String(), -1) {
		results = append(results, found[2])
	}
	if got := strings.Join(results, ", "); got != wantTable {
		f.Errorf("got the results %q, want %q:\n%s", got, wantTable, &out)
	}
	if want := wantTable != strings.ToLower(wantTable); (err != nil) != want {
		f.Errorf("got the error %v, want one: %t", err, want)
	}
	ran, _ := os.ReadFile(filepath.Join(f.root, "bin", "ran"))
	if got := strings.Join(strings.Fields(string(ran)), " "); got != wantRan {
		f.Errorf("got runs of %q, want %q", got, wantRan)
	}
}

func TestRepeatsOnlyWhatHasNotPassed(t *testing.T) {
	f := newFixture(t)
	f.expect(t.Context(), "bad partial good", "bad partial good", "FAILED, INCOMPLETE, passed")
	f.write("bin/repaired", "")
	f.expect(t.Context(), "bad partial good", "bad partial", "passed, INCOMPLETE, passed")
	f.expect(t.Context(), "bad good", "", "passed, passed")
}

// TestComputesBesideOtherTargets has two targets that wait for each other.
func TestComputesBesideOtherTargets(t *testing.T) {
	f := newFixture(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	f.expect(ctx, "wait compute", "compute wait", "passed, passed")
	niceness := func(name string) (n int) {
		text, _ := os.ReadFile(filepath.Join(f.root, "bin", name))
		fmt.Sscan(string(text), &n)
		return n
	}
	if got, want := niceness("niceness"), min(niceness("waits")+10, 19); got != want {
		t.Errorf("the target that computes has the niceness %d, want %d", got, want)
	}
}

func TestJobsRunAtOnce(t *testing.T) {
	f := newFixture(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	r := runner{out: t.Output(), dir: filepath.Join(f.root, "bin"), make: "make", root: f.root}
	r.jobs = 2
	require.NoError(t, r.run(ctx, []string{"wait", "compute"}), "each waits for the other")
}

func TestResultsBelongToOneSource(t *testing.T) {
	f := newFixture(t)
	f.expect(t.Context(), "good measure", "good measure", "passed, passed")
	f.expect(t.Context(), "good edit", "edit", "passed, INCOMPLETE")
	f.expect(t.Context(), "good", "good", "passed")
	f.write("new.go", "other text")
	f.expect(t.Context(), "good", "good", "passed")
	f.write("Makefile", stubs+"\n")
	f.expect(t.Context(), "good", "good", "passed")
}

func TestResultsBelongToTheSettingsOfTheirTarget(t *testing.T) {
	f := newFixture(t)
	t.Setenv("STUB_ROUNDS", "1")
	f.expect(t.Context(), "good measure", "good measure", "passed, passed")
	t.Setenv("STUB_ROUNDS", "100")
	f.expect(t.Context(), "good measure", "measure", "passed, passed")
	f.expect(t.Context(), "good measure unknown", "", "passed, passed, FAILED")
}

func TestContinuesAfterAnInterruption(t *testing.T) {
	f := newFixture(t)
	f.write("bin/hang", "")
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	done := make(chan struct{})
	go func() {
		defer close(done)
		f.expect(ctx, "good slow measure", "good slow", "passed, INTERRUPTED, NOT RUN")
	}()
	wait.NoError(t, "the slow target", func() error {
		return os.Remove(filepath.Join(f.root, "bin", "waiting"))
	})
	interrupt()
	<-done
	wait.NoError(t, "the end of the target's subshell", func() error {
		return os.Remove(filepath.Join(f.root, "bin", "ended"))
	})
	os.Remove(filepath.Join(f.root, "bin", "hang"))
	f.expect(t.Context(), "good slow measure", "slow measure", "passed, passed, passed")
}
