package ensemble

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/peertest"
)

// TestMixedEnsembles tests ensembles of zebu and two releases of Apache ZooKeeper in different
// combinations. It runs typical client operations through every member. The last member leads.
func TestMixedEnsembles(t *testing.T) {
	t.Parallel()
	combinations := [][]string{
		{"3.8", "3.9", "zebu"},
		{"zebu", "zebu", "3.9"},
		{"zebu", "zebu", "zebu"},
		{"zebu", "3.9", "zebu"},
		{"3.8", "zebu", "zebu"},
		{"3.8", "zebu", "3.9"},
		{"zebu", "zebu", "3.8"},
		{"zebu", "3.9", "3.8"},
	}
	for _, kinds := range level.Cases(combinations, 1) {
		t.Run(strings.Join(kinds, "_"), func(t *testing.T) {
			t.Parallel()
			e := peertest.NewEnsemble(t, kinds...)
			e.StartWithLeader(3)
			all := e.Connect(10 * time.Second)
			checkNodes(t, all)
			checkErrors(t, all)
			checkMulti(t, all)
			checkEphemerals(t, all, e)
			checkSessionMove(t, all, e)
			checkExpiry(t, all, e)
			peertest.CreateNodes(t, all, "/load", 300)
			e.RequireSameData()
			if n := e.Digests.NumChecked(); n < 2 {
				t.Errorf("digests compared at %d zxids only", n)
			}
		})
	}
}

// checkNodes creates and changes nodes through every member.
func checkNodes(t *testing.T, all []*peertest.Client) {
	t.Helper()
	for i, c := range all {
		path := fmt.Sprintf("/node%d", i)
		c.MustCreate(path, "first", 0)
		peertest.RequireSameNode(t, all, path)
		other := all[(i+1)%len(all)]
		watching := all[(i+2)%len(all)]
		_, _, changed, err := watching.GetW(path)
		require.NoError(t, err)
		if _, err := other.Set(path, []byte("second"), 0); err != nil {
			t.Fatalf("set through %s: %v", other.Server(), err)
		}
		watching.AwaitEvent(changed, zk.EventNodeDataChanged, path)
		peertest.RequireSameNode(t, all, path)
		_, err = c.SetACL(path, zk.AuthACL(zk.PermAll), -1)
		assert.Error(t, err, "an auth ACL was accepted from a client without identities")
		_, err = other.SetACL(path, zk.WorldACL(zk.PermAll&^zk.PermCreate), 0)
		assert.NoError(t, err, "setACL")
		peertest.RequireSameNode(t, all, path)
	}
	all[0].MustCreate("/sequence", "", 0)
	for i := range 3 * len(all) {
		want := fmt.Sprintf("/sequence/n%010d", i)
		assert.Equal(t, want, all[i%len(all)].MustCreate("/sequence/n", "", zk.FlagSequence))
	}
	assert.NoError(t, all[1].Delete("/sequence/n0000000004", 0))
	peertest.RequireSameNode(t, all, "/sequence")
	peertest.RequireSameNode(t, all, "/sequence/n0000000004")
}

// checkErrors sends failing requests through every member, with successful ones between them.
func checkErrors(t *testing.T, all []*peertest.Client) {
	t.Helper()
	all[0].MustCreate("/errors", "", 0)
	all[0].MustCreate("/errors/child", "", 0)
	all[0].MustCreate("/errors/locked", "", 0)
	_, err := all[0].SetACL("/errors/locked", zk.DigestACL(zk.PermAll, "a", "b"), -1)
	require.NoError(t, err)
	for i, c := range all {
		c.MustSync()
		_, err := c.Create("/errors", nil, 0, peertest.WorldACL)
		c.RequireError("create", err, zk.ErrNodeExists)
		_, err = c.Create("/none/child", nil, 0, peertest.WorldACL)
		c.RequireError("create", err, zk.ErrNoNode)
		c.RequireError("delete", c.Delete("/errors", -1), zk.ErrNotEmpty)
		c.RequireError("delete", c.Delete("/errors/none", -1), zk.ErrNoNode)
		_, err = c.Set("/errors/child", nil, 99)
		c.RequireError("set", err, zk.ErrBadVersion)
		_, err = c.Create("/errors/locked/child", nil, 0, peertest.WorldACL)
		c.RequireError("create", err, zk.ErrNoAuth)
		_, err = c.Create("/errors/acl", nil, 0, []zk.ACL{})
		c.RequireError("create", err, zk.ErrInvalidACL)
		c.MustCreate(fmt.Sprintf("/errors/good%d", i), "", 0)
		ephemeral := c.MustCreate(fmt.Sprintf("/errors/ephemeral%d", i), "", zk.FlagEphemeral)
		_, err = c.Create(ephemeral+"/child", nil, 0, peertest.WorldACL)
		c.RequireError("create", err, zk.ErrNoChildrenForEphemerals)
		c.RequireError("delete", c.Delete(ephemeral, 0), nil)
	}
	// The leader must receive the client's identities together with the request.
	require.NoError(t, all[len(all)-2].AddAuth("digest", []byte("a:b")))
	all[len(all)-2].MustCreate("/errors/locked/child", "", 0)
	peertest.RequireSameNode(t, all[len(all)-2:len(all)-1], "/errors/locked/child")
}

