package repair

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/sys/vfs"
	"zebu/storage"
	"zebu/storage/datadir"
	"zebu/storage/filenames"
	"zebu/storage/voting"
	"zebu/test/harness/level"
	"zebu/test/harness/must"
	"zebu/test/harness/powercut"
)

// sweep runs a command with power cuts and failed calls. Afterwards the member must have its old
// history, or refuse to start until the command has run again, or pass requireDone.
func (m testMember) sweep(quick bool, command func(*conf.Config) error, requireDone func()) {
	t, old, cfg := m.t, m.filesInUse(), m.config()
	powercut.Sweep(t, powercut.Command{
		Dir:     m.dir,
		Scratch: []string{workName, "*.tmp", "tmp.*", ".zebu-recover-*", "events*", "copy.*", "*.lock"},
		Quick:   quick,
		Run:     func(func(string)) error { return command(new(*cfg)) },
		Check: func(s powercut.State) {
			isUnfinished := IsInterrupted(cfg) || assert.ObjectsAreEqual(old, m.filesInUse())
			require.False(t, s.Done && isUnfinished, "the command's work is undone")
			if IsInterrupted(cfg) {
				_, _, err := m.start()
				require.ErrorIs(t, err, storage.ErrRecovering)
			}
			if isUnfinished {
				require.NoError(t, command(m.config()), "the second run")
			}
			requireDone()
		},
	})
}

func (m testMember) requireKept(old map[string]string) {
	kept := must.Get(filepath.Glob(m.dir + "/*/version-2/before-recovery.*"))(m.t)
	require.Subset(m.t, m.files(kept...), old, "the old files")
}

// bothLayouts runs a test with a static configuration, and with a dynamic one and a dataLogDir.
func bothLayouts(t *testing.T, test func(*testing.T, testMember)) {
	for _, dynamic := range []bool{false, true} {
		t.Run(fmt.Sprint("dynamic=", dynamic), func(t *testing.T) {
			test(t, newMember(t, dynamic))
		})
	}
}

func TestPowerCutInRecover(t *testing.T) {
	bothLayouts(t, func(t *testing.T, m testMember) {
		old := m.files(m.dir)
		m.sweep(!level.Long(), func(cfg *conf.Config) error {
			_, err := Recover(t.Context(), cfg, Options{})
			return err
		}, func() { m.requireRecovered(nil, old) })
	})
}

func TestPowerCutInAcceptLoss(t *testing.T) {
	m := newDamagedVoter(t)
	m.write("data/version-2/lastSeenConfig", members)
	old := m.files(m.dir)
	m.sweep(!level.Long(), func(cfg *conf.Config) error {
		_, err := Recover(t.Context(), cfg, Options{AcceptLoss: true})
		return err
	}, func() {
		require.Equal(t, members, m.filesInUse()["lastSeenConfig"])
		m.requireAccepted(old)
	})
}

func TestPowerCutInRejoin(t *testing.T) {
	bothLayouts(t, func(t *testing.T, m testMember) {
		old, file := m.files(m.dir), filepath.Join(m.dir, "zoo.cfg")
		before := string(must.Get(os.ReadFile(file))(t))
		configure := func() error { return vfs.ReplaceFile(vfs.OS, file, []byte(before+"# new\n")) }
		m.sweep(!level.Long(), func(cfg *conf.Config) error {
			_, err := Empty(cfg, EmptyOptions{Configure: configure})
			return err
		}, func() {
			m.requireEmpty()
			m.requireKept(old)
			require.Equal(t, before+"# new\n", string(must.Get(os.ReadFile(file))(t)))
			kept := m.dir + "/data/version-2/" + emptiedName + "/zoo.cfg"
			require.Equal(t, before, string(must.Get(os.ReadFile(kept))(t)))
		})
	})
}

// Each call fails in turn. To save time, only the runs that still report success are checked.
func TestRejoinReportsEveryFailureThatMatters(t *testing.T) {
	t.Parallel()
	m := newMember(t, false)
	old, cfg, successes := m.files(m.dir), m.config(), 0
	powercut.Sweep(t, powercut.Command{
		Dir:     m.dir,
		Scratch: []string{"*"},
		Run: func(note func(string)) error {
			_, err := Empty(cfg, EmptyOptions{})
			if err == nil {
				successes++
				note(fmt.Sprint(successes))
			}
			return err
		},
		Check: func(s powercut.State) {
			if s.Done {
				kept := m.read("data/version-2/" + emptiedName + "/zoo.cfg")
				require.Equal(t, m.read("zoo.cfg"), kept)
				m.requireKept(old)
				m.requireEmpty()
			}
		},
	})
}

