//go:build unix

package backup

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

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
