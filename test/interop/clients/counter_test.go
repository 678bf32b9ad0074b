package clients

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	ours "zebu/internal/client"
	"zebu/proto"
	"zebu/test/harness/level"
	"zebu/test/harness/peertest"
)

// TestCopiedQueue copies a queue whose first items are gone, on each kind of server. New items must
// follow the copied ones.
func TestCopiedQueue(t *testing.T) {
	level.NeedLong(t)
	t.Parallel()
	for _, factory := range peertest.BothFactories(t) {
		addr := peertest.StartServer(t, factory, scenarioConfig(t.TempDir())).Addr
		c := session(t, addr)
		create := func(path string, mode proto.CreateMode) string {
			path, _, err := c.Create(
				t.Context(),
				ours.Create{Path: path, ACL: ours.OpenACL(), Mode: mode},
			)
			require.NoError(t, err)
			return path
		}
		create("/old", proto.Persistent)
		consume := slices.Repeat([]ours.Op{
			{Op: proto.OpCreate, Path: "/old/x", ACL: ours.OpenACL()},
			{Op: proto.OpDelete, Path: "/old/x", Version: ours.AnyVersion},
		}, 1000)
		for range 200 {
			require.NoError(t, c.Multi(t.Context(), consume))
		}
		create("/old/item-", proto.PersistentSequential)
		r := startCopy(t, addr+"/old", addr+"/new")
		code, _, _ := r.wait(t)
		t.Log(&r.errs)
		if got := create(
			"/new/item-",
			proto.PersistentSequential,
		); code != 0 ||
			got != "/new/item-0000200001" {
			t.Errorf("exit code %d, and the next item is %s; want 0 and /new/item-0000200001",
				code, got)
		}
	}
}
