package migrate

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// runPackageTool simulates dpkg-query and apt-mark.
func (m *simulated) runPackageTool(args []string) (string, error) {
	if m.packageStatus == "" || m.broken[args[0]] {
		return "", errors.New("exit status 1")
	}
	if args[0] == "apt-mark" {
		m.atChange()
		defer m.atChange()
		m.packageStatus = map[string]string{"hold": "hi ", "unhold": "ii "}[args[1]]
	}
	return m.packageStatus, nil
}

// newDebian returns a machine whose data directory is a link into that of the package.
func newDebian(t *testing.T, packageStatus string) *simulated {
	m := newSimulated(t)
	m.packageStatus = packageStatus
	require.NoError(t, os.MkdirAll(m.root+packageDir, 0o700))
	require.NoError(t, os.Rename(m.root+"/data", m.root+packageDir+"/1"))
	require.NoError(t, os.Symlink(m.root+packageDir+"/1", m.root+"/data"))
	return m
}

func TestPackageIsHeldUntilUndo(t *testing.T) {
	for before, during := range map[string]string{"ii ": "hi ", "hi ": "hi ", "un ": "un ", "": ""} {
		m := newDebian(t, before)
		plan := m.migrate(t.Context(), Options{DryRun: true})
		assert.Equal(t, before == "ii ", strings.Contains(plan, "hold the package"), plan)
		require.Equal(t, before, m.packageStatus, "after a dry run")
		for range 2 {
			out := m.migrate(t.Context(), Options{})
			assert.Equal(t, before == "ii ", strings.Contains(out, "apt-mark unhold"), out)
			require.Equal(t, during, m.packageStatus)
		}
		m.expect(undo, "ZooKeeper is serving")
		assert.Equal(t, before, m.packageStatus)
		m.requireOnly(zooKeeper)
	}
}

func TestHoldEndsWhenTheDataHasMoved(t *testing.T) {
	m := newDebian(t, "ii ")
	m.expect(Options{}, "zebu is serving")
	require.NoError(t, os.Rename(m.root+packageDir+"/1", m.root+packageDir+"2"))
	m.setConfig(strings.Replace(m.read("/zoo.cfg"), "/data", packageDir+"2", 1))
	m.expect(Options{DryRun: true}, "zebu is serving")
	require.Equal(t, "hi ", m.packageStatus)
	m.expect(Options{}, "zebu is serving")
	assert.Equal(t, "ii ", m.packageStatus)
}

func TestSecondRunSetsAMissingHold(t *testing.T) {
	m := newDebian(t, "")
	m.expect(Options{}, "zebu is serving")
	m.packageStatus = "ii "
	m.expect(Options{}, "Holding the package")
	assert.Contains(t, m.read(holdFile), "DPkg::Pre-Install-Pkgs")
	assert.Equal(t, "hi ", m.packageStatus)
}

func TestHoldStaysForAnotherServer(t *testing.T) {
	m := newDebian(t, "ii ")
	m.expect(Options{}, "zebu is serving")
	m.append("/other.cfg", "dataDir=/elsewhere\ndataLogDir="+m.root+packageDir+"/link")
	require.NoError(t, os.Symlink(m.root, m.root+packageDir+"/link"))
	m.append(stateDir+"/other.service.plan", `{"Config": "`+m.root+`/other.cfg"}`)
	m.expect(Options{Undo: true, Config: m.process.config}, "ZooKeeper is serving")
	assert.Equal(t, "hi ", m.packageStatus)
}

func TestFailedHoldIsOnlyAWarning(t *testing.T) {
	m := newDebian(t, "ii ")
	m.broken["apt-mark"] = true
	m.expect(Options{}, "purging it deletes the data", "zebu is serving")
	m.packageStatus = "hi " // by the operator
	clear(m.broken)
	m.expect(undo, "ZooKeeper is serving")
	assert.Equal(t, "hi ", m.packageStatus)
}

func TestUndoReleasesTheHoldOfAKilledRun(t *testing.T) {
	m := newDebian(t, "ii ")
	require.True(t, m.kill(1, Options{}))
	require.Equal(t, "hi ", m.packageStatus)
	m.broken["apt-mark"] = true
	m.expect(undo, "error:")
	clear(m.broken)
	m.expect(undo, "ZooKeeper is serving")
	assert.Equal(t, "ii ", m.packageStatus)
}