// With its myid, a member that has lost its disk can start. It must not vote then.
func TestPowerCutInRejoinOnANewDisk(t *testing.T) {
	m := newMember(t, false)
	cfg := m.config()
	require.NoError(t, os.RemoveAll(cfg.DataDir))
	require.NoError(t, os.Mkdir(cfg.DataDir, 0o750))
	run := func(func(string)) error {
		_, err := Empty(cfg, EmptyOptions{WriteID: true})
		return err
	}
	powercut.Sweep(t, powercut.Command{
		Dir:     m.dir,
		Scratch: []string{workName},
		Run:     run,
		Check: func(s powercut.State) {
			if !s.Done && !isPresent(cfg.DataDir+"/myid") {
				require.NoError(t, run(nil))
			}
			m.requireEmpty()
		},
	})
}

// The recovery must not continue with files that the rejoin has moved.
func TestPowerCutInRejoinAfterAnInterruptedRecovery(t *testing.T) {
	m := newMember(t, false)
	old, cfg := m.files(m.dir), m.config()
	_, err := Recover(t.Context(), cfg, Options{afterStep: killAfter(len(old) + 2)})
	require.ErrorIs(t, err, errKilled)
	require.DirExists(t, m.dir+"/data/version-2/recovering/"+movingName)
	run := func(func(string)) error {
		_, err := Empty(cfg, EmptyOptions{})
		return err
	}
	powercut.Sweep(t, powercut.Command{
		Dir:     m.dir,
		Scratch: []string{workName, "tmp.*"},
		Run:     run,
		Check: func(s powercut.State) {
			if !s.Done && IsInterrupted(cfg) {
				_, err := Recover(t.Context(), m.config(), Options{})
				if err == nil {
					m.requireRecovered(nil, old)
					return
				}
				require.ErrorContains(t, err, "run 'zebu rejoin' again")
				require.NoError(t, run(nil))
			}
			m.requireEmpty()
		},
	})
}

func TestPowerCutInRestoreWithReplace(t *testing.T) {
	m := newMember(t, true)
	old := m.files(m.dir)
	j := &job{Options: Options{Log: zap.NewNop()}, cfg: newMember(t, false).config()}
	require.NoError(t, j.open())
	defer j.store.Close()
	source := must.Get(j.readCopy(t.Context(), t.TempDir()))(t)
	defer source.close()
	state, _, err := j.newState(source, nil)
	require.NoError(t, err)
	m.sweep(!level.Long(), func(cfg *conf.Config) error {
		write := func(dir string) error { return datadir.WriteRestoredTo(t.Context(), cfg, state, dir) }
		_, err := Replace(cfg, ReplaceOptions{Write: write})
		return err
	}, func() {
		m.requireKept(old)
		store, rep, err := m.start()
		require.NoError(t, err)
		defer store.Close()
		require.Equal(t, state.Zxid(), rep.Applied())
		require.False(t, must.Get(voting.Load(store, 1, rep.Applied()))(t).AwaitsHistory)
	})
}

// A server would take a directory without all keys for a new one.
func TestPowerCutInFromKeys(t *testing.T) {
	from, root := t.TempDir(), t.TempDir()
	want := map[string]string{filenames.KeysID: "id", "values/1": "value"}
	require.NoError(t, os.Mkdir(from+"/values", 0o700))
	for name, text := range want {
		require.NoError(t, os.WriteFile(filepath.Join(from, name), []byte(text), 0o600))
	}
	dir := root + "/new/data"
	run := func(func(string)) error { return FromKeys(t.Context(), from, dir, false) }
	powercut.Sweep(t, powercut.Command{
		Dir:     root,
		Scratch: []string{".*"},
		Run:     run,
		Check: func(s powercut.State) {
			if !s.Done && !isPresent(dir) {
				require.NoError(t, run(nil), "the second run")
			}
			keys := must.Get(keysIn(dir).CurrentDir())(t)
			for name, text := range want {
				require.Equal(t, text, string(must.Get(os.ReadFile(filepath.Join(keys, name)))(t)))
			}
		},
	})
}
