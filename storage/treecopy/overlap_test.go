package treecopy_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/client"
	"zebu/proto"
	"zebu/storage/treecopy"
	"zebu/test/harness/wait"
)

func TestFollowFindsOverlapOfBusyTree(t *testing.T) {
	t.Parallel()
	c, addr := startServer(t)
	createNodes(t, c, "/a=")
	alias := startTap(t, addr, func(op proto.OpCode) bool {
		if op == proto.OpExists {
			_, err := c.Set(t.Context(), "/a", nil, client.AnyVersion)
			assert.NoError(t, err)
		}
		return true
	})
	m := open(t, treecopy.Options{DryRun: true}, addr+"/a", alias+"/a/b")
	stop, done := start(t, m)
	wait.Until(t, "an exit or a pass", func() bool { return len(done) > 0 || m.Progress().Following })
	stop()
	assert.ErrorContains(t, <-done, "overlap in")
}

func TestOverlapThatDestinationCannotRead(t *testing.T) {
	t.Parallel()
	c, addr := startServer(t)
	createNodes(t, c, "/a=")
	require.NoError(t, c.AddAuth(t.Context(), "digest", []byte("joe:secret")))
	setACL(t, c, "/a", []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "auth"}}})
	setACL(t, c, "/", anyoneMay(proto.PermAdmin))
	alias, _ := startSwitch(t, addr)
	o := treecopy.Options{SourceAuth: []treecopy.Auth{{Scheme: "digest", Credentials: "joe:secret"}}}
	assert.ErrorContains(t, open(t, o, addr+"/a", alias+"/a/b").Compare(t.Context()), "overlap in")
}

// TestOverlapWithLaggingSource has two servers act as one ensemble, whose second member gets the
// nodes of the first only at a sync.
func TestOverlapWithLaggingSource(t *testing.T) {
	t.Parallel()
	leader, dst := startServer(t)
	follower, addr := startServer(t)
	src := startTap(t, addr, func(op proto.OpCode) bool {
		if op == proto.OpSync {
			names, _, err := leader.Children(t.Context(), "/", false)
			assert.NoError(t, err)
			for _, name := range names { // it fails for those that exist
				_, _, _ = follower.Create(t.Context(), client.Create{Path: "/" + name, ACL: client.OpenACL()})
			}
		}
		return true
	})
	assert.ErrorContains(t, open(t, treecopy.Options{}, src, dst).Copy(t.Context()), "overlap in")
}

func TestOlderCloneIsNoOverlap(t *testing.T) {
	t.Parallel()
	c, src := startServer(t)
	_, dst := startServer(t)
	for range 12 { // more than the sessions of the probe
		_, err := c.Set(t.Context(), "/zookeeper", nil, client.AnyVersion)
		require.NoError(t, err)
	}
	assert.NoError(t, open(t, treecopy.Options{}, src, dst).Compare(t.Context()))
}
