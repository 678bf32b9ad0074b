package replicastore

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/storage/filenames"
	"zebu/test/harness/must"
)

// contents returns the files below version-2. The names of directories end with a slash.
func (s *server) contents() map[string]string {
	all, root := map[string]string{}, os.DirFS(s.path())
	require.NoError(s, fs.WalkDir(root, ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			all[name+"/"] = ""
			return err
		}
		data, err := fs.ReadFile(root, name)
		all[name] = string(data)
		return err
	}))
	return all
}

// setContents changes the files to an earlier result of contents.
func (s *server) setContents(want map[string]string) {
	have := s.contents()
	for name := range have {
		if _, isWanted := want[name]; !isWanted {
			require.NoError(s, os.RemoveAll(s.path(name)))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(want)) {
		if old, exists := have[name]; strings.HasSuffix(name, "/") {
			require.NoError(s, os.MkdirAll(s.path(name), 0o700))
		} else if !exists || old != want[name] {
			s.write(name, want[name])
		}
	}
}

// isSwept reports whether a call fails in a sweep. The other calls on a file fail like these, and
// package storage decides what an unreadable snapshot or mark means.
func isSwept(call, name string) bool {
	switch vfs.Op(call) {
	case vfs.OpCreate, vfs.OpRead, vfs.OpWrite, vfs.OpSync, vfs.OpSyncDir, vfs.OpClose:
		return false
	}
	isSnapshot := call == "open" && strings.HasPrefix(name, filenames.Snapshot)
	return !isSnapshot && !strings.Contains(name, filenames.HistoryEnd)
}

type callStack [40]uintptr

// sweep repeats attempts, with one failed call each time. An attempt must report the failure, or
// else have its usual result.
type sweep struct {
	// mustReport matches the calls whose failure is always an error.
	mustReport *regexp.Regexp
	// mayDiffer, if it is set, permits another result after the failure of a call.
	mayDiffer func(call, want, got string) bool
	// after, if it is set, examines the files after each failure.
	after func()
	// reported has the calls whose failure was reported. That need not be tried in other states.
	reported map[callStack]bool
}

func newSweep(mustReport string) *sweep {
	return &sweep{mustReport: regexp.MustCompile(mustReport), reported: map[callStack]bool{}}
}

// Patterns for the calls whose failure must be reported.
const (
	allCalls    = `.`
	writeOfKeys = `^(commit|sync keys|rename (CURRENT|NEXT|ID|DIFFERS|keysSynced))`
)

// run sweeps an attempt on the present files of a server.
func (w *sweep) run(s *server, try attempt) {
	before, ids := s.contents(), s.engine.ids
	want := must.Get(try(s, unarmed))(s.T)
	wantFiles := keyFiles(s.contents())
	for last := 0; !s.Failed(); {
		s.setContents(before)
		var stack callStack
		calls, isArmed, failed := 0, false, ""
		s.engine.ids = ids
		s.engine.fail = func(call, path string) error {
			if !isArmed || failed != "" || !isSwept(call, filepath.Base(path)) {
				return nil
			}
			calls, stack = calls+1, callStack{}
			runtime.Callers(0, stack[:])
			if calls <= last || w.reported[stack] {
				return nil
			}
			last, failed = calls, call+" "+filepath.Base(path)
			return fmt.Errorf("%w: %w", assert.AnError, syscall.EMFILE)
		}
		got, err := try(s, func(isOn bool) { isArmed = isOn })
		if failed == "" {
			require.Positive(s, calls, "the number of calls")
			return
		}
		w.reported[stack] = err != nil
		what := fmt.Sprintf("call %d, %s, has failed", last, failed)
		require.Empty(s, s.engine.isOpen, what)
		require.True(s, err != nil || !w.mustReport.MatchString(failed), "%s: no error", what)
		if err == nil && (w.mayDiffer == nil || !w.mayDiffer(failed, want, got)) {
			assert.Equal(s, want, got, what)
			assert.Equal(s, wantFiles, keyFiles(s.contents()), what)
		}
		if w.after != nil {
			w.after()
		}
	}
}

// keyFiles reduces the logs and snapshots in a result of contents to their names.
func keyFiles(all map[string]string) map[string]string {
	for name := range all {
		if strings.Contains(name, filenames.HistoryEnd) || name == matchedName {
			delete(all, name)
		} else if !strings.HasPrefix(name, "etcd") && strings.Contains(name, ".") {
			all[name] = ""
		}
	}
	return all
}

// A failed call says nothing about the files. It must not cause a loss, nor hide one.
func TestFailedCallInEachStart(t *testing.T) {
	w := newSweep(writeOfKeys)
	inDoubt := strings.NewReplacer(" lostKeys", "", " wasMember", "", " voters=1", "").Replace
	w.mayDiffer = func(_, want, got string) bool {
		// In doubt, a server was a member, and cannot rebuild its keys.
		hidesLoss := strings.Contains(want, "lostKeys") && !strings.Contains(got, "lostKeys")
		return got != want && (got == "refused" || (inDoubt(got) == inDoubt(want) && !hidesLoss))
	}
	for _, d := range diskStates {
		t.Run(d.name, func(t *testing.T) {
			s := d.newServer(t)
			w.after = func() {
				got := must.Get(startFacts(s, unarmed))(t)
				assert.Equal(t, strings.Fields(d.start)[0], strings.Fields(got)[0], "the next start")
			}
			if d.name == "interrupted resync of a release" {
				w.after = nil // without NEXT, it may need the leader's keys again
			}
			w.run(s, startFacts)
		})
	}
}

func TestFailedCallInEachAcceptance(t *testing.T) {
	w := newSweep(writeOfKeys)
	for _, d := range diskStates {
		t.Run(d.name, func(t *testing.T) { w.run(d.newServer(t), remainsFacts) })
	}
}

func TestFailedCallInEachResync(t *testing.T) {
	data, z := plainSnapshot(t)
	w := newSweep(writeOfKeys + `|^get 3|^open keysSynced`) // the leader's keys are in etcd/3
	for _, r := range resyncs {
		t.Run(r.name, func(t *testing.T) { w.run(r.newServer(t), r.attempt(data, z)) })
	}
}
