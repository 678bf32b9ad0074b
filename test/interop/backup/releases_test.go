//go:build unix

package backup

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/test/harness/level"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// fill writes a znode, and keys with a lease whose values have the given sizes.
func (n *node) fill(name string, sizes ...int) {
	n.create("/" + name)
	e, ctx := n.connectEtcd("", ""), timeoutContext(n.t)
	lease, err := e.Grant(ctx, 3600)
	require.NoError(n.t, err)
	for _, size := range sizes {
		key, value := fmt.Sprint(name, size), strings.Repeat("v", size)
		require.NoError(n.t, errorOf(e.Put(ctx, key, value, clientv3.WithLease(lease.ID))))
	}
}

// allSizes has a value for Badger, one for a segment, and one for a file of its own.
var allSizes = []int{10, 1500, 500_000}

func TestRestoreBackupsOfAllReleases(t *testing.T) {
	level.NeedLong(t)
	for _, r := range peers.Releases {
		t.Run(r.Version, func(t *testing.T) {
			released, err := r.Build(t.Context())
			peertest.RequirePeer(t, err)
			n, dir := startNode(t), t.TempDir()
			require.NoError(t, n.Stop())
			n.removeData()
			n.member.Factory = released
			start(n)
			n.fill("first", allSizes...)
			want := n.dump()
			backup := exec.CommandContext(timeoutContext(t), released.Binary, "backup", n.admin, dir)
			out, err := backup.CombinedOutput()
			require.NoError(t, err, "backup: %s", out)

			require.NoError(t, n.Stop())
			n.removeData()
			zebu(t, 0, "Done", "restore", dir, "--new-clients", "-c", n.path("zoo.cfg"))
			n.member.Factory = peertest.Zebu(t)
			start(n)
			peertest.RequireSameTree(t, "restored", want, n.dump())
		})
	}
}
