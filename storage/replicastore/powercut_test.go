package replicastore

import (
	"errors"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/storage"
	"zebu/test/harness/level"
	"zebu/test/harness/must"
	"zebu/test/harness/powercut"
)

// scratchFiles are files that a start removes or ignores.
var scratchFiles = []string{
	"*.tmp", "tmp.*", "*.copy", "*.new", "*.vlog", "DISCARD", "*KEYREGISTRY", "MANIFEST-REWRITE",
}

// sweptChange is something that a server does after its start.
type sweptChange struct {
	member  bool
	prepare func(*server)
	change  func(*server) error
	// A start must find one of these lists of keys, and the last one once the change is complete.
	keys []string
	// check, if it is set, examines the files before the start.
	check func(s *server, isComplete bool)
}

func sweptChanges(t *testing.T) map[string]sweptChange {
	data, z := leadersSnapshot(t)
	return map[string]sweptChange{
		"snapshot and purge": {
			prepare: func(s *server) { s.run("a") },
			change: func(s *server) error {
				err := s.putB()
				if err == nil {
					_, err = s.h.Snapshot(s.r.Replica.Image())
				}
				if err != nil {
					return err
				}
				return errors.Join(os.Remove(s.path("log.1")), os.Remove(s.path("log.2")))
			},
			keys: []string{"a", "a b"},
		},
		"resync without keys": {
			member:  true,
			prepare: func(s *server) { s.run("a") },
			change: func(s *server) error {
				err := s.putB()
				if err == nil {
					_, err = s.h.Install(s.r.Replica.Image(), nil, nil)
				}
				return err
			},
			keys: []string{"a", "a b"},
		},
		"resync": {
			member:  true,
			prepare: func(s *server) { s.run("old") },
			change:  func(s *server) error { return s.install(data, z) },
			keys:    []string{"old", "a b c"},
		},
		"salvage": {
			prepare: func(s *server) {
				s.run("fill a", "fill b", "snapshot", "znode", "snapshot")
				s.purge() // so that the logs cannot replace the keys
				s.damageValue("a")
				s.createAcceptFile()
			},
			change: func(*server) error { return nil },
			keys:   []string{"b"},
			check: func(s *server, isComplete bool) {
				dir := must.Get(s.h.Keys.CurrentDir())(s.T)
				isKept := s.files("etcd/damaged.*") != nil || s.files("etcd/0/"+differsName) != nil
				require.True(s, isKept || dir == s.path("etcd/0"), "a start removes the old keys")
				if isComplete {
					require.Empty(s, s.files(acceptName), "it would accept a later loss")
				}
			},
		},
	}
}

func TestPowerCutAtEachCall(t *testing.T) {
	every := 1 // of the states before the change is complete, every so many are checked
	if !level.Long() {
		every = 8
	}
	for name, tt := range sweptChanges(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newServer(t, tt.member)
			tt.prepare(s)
			c := powercut.Command{Dir: s.dataDir, Scratch: scratchFiles, Quick: !level.Long()}
			hasRun := false
			c.Run = func(note func(string)) error {
				if hasRun {
					return errors.New("failure_test.go has the runs with a failed call")
				}
				hasRun = true
				if err := s.recover(); err != nil {
					return err
				}
				defer s.abandon()
				if err := tt.change(s); err != nil {
					return err
				}
				note("complete")
				_ = os.Mkdir(s.dataDir, 0) // it exists; the call is a point for a power cut
				return nil
			}
			states := 0
			c.Check = func(state powercut.State) {
				if tt.check != nil {
					tt.check(s, state.Note != "")
				}
				states++
				if state.Note == "" && states%every != 0 {
					return
				}
				want := tt.keys
				if state.Note != "" {
					want = want[len(want)-1:]
				}
				err := s.recover()
				require.Empty(t, verdict(s.r, err))
				defer s.stop()
				require.Contains(t, want, s.keys())
			}
			powercut.Sweep(t, c)
		})
	}
}

// putB logs and applies a put of the key b. It does not sync the keys.
func (s *server) putB() error {
	rep := s.r.Replica
	hdr, body := transaction(s.T, rep.Applied()+1, "b")
	var b storage.Batch
	b.Add(hdr.Zxid, append(hdr.Append(nil), body...))
	if err := errors.Join(s.h.Store.Log().Append(&b), rep.Replay(hdr, body)); err != nil {
		return err
	}
	return rep.ConfirmEtcd(rep.EtcdWaiting())
}

// An [Engine] need not sync the entries that lead to its directory, although Badger does.
func TestPowerCutKeepsANewDirectory(t *testing.T) {
	k := &Keys{FS: vfs.OS, Dir: t.TempDir()}
	powercut.Sweep(t, powercut.Command{
		Dir: k.Dir,
		Run: func(func(string)) error {
			_, err := k.makeDir(0)
			return err
		},
		Check: func(s powercut.State) {
			if s.Done {
				require.DirExists(t, k.path("0"))
			}
		},
	})
}

func TestFailedFsyncOfARemovalIsReported(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(dir+"/file", nil, 0o600))
	powercut.FailSyncs(t, dir, func() error { return remove(vfs.OS, dir+"/file") })
}

func TestFailedFsyncOfKeptKeysIsReported(t *testing.T) {
	k := &Keys{FS: vfs.OS, Dir: t.TempDir()}
	old := &OpenKeys{Dir: must.Get(k.makeDir(0))(t)}
	salvaged := &OpenKeys{Store: must.Get(mvcc.Open(&mvcc.Memory{}, mvcc.Options{}))(t)}
	r := &recoverer{h: &History{Keys: k}}
	powercut.FailSyncs(t, k.Dir, func() error { return r.keepDamaged(old, salvaged) })
}

func TestFailedFsyncOfTheKeysStopsAnInstall(t *testing.T) {
	s := newPlainServer(t, "member")
	require.NoError(t, s.recover())
	defer s.abandon()
	s.h.SyncKeys = func() error { return ErrSyncFailed }
	_, err := s.h.Install(s.r.Replica.Image(), nil, nil)
	require.ErrorIs(t, err, ErrSyncFailed)
}
