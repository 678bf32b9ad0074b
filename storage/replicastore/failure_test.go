package replicastore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/test/harness/level"
)

// These failures need no report.
const (
	laggingCopy   = `\w+ copy.historyEnd(.tmp)?`  // the copy may lag behind the mark
	otherSnapshot = `(open|read) snapshot.1`      // the older snapshot and the logs replace it
	noEpochs      = `open acceptedEpoch(.tmp)?`   // a standalone server does not need its epochs
	searchByID    = `readdir etcd|(open|read) ID` // a salvage then takes the name from CURRENT
)

// singleFailure is a disk on which one operation fails, and all later ones succeed. A kill cannot
// show an ignored error, because the next operation fails too.
type singleFailure struct {
	isOn     bool   // whether operations count
	previous string // the file of the last operation
	left     int    // the operations before the failure
	failed   string // the operation that has failed
}

func (f *singleFailure) inject(op vfs.Op, name string) *vfs.Fault {
	// What must be durable is synced before it is closed.
	if !f.isOn || f.left < 0 || op == vfs.OpClose {
		return nil
	}
	if op == vfs.OpSyncDir && strings.HasPrefix(f.previous, "copy.historyEnd") {
		name = f.previous // the sync belongs to that file
	}
	f.previous = filepath.Base(name)
	f.left--
	if f.left >= 0 {
		return nil
	}
	f.failed = fmt.Sprint(op, " ", filepath.Base(name))
	return &vfs.Fault{Err: errors.New("one operation fails")}
}

// failEachOperation calls attempt with the server's present files, once for each operation that it
// makes between arm(true) and arm(false). The failure must be reported unless it is harmless, and
// the next start must find one of the wanted lists of keys.
func (s *server) failEachOperation(attempt func(arm func(bool)) string, harmless, want []string) {
	s.Helper()
	isHarmless := regexp.MustCompile(`^(` + strings.Join(harmless, "|") + `)$`).MatchString
	restore := s.backUp("*")
	for n := 0; ; n++ {
		s.remove("*")
		restore(s)
		f := &singleFailure{left: n}
		s.fs = vfs.NewFaulty(vfs.OS, f.inject)
		report := attempt(func(isOn bool) { f.isOn = isOn })
		s.fs = vfs.OS
		if f.failed == "" {
			if n == 0 || report != "" {
				s.Errorf("without a failure, got %d operations and %q; want some and success", n, report)
			}
			return
		}
		if report == "" && !isHarmless(f.failed) {
			s.Errorf("operation %d, %s, has failed: got no error, want one", n, f.failed)
		}
		err := s.recover()
		if got := verdict(s.r, err); got != "" {
			s.Fatalf("after the failure of operation %d, %s, the start says: %s", n, f.failed, got)
		}
		if got := s.keys(); !slices.Contains(want, got) {
			s.Errorf("after the failure of operation %d, %s: got the keys %q, want one of %q",
				n, f.failed, got, want)
		}
		s.stop()
	}
}

// abandon ends a server whose disk may have failed.
func (s *server) abandon() {
	if s.r.Keys != nil {
		_ = s.r.Keys.Close()
	}
	_ = s.h.Store.Close()
}

func (s *server) attemptStart(arm func(bool)) string {
	arm(true)
	err := s.recover()
	arm(false)
	if err == nil {
		defer s.abandon()
	}
	return verdict(s.r, err)
}

func TestEachOperationOfAStartFailsOnce(t *testing.T) {
	level.NeedAll(t)
	for name, tt := range map[string]struct {
		prepare func(*server)
		keys    string
	}{
		"first": {func(s *server) { require.NoError(s, os.MkdirAll(s.path(), 0o755)) }, ""},
		"again": {func(s *server) { s.run("a", "snapshot", "b") }, "a b"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newServer(t, false)
			tt.prepare(s)
			harmless := []string{laggingCopy, otherSnapshot, noEpochs}
			s.failEachOperation(s.attemptStart, harmless, []string{tt.keys})
		})
	}
}

func TestEachOperationOfAnInstallFailsOnce(t *testing.T) {
	level.NeedAll(t)
	t.Parallel()
	data, z := leadersSnapshot(t)
	s := newServer(t, true)
	s.run("old", "epoch", "snapshot", "znode")
	s.failEachOperation(func(arm func(bool)) string {
		require.NoError(s, s.recover())
		defer s.abandon()
		arm(true)
		defer arm(false)
		return verdict(&Recovered{}, s.install(data, z))
	}, []string{laggingCopy}, []string{"old", "a b c"})
}

func TestEachOperationOfASalvageFailsOnce(t *testing.T) {
	level.NeedAll(t)
	t.Parallel()
	s := newServer(t, false)
	s.run("fill a", "fill b", "snapshot", "znode", "snapshot")
	s.purge() // so that the logs cannot replace the keys
	s.damageValue("a")
	s.requireRefusal(`the keys ["a"]`)
	s.createAcceptFile()
	s.failEachOperation(s.attemptStart, []string{laggingCopy, noEpochs, searchByID}, []string{"b"})
}
