package repair

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/storage"
	"zebu/storage/filenames"
	"zebu/test/harness/must"
)

var newFiles = map[string]string{"snapshot.900000000": "state", "currentEpoch": "9", "acceptedEpoch": "9"}

func writeNewFiles(dir string) error {
	err := os.Mkdir(filenames.Dir(dir), 0o750)
	for name, text := range newFiles {
		err = errors.Join(err, os.WriteFile(filepath.Join(filenames.Dir(dir), name), []byte(text), 0o600))
	}
	return err
}

// filesInUse returns the contents of the files that a start reads, by name.
func (m testMember) filesInUse() map[string]string {
	found := map[string]string{}
	for _, dir := range must.Get(filepath.Glob(m.dir + "/*/version-2"))(m.t) {
		for _, name := range must.Get(serverFiles(dir))(m.t) {
			found[name] = string(must.Get(os.ReadFile(filepath.Join(dir, name)))(m.t))
		}
	}
	return found
}

func TestReplaceIsInterrupted(t *testing.T) {
	for _, hasLogDir := range []bool{false, true} {
		for steps, done := 0, false; !done; steps++ {
			m := newMember(t, hasLogDir)
			old := m.files(m.dir)
			_, err := Replace(m.config(), ReplaceOptions{Write: writeNewFiles, afterStep: killAfter(steps)})
			done = err == nil
			if !done {
				require.ErrorIs(t, err, errKilled)
			}
			if IsInterrupted(m.config()) {
				_, _, err = m.start()
				require.ErrorIs(t, err, storage.ErrRecovering)
				_, err = Recover(t.Context(), m.config(), Options{})
				require.ErrorContains(t, err, "zebu restore --replace")
				must.Get(Replace(m.config(), ReplaceOptions{Write: writeNewFiles}))(t)
			}
			assert.Equal(t, newFiles, m.filesInUse(), "after %d steps", steps)
			assert.False(t, IsInterrupted(m.config()), "after %d steps", steps)
			kept := m.files(must.Get(filepath.Glob(m.dir + "/*/version-2/before-recovery.restore"))(t)...)
			assert.Subset(t, kept, old, "after %d steps", steps)
		}
	}
}

func TestReplaceChangesNothingWithoutNewFiles(t *testing.T) {
	m := newMember(t, true)
	old := m.files(m.dir)
	want := []string{
		filepath.Join(m.dir, "data/version-2/before-recovery.restore"),
		filepath.Join(m.dir, "log/version-2/before-recovery.restore"),
	}
	assert.Equal(t, want, must.Get(Replace(m.config(), ReplaceOptions{DryRun: true}))(t))
	_, err := Replace(m.config(), ReplaceOptions{
		Write: func(dir string) error { return errors.Join(writeNewFiles(dir), errKilled) },
	})
	require.ErrorIs(t, err, errKilled)
	assert.Equal(t, old, m.files(m.dir))
	assert.False(t, IsInterrupted(m.config()))
}

func TestReplaceRefusesARunningServer(t *testing.T) {
	m := newMember(t, true)
	store, _, err := m.start()
	require.NoError(t, err)
	defer store.Close()
	old := m.files(m.dir)
	for _, dryRun := range []bool{true, false} {
		_, err = Replace(m.config(), ReplaceOptions{DryRun: dryRun, Write: writeNewFiles})
		assert.ErrorContains(t, err, "stop the server first")
	}
	assert.Equal(t, old, m.files(m.dir))
}