// checkMulti sends transactions with several operations. Some succeed and some fail.
func checkMulti(t *testing.T, all []*peertest.Client) {
	t.Helper()
	all[0].MustCreate("/multi", "", 0)
	for i, c := range all {
		c.MustSync()
		path := fmt.Sprintf("/multi/%d", i)
		_, err := c.Multi(
			&zk.CreateRequest{Path: path, Acl: peertest.WorldACL},
			&zk.CreateRequest{Path: path + "/a", Acl: peertest.WorldACL, Flags: zk.FlagSequence},
			&zk.CreateRequest{Path: path + "/b", Acl: peertest.WorldACL},
			&zk.SetDataRequest{Path: path, Data: []byte("set"), Version: 0},
			&zk.CheckVersionRequest{Path: path, Version: 1},
			&zk.DeleteRequest{Path: path + "/b", Version: -1},
		)
		if err != nil {
			t.Errorf("multi through %s: %v", c.Server(), err)
		}
		peertest.RequireSameNode(t, all, path)
		peertest.RequireSameNode(t, all, path+"/a0000000000")
		_, err = c.Multi(&zk.CreateRequest{Path: path + "/bad", Acl: peertest.WorldACL}, &zk.CheckVersionRequest{Path: path, Version: 77})
		c.RequireError("multi", err, zk.ErrBadVersion)
		peertest.RequireSameNode(t, all, path)
		peertest.RequireSameNode(t, all, path+"/bad")
	}
}

// checkEphemerals checks through every member that ephemeral nodes appear, and disappear with their
// session.
func checkEphemerals(t *testing.T, all []*peertest.Client, e *peertest.Ensemble) {
	t.Helper()
	for i, id := range e.Running() {
		owner := peertest.Connect(t, 10*time.Second, e.Member(id).Addr())
		watching := all[(i+1)%len(all)]
		path := fmt.Sprintf("/ephemeral%d", i)
		watching.MustSync()
		_, _, created, err := watching.ExistsW(path)
		require.NoError(t, err)
		owner.MustCreate(path, "", zk.FlagEphemeral)
		watching.AwaitEvent(created, zk.EventNodeCreated, path)
		peertest.RequireSameNode(t, all, path)
		_, _, gone, err := watching.ExistsW(path)
		require.NoError(t, err)
		owner.Close()
		watching.AwaitEvent(gone, zk.EventNodeDeleted, path)
		peertest.RequireSameNode(t, all, path)
	}
}

// checkSessionMove moves a session from member to member and back. It must keep its ephemeral node
// and its watch.
func checkSessionMove(t *testing.T, all []*peertest.Client, e *peertest.Ensemble) {
	t.Helper()
	ids := e.Running()
	p := peertest.NewProxy(t, e.Member(ids[0]).Addr())
	c := peertest.Connect(t, 10*time.Second, p.Addr())
	session := c.SessionID()
	path := c.MustCreate("/moving", "0", zk.FlagEphemeral)
	for i, id := range append(slices.Clone(ids[1:]), ids[0]) {
		_, _, changed, err := c.GetW(path)
		require.NoError(t, err)
		p.Set("", true)
		want := fmt.Sprint(i + 1)
		// While the session is disconnected.
		_, err = all[i%len(all)].Set(path, []byte(want), -1)
		require.NoError(t, err)
		p.Set(e.Member(id).Addr(), false)
		c.AwaitEvent(changed, zk.EventNodeDataChanged, path)
		c.MustSync()
		b, st, err := c.Get(path)
		if err != nil || string(b) != want || st.EphemeralOwner != session || c.SessionID() != session {
			t.Errorf("after the move to %v: %q %+v %v of session %x, was %x; "+
				"want %q and the same session",
				e.Member(id), b, st, err, c.SessionID(), session, want)
		}
		c.MustCreate(fmt.Sprintf("/moved%d", i), "", 0) // the new server must also accept writes
	}
	c.Close()
	peertest.RequireSameNode(t, all, path)
}

// checkExpiry lets a session expire on every member.
func checkExpiry(t *testing.T, all []*peertest.Client, e *peertest.Ensemble) {
	t.Helper()
	var gone []<-chan zk.Event
	path := func(i int) string { return fmt.Sprintf("/expiring%d", i) }
	for i, id := range e.Running() {
		p := peertest.NewProxy(t, e.Member(id).Addr())
		c := peertest.Connect(t, 3*time.Second, p.Addr())
		c.MustCreate(path(i), "", zk.FlagEphemeral)
		all[i].MustSync()
		there, _, w, err := all[i].ExistsW(path(i))
		require.NoError(t, err)
		require.True(t, there)
		gone = append(gone, w)
		p.Set("", true)
	}
	for i, w := range gone {
		all[i].AwaitEvent(w, zk.EventNodeDeleted, path(i))
		peertest.RequireSameNode(t, all, path(i))
	}
}
