package server

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/dev/memnet"
	"zebu/internal/dev/must"
	"zebu/replica"
	"zebu/znode"
)

// takeChanges returns the paths that discovery is told to read again, or "everything".
func (w *TreeWatch) takeChanges() (paths []string) {
	select {
	case <-w.Changed():
	default:
		return nil
	}
	w.Read(func(_ *znode.Tree, changed map[string]struct{}, all bool) {
		paths = slices.Sorted(maps.Keys(changed))
		if all {
			paths = []string{"everything"}
		}
	})
	return paths
}

func TestDiscoveryMissesNoChange(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		s := must.Get(New(Options{Config: standaloneConfig(t), FS: unsynced}))(t)
		w := s.WatchTree([]string{"/a/services", "/b"})
		runServer(t, s)
		c := newClient(t, s)
		snapshot, _ := snapshotOf(t, s)
		for _, tt := range [][]string{ // a new node, and the changes that discovery learns
			{"/a", "/", "/a"},
			{"/a/services", "/a", "/a/services"},
			{"/a/services/web", "/a/services", "/a/services/web"},
			{"/b", "/", "/b"},
			{"/a/services2", "/a"},
			{"/a/services2/web"},
		} {
			before := w.Changes()
			assert.Equal(t, mustCreate(c, tt[0]), w.Applied())
			assert.ElementsMatch(t, tt[1:], w.takeChanges(), tt[0])
			assert.Equal(t, len(tt) > 1, w.Changes() > before, tt[0])
		}

		many := make([]replica.TriggeredWatch, maxTreeChanges+1)
		for i := range many {
			many[i].Path = fmt.Sprint("/b/", i)
		}
		s.loop.do(func(l loopState) { s.loop.change(func() { w.add(l.replica, many) }) })
		assert.Equal(t, []string{"everything"}, w.takeChanges(), "more changes than it keeps")
		paths := []string{"/b", "/b/1", "/b/2", "/b/3", "/b/4", "/b/5"}
		for _, path := range paths[1:] {
			mustCreate(c, path)
		}
		assert.Equal(t, paths, w.takeChanges(), "several changes between two reads")

		z, err := s.RestoreSnapshot(bytes.NewReader(snapshot))
		require.NoError(t, err)
		assert.Equal(t, []string{"everything"}, w.takeChanges(), "a restore")
		assert.Equal(t, z, w.Applied())
	})
}
