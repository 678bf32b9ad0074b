package migrate

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/must"
	"zebu/test/harness/powercut"
)

// temporary matches the files of replaceFile. An interrupted run can leave one, which nothing reads.
var temporary = "*." + strings.Repeat("[A-Z2-7]", 26)

// sweep runs the command with power cuts and failed calls. After a boot, the same command must
// make the wanted server run. If it has succeeded before, that must run already.
func (m *simulated) sweep(quick bool, o Options, want string) {
	powercut.Sweep(m.T, powercut.Command{
		Dir:     m.root,
		Scratch: []string{"*.partial", temporary},
		Quick:   quick,
		Run: func(note func(string)) error {
			m.reboot()
			m.atChange, m.syncs = func() { note(m.active[oldUnit]) }, true
			defer func() { m.atChange, m.syncs = func() {}, false }()
			if out := m.migrate(m.Context(), o); strings.Contains(out, "error: ") {
				return errors.New(out)
			}
			return nil
		},
		Check: func(s powercut.State) {
			m.reboot()
			if s.Note == want && !s.HasFailed {
				require.True(m, m.runs(want), "the server that has started")
			}
			if !s.Done {
				require.NotContains(m, m.migrate(m.Context(), o), "error: ", "the second run")
			}
			for _, dir := range []string{"", stateDir, filepath.Dir(oldDropIn)} {
				for _, path := range must.Get(filepath.Glob(filepath.Join(m.root, dir, temporary)))(m) {
					require.NoError(m, os.Remove(path))
				}
			}
			m.requireOnly(want)
			if want == zebu {
				require.NotContains(m, m.read("/zoo.cfg.options"), trustEmpty)
				require.Contains(m, m.read("/zoo.cfg.options"), "jute.maxbuffer")
			}
			copies, _ := filepath.Glob(m.root + "/copies/*-7/dataDir/version-2/acceptedEpoch")
			require.NotEmpty(m, copies)
			require.Equal(m, "0", m.read(strings.TrimPrefix(copies[0], m.root)), "the copy")
		},
	})
}

func TestPowerCut(t *testing.T) {
	m := newSimulated(t)
	m.version = "3.4.14" // without a snapshot, so the options change after the first start
	const clientPort = "\nclientPortAddress=127.0.0.1\nclientPort="
	m.setConfig(strings.Replace(m.read("/zoo.cfg"), ";127.0.0.1:", clientPort, 1))
	m.append(unitDir+"/other.service", "")
	m.sweep(!level.Long(), Options{}, zebu)
	m.sweep(!level.Long(), undo, zooKeeper)
}

func TestEachFailedFsyncIsReported(t *testing.T) {
	m := newSimulated(t)
	m.version = "3.4.14"
	const clientPort = "\nclientPortAddress=127.0.0.1\nclientPort="
	m.setConfig(strings.Replace(m.read("/zoo.cfg"), ";127.0.0.1:", clientPort, 1))
	for _, o := range []Options{{}, undo} {
		run := func() error {
			m.reboot()
			m.syncs = true
			defer func() { m.syncs = false }()
			if out := m.migrate(m.Context(), o); strings.Contains(out, "error: ") {
				return errors.New(out)
			}
			return nil
		}
		powercut.FailSyncs(t, m.root, run)
		m.reboot()
		require.NotContains(t, m.migrate(m.Context(), o), "error: ")
	}
}

func TestEachFailedFsyncOfTwoUnitsIsReported(t *testing.T) {
	m := newSimulated(t)
	m.migrateWithTwoUnits()
	powercut.FailSyncs(t, m.root, func() error {
		m.reboot()
		m.syncs = true
		if out := m.migrate(m.Context(), undo); strings.Contains(out, "error: ") {
			return errors.New(out)
		}
		return nil
	})
}
