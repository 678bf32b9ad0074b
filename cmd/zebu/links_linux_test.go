package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/storage/timetravel/timetraveltest"
)

// TestRootFollowsNoLinkToItsDirectory gives commands a directory that is another user's link.
func TestRootFollowsNoLinkToItsDirectory(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can give files away")
	}
	const user = 4711
	roots, users := timetraveltest.New(t), t.TempDir()
	for range 4 {
		roots.Txn(1, 0, proto.OpCreateSession, &proto.CreateSessionTxn{Timeout: 4000})
		roots.Snapshot()
	}
	link, config := filepath.Join(users, "data"), filepath.Join(users, "zoo.cfg")
	data := filepath.Join(users, "1", "data")
	err := errors.Join(os.Symlink(roots.Path, link), os.MkdirAll(data, 0o755),
		os.Symlink(t.TempDir(), filepath.Join(data, "version-2")), vfs.ChownAll(users, user, user),
		os.WriteFile(config, []byte("clientPort=2181\ndataDir="+link), 0o600))
	require.NoError(t, err)
	for _, args := range [][]string{
		{"datadir", "purge", "--config", config},
		{"datadir", "for-zookeeper", "--config", config, filepath.Join(users, "new")},
		{"datadir", "from-etcd", "--config", config, config, filepath.Join(link, "new")},
		{"ensemble", "--dir", link},
		{"ensemble", "--dir", users},
	} {
		out, code := run(t, args...)
		if code == 0 || !strings.Contains(out, vfs.ErrForeignLink.Error()) {
			t.Errorf("%v: got the exit code %d and %q, want %v", args, code, out, vfs.ErrForeignLink)
		}
	}
}
