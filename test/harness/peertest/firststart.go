package peertest

import (
	"os"
	"path/filepath"
	"slices"

	"github.com/stretchr/testify/require"
)

// SkipFirstStart gives members the files of an ensemble that has had a leader, but no client. They
// then need only a quorum, while a zebu leader without those files waits for all voters.
func (e *Ensemble) SkipFirstStart(ids ...int) {
	e.T.Helper()
	for _, id := range ids {
		dir := filepath.Join(e.Member(id).DataDir(), "version-2")
		require.NoError(e.T, os.Mkdir(dir, 0o755))
		files := map[string]string{"acceptedEpoch": "1", "currentEpoch": "1"}
		if e.Member(id).Factory.Name() == "zebu" {
			files["voters"] = "\n"
		}
		for name, content := range files {
			require.NoError(e.T, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644))
		}
	}
}

// mayWaitAtFirstStart reports whether no member has files, and the given ones include a zebu member
// but not all voters.
func (e *Ensemble) mayWaitAtFirstStart(ids []int) bool {
	hasZebu, lacksVoter := false, false
	for _, m := range e.Members {
		if _, err := os.Stat(filepath.Join(m.DataDir(), "version-2")); err == nil || m.Server != nil {
			return false
		}
		starts := slices.Contains(ids, m.ID)
		hasZebu = hasZebu || (starts && m.Factory.Name() == "zebu")
		lacksVoter = lacksVoter || (!starts && !m.Observer)
	}
	return hasZebu && lacksVoter
}
