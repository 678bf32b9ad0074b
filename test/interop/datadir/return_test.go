package datadir

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// These tests start zebu on a directory that ZooKeeper has continued after zebu.

// createWith starts a server, creates a znode, and stops the server.
func createWith(t *testing.T, f peers.Factory, config peers.Config, path string) {
	t.Helper()
	s := peertest.StartServer(t, f, config)
	c := peertest.Connect(t, 10*time.Second, s.Addr)
	c.MustCreate(path, "x", 0)
	c.Close()
	peertest.StopServer(t, s)
}

func startError(t *testing.T, config peers.Config) error {
	s, err := peers.Start(t.Context(), peertest.Zebu(t), config)
	if err == nil {
		s.Kill()
	}
	return err
}

func TestReturnNeedsTheLogVolume(t *testing.T) {
	t.Parallel()
	for _, converted := range []bool{false, true} {
		dir := t.TempDir()
		logs := filepath.Join(dir, "logs")
		config := peers.Config{Dir: dir, Extra: []string{"dataLogDir=" + logs}}
		createWith(t, peertest.Zebu(t), config, "/before")
		if converted { // this snapshot needs no logs until ZooKeeper rewrites it
			forZooKeeper(t, dir, nil)
			require.NoError(t, os.RemoveAll(logs))
		}
		createWith(t, peertest.Apache39(t), config, "/after")

		// After a copy, the files' times say nothing about their order.
		names, err := filepath.Glob(filepath.Join(dir, "data", "version-2", "*"))
		require.NoError(t, err)
		for _, name := range names {
			require.NoError(t, os.Chtimes(name, time.Time{}, time.Unix(1e9, 0)))
		}
		require.NoError(t, os.Rename(logs, logs+".unmounted"))
		assert.ErrorContains(t, startError(t, config), "Mount the volume", "converted: %v", converted)
		require.NoError(t, os.RemoveAll(logs))
		require.NoError(t, os.Rename(logs+".unmounted", logs))
		s := peertest.StartServer(t, peertest.Zebu(t), config)
		_, _, err = peertest.Connect(t, 10*time.Second, s.Addr).Get("/after")
		require.NoError(t, err)
	}
}

// The log of a ZooKeeper follower looks like that of a standalone ZooKeeper.
func TestReturnToAMembersDataNeedsItsLines(t *testing.T) {
	t.Parallel()
	e := peertest.NewEnsemble(t, "zebu", "zebu", "zebu")
	e.StartWithLeader(3)
	peertest.Connect(t, 10*time.Second, e.Member(1).Addr()).MustCreate("/before", "x", 0)
	e.Stop(1)
	e.Member(1).Factory = peertest.Apache39(t)
	e.Start(1)
	peertest.Connect(t, 10*time.Second, e.Member(1).Addr()).MustCreate("/after", "x", 0)
	e.Digests.Poll() // the member can stop before the first periodic poll
	e.Stop(1)
	data := filepath.Join(e.Member(1).Dir, "data")
	config := peers.Config{Dir: t.TempDir(), Extra: []string{"dataDir=" + data}}
	assert.ErrorContains(t, startError(t, config), "this data belongs to an ensemble")
}
