package replicastore

import (
	"errors"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/storage/filenames"
	"zebu/test/harness/must"
)

func memberWithLineage(t *testing.T) *server {
	s := newServer(t, true)
	s.etcdOff = true
	require.Empty(t, s.start())
	s.do("znode")
	require.NoError(t, s.h.Store.SetLineage(`[{"voters":[1,2,3]}]`))
	s.stop()
	return s
}

// Without its lineage, a member cannot know whose consent it needs.
func TestMemberWithCorruptLineageDoesNotVote(t *testing.T) {
	s := memberWithLineage(t)
	require.NoError(t, os.WriteFile(s.files(filenames.Ensemble + "*")[0], []byte("[]\n"), 0o600))
	s.requireRefusal("checksum is wrong")
	s.member = false
	s.run("znode")
}

func TestOutdatedLineageDoesNotReturnWithTheNextEpoch(t *testing.T) {
	s := memberWithLineage(t)
	for _, name := range []string{filenames.AcceptedEpoch, filenames.CurrentEpoch} {
		require.NoError(t, os.WriteFile(s.path(name), []byte("2"), 0o600)) // ZooKeeper has run
	}
	require.Empty(t, s.start())
	defer s.stop()
	require.NoError(t, errors.Join(s.h.Store.SetAcceptedEpoch(3), s.h.Store.SetCurrentEpoch(3)))
	assert.Empty(t, must.Get(s.h.Store.Lineage(3))(t))
}
